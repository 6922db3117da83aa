package ingest

import (
	"math"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/starttime"
	"github.com/strandline-db/strandline/shard/model"
)

// textSample is a line of a text format, without its labels.
type textSample struct {
	t        int64
	v        float64
	exemplar *model.Exemplar // may be nil

	hasTime, exemplarHasTime bool
}

// heldSample is a sample of a metricPoint.
type heldSample struct {
	textSample
	key seriesKey
}

// metricPoint holds back the samples of one OpenMetrics metric until its _created line, which usually follows them. A batch
// could otherwise be emitted before their start is known.
type metricPoint struct {
	starttime.Point
	start   int64 // as stored; 0 before the _created line
	samples []heldSample
	keys    []byte // of samples
	bytes   int    // of samples
	scratch seriesKey
}

// hold adds a sample, and reports whether there is capacity for more.
func (m *metricPoint) hold(keys *keyBuilder, ls []labels.Label, s *textSample) (hasCapacity bool) {
	const sampleBytes = 128 // without labels

	from := len(m.keys)
	held := heldSample{textSample: *s}
	keys.build(&m.scratch, ls)
	m.keys = append(m.keys, m.scratch.bytes...)
	held.key = m.scratch
	held.key.bytes = m.keys[from:]
	m.samples = append(m.samples, held)

	m.bytes += sampleBytes + len(held.key.bytes)
	if s.exemplar != nil {
		m.bytes += len(s.exemplar.Labels)
	}
	return m.bytes < batchBytes
}

// release adds the held samples to a batch.
func (m *metricPoint) release(out *textBatch) error {
	if len(m.samples) == 0 {
		return nil
	}

	for i := range m.samples {
		s := &m.samples[i]
		out.key.set(&s.key)
		if err := s.addTo(out, m.start); err != nil {
			return err
		}
	}

	clear(m.samples)
	m.samples = m.samples[:0]
	m.keys = m.keys[:0]
	m.bytes = 0
	return nil
}

// end releases the held samples, and makes the next line begin a new point.
func (m *metricPoint) end(out *textBatch) error {
	m.Point = starttime.Point{}
	return m.release(out)
}

// addTo adds the sample to the series out.key, with a start timestamp as it is stored.
func (s *textSample) addTo(out *textBatch, start int64) error {
	if ok, err := out.beginKey(); !ok {
		return err
	}

	out.d.add(s.t, math.Float64bits(s.v), start)
	if s.exemplar != nil {
		out.d.batch.Exemplars = append(out.d.batch.Exemplars, *s.exemplar)
		out.size += len(s.exemplar.Labels)
	}
	return out.end()
}
