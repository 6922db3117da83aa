package forward

import (
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// bufferBytes is the size at which a buffer is sent. Its requests need about as much memory again.
	bufferBytes = 1 << 20
	// maxLanes is the maximum number of concurrent requests per buffer.
	maxLanes = 4
	// historyAge is the age, in milliseconds, from which a sample counts as imported if it has that age when it is
	// written. It is the default time after which a series becomes inactive.
	historyAge = 15 * 60 * 1000

	seriesBytes = 72 // model.BatchSeries
	floatBytes  = 24
)

// buffer collects relabeled samples until they are sent. One worker uses it at a time.
type buffer struct {
	batch model.Batch
	keys  []byte
	bytes int
	lanes map[lane][]model.BatchSeries // of the last flush, whose memory the next one reuses

	uncertain, corrections []model.BatchSeries // use the columns of batch, but are not among its series; see resultKind
}

// hasSamplesBefore reports whether a batch has a float or a histogram that is older than t.
func hasSamplesBefore(b *model.Batch, t int64) bool {
	return slices.ContainsFunc(b.T, func(at int64) bool { return at < t }) ||
		slices.ContainsFunc(b.Hist, func(h model.HistogramSample) bool { return h.T < t })
}

func (b *buffer) reset() {
	b.batch.Reset()
	b.keys = b.keys[:0]
	b.bytes = 0
	b.uncertain = b.uncertain[:0]
	b.corrections = b.corrections[:0]
}

// addSeries copies the samples of one entry that the configuration selects. src must have a start timestamp for each float.
func (t *transmission) addSeries(src *model.Batch, s *model.BatchSeries, now time.Time) {
	d := t.d
	b := t.buffer
	if b.keys == nil { // growing it would copy the keys several times
		b.keys = make([]byte, 0, bufferBytes)
	}
	start := len(b.keys)
	b.keys = d.relabeler.appendKey(b.keys, s.Key, now)
	if len(b.keys) == start {
		d.metrics.relabeled.Add(float64(s.To - s.From + s.HTo - s.HFrom))
		return
	}
	dst := &b.batch
	entry := model.BatchSeries{Key: b.keys[start:], From: len(dst.T), HFrom: len(dst.Hist), EFrom: len(dst.Exemplars)}
	for i := s.From; i < s.To; i++ {
		if src.T[i] < t.minT {
			d.metrics.tooOld.Inc()
			continue
		}
		if t.withholds(src.T[i]) {
			continue
		}
		dst.T = append(dst.T, src.T[i])
		dst.V = append(dst.V, src.V[i])
		dst.ST = append(dst.ST, src.ST[i])
		b.bytes += floatBytes
	}
	for _, h := range src.Hist[s.HFrom:s.HTo] {
		switch {
		case !d.sendsHistograms:
			d.dropHistogram()
		case h.T < t.minT:
			d.metrics.tooOld.Inc()
		case !t.withholds(h.T):
			dst.Hist = append(dst.Hist, h)
			b.bytes += h.Size()
		}
	}
	for _, e := range src.Exemplars[s.EFrom:s.ETo] {
		if d.Config.SendExemplars && e.T >= t.minT && !t.withholds(e.T) {
			dst.Exemplars = append(dst.Exemplars, e)
			b.bytes += floatBytes + len(e.Labels)
		}
	}
	entry.To = len(dst.T)
	entry.HTo = len(dst.Hist)
	entry.ETo = len(dst.Exemplars)
	if t.isRecorded(s.Key) {
		t.addResults(s.Key, entry, now)
	} else {
		dst.Series = append(dst.Series, entry)
	}
	b.bytes += seriesBytes + len(entry.Key)
}

// lane is a part of a buffer that is sent in order.
type lane struct {
	replica string
	number  uint64
}

// divide assigns entries to count lanes per replica.
func (b *buffer) divide(entries []model.BatchSeries, count int, replicaLabel string) {
	if b.lanes == nil {
		b.lanes = map[lane][]model.BatchSeries{}
	}
	for key, series := range b.lanes {
		b.lanes[key] = series[:0]
	}
	for _, s := range entries {
		key := lane{number: model.HashKey(s.Key) % uint64(count)}
		if replicaLabel != "" {
			key.replica = string(model.KeyValue(s.Key, replicaLabel))
		}
		b.lanes[key] = append(b.lanes[key], s)
	}
	maps.DeleteFunc(b.lanes, func(_ lane, series []model.BatchSeries) bool { return len(series) == 0 })
}
