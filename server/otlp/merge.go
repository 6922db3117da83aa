package otlp

import (
	"fmt"
	"hash/maphash"
	"math"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// sampleBytes is the memory of an entry of appender.samples. It is reserved in steps of reserveStep bytes.
const sampleBytes, reserveStep = 96, 32 << 10

const collisionAdvice = "give each sender its own service.instance.id, and keep the attributes that distinguish " +
	"the points in otlp-resource-attributes and write-relabel-configs"

var errCollision = fmt.Errorf("%w: a data point was replaced by another one with the same series and millisecond; %s", model.ErrBadSample, collisionAdvice)

// sample is the value of one series at one millisecond.
type sample struct {
	point *point                    // the first point that it includes
	v     float64                   // for a native histogram, its sum
	h     *histogram.FloatHistogram // nil for a float
	entry int                       // index of its series, counted across batches
}

// add adds a sample to the columns of the batch. If the request already has a sample with the same
// series after relabeling and the same timestamp, add replaces it: deltas with their sum, and other
// samples with the later one. An earlier sample that is already stored is overwritten, so a retry of
// the request has the same result.
func (a *appender) add(key []byte, p *point, v float64, h *histogram.Histogram) error {
	b := &a.batch
	s, stored, size := sample{p, v, nil, a.flushed + len(b.Series)}, model.HistogramSample{H: h}, 0
	if h != nil {
		s.v, s.h = h.Sum, h.ToFloat(nil)
		size = s.h.Size()
	}
	id, err := a.request.SampleID(key, p.t)
	if p.delta != 0 {
		p.origin += maphash.Bytes(a.plan.seed, key) // Relabeling can remove what distinguishes it from a retry.
	} else if p.probe && id != (ingest.SampleID{}) {
		a.checkSender(id, p)
	}
	old, seen := a.samples[id]
	if a.size, a.memory = a.size+size, a.memory+sampleBytes+int64(size); err == nil && a.memory >= reserveStep {
		err, a.memory = a.request.Reserve(a.memory), 0
	}
	if err == nil && seen {
		err, stored = a.combine(key, old, &s), model.HistogramSample{FH: s.h}
	}
	if err != nil {
		return err
	}
	p = s.point
	stored.T, stored.ST = p.t, p.start
	switch i := old.entry - a.flushed; {
	case seen && i >= 0 && h == nil && old.h == nil:
		b.V[b.Series[i].From], b.ST[b.Series[i].From], a.sources[i], s.entry = s.v, p.start, p, old.entry
	case seen && i >= 0 && h != nil && old.h != nil:
		b.Hist[b.Series[i].HFrom], a.sources[i], s.entry = stored, p, old.entry
	case h == nil:
		b.T, b.V, b.ST = append(b.T, p.t), append(b.V, s.v), append(b.ST, p.start)
	default:
		b.Hist = append(b.Hist, stored)
	}
	if id != (ingest.SampleID{}) {
		a.samples[id] = s
	}
	return nil
}

// checkSender warns if the values of several processes alternate in a series, which makes rates meaningless.
func (a *appender) checkSender(id ingest.SampleID, p *point) {
	warning := func() string {
		return fmt.Sprintf("metric %.200q: several senders write to the same series, so its values alternate; %s", p.metric, collisionAdvice)
	}
	if p.probe = false; a.request.Alternates(id, p.origin, warning) && a.warning == "" {
		a.warning = warning()
	}
}

// combine adds old to s if both are deltas of the same kind. Otherwise, it rejects the point of old
// unless its value is the same.
func (a *appender) combine(key []byte, old sample, s *sample) error {
	first, p := old.point, s.point
	alike := (old.h == nil) == (s.h == nil) && first.delta == p.delta
	if !alike || p.delta == 0 {
		if !alike || math.Float64bits(old.v) != math.Float64bits(s.v) || s.h != nil && !s.h.Equals(old.h) {
			a.reject(first, key, errCollision)
		}
		return nil
	}
	if s.h != nil { // Adding takes quadratic time if the buckets alternate.
		if err := a.request.Expand(int64(old.h.Size()) * int64(1+s.h.Size()/4096)); err != nil {
			return err
		}
		if _, _, _, err := s.h.Add(old.h); err != nil {
			return fmt.Errorf("%w: metric %.200q: %w", ingest.ErrMalformed, p.metric, err)
		}
	}
	first.start, first.origin, p.into = min(first.start, p.start), first.origin+p.origin, first
	s.point, s.v = first, old.v+s.v
	return nil
}

// overwritten returns how many stored deltas have replaced a different delta of a recent request, with
// an error that names one of them. They cannot be added, because a retry would then count twice.
func (a *appender) overwritten() (n int, err error) {
	points := map[*point]bool{}
	for id, s := range a.samples {
		p := s.point
		if p.delta != 0 && !p.rejected && a.request.Overwrites(id, p.origin+math.Float64bits(s.v), func() string { return p.metric }) {
			if points[p] = true; err == nil {
				err = fmt.Errorf("metric %.200q: a delta replaced one of an earlier request with the same series and millisecond; %s", p.metric, collisionAdvice)
			}
		}
	}
	return len(points), err
}
