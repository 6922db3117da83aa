package otlp

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// merge adds a sample to the columns of the batch. If the request already has a sample with the same
// series after relabeling and the same timestamp, merge replaces it: deltas with their sum, and other
// samples with the later one. An earlier sample that is already stored is overwritten, so a retry of
// the request has the same result.
func (a *appender) merge(key []byte, s *sample) error {
	p := &a.points[s.point]
	id, err := a.request.SampleID(key, p.t)
	if err != nil {
		return err
	}
	if id == (ingest.SampleID{}) { // It will be dropped or rejected.
		a.appendSample(s)
		return nil
	}
	if p.delta != 0 {
		a.hasDeltas = true
		p.origin += maphash.Bytes(a.seed, key) // Relabeling can remove what distinguishes it from a retry.
	} else if p.start == 0 && !p.checked && !p.stale { // A stale marker need not have the start time of its series.
		a.queueSenderCheck(id, s.point)
	}
	old, seen := a.samples.find(id)
	if seen {
		if err := a.combine(key, *old, s); err != nil {
			return err
		}
	}
	if seen && old.entry >= a.flushed && old.native == s.native {
		s.entry = old.entry
		a.replace(s)
	} else {
		s.entry = a.flushed + len(a.batch.Series)
		a.appendSample(s)
	}
	old.v = s.v // A copy of the struct would be slower; see extend.
	old.entry = s.entry
	old.point = s.point
	old.native = s.native
	return nil
}

func (a *appender) appendSample(s *sample) {
	p := &a.points[s.point]
	if s.native {
		a.batch.Hist = append(a.batch.Hist, a.histogramSample(p))
		return
	}
	a.appendFloat(p.t, p.storedStart(), s.v)
}

// replace overwrites the sample of the series s.entry, which is in the batch.
func (a *appender) replace(s *sample) {
	b, p := &a.batch, &a.points[s.point]
	i := s.entry - a.flushed
	a.sources[i] = p
	if s.native {
		b.Hist[b.Series[i].HFrom] = a.histogramSample(p)
		return
	}
	b.V[b.Series[i].From] = s.v
	b.ST[b.Series[i].From] = p.storedStart()
}

func (a *appender) histogramSample(p *point) model.HistogramSample {
	d := &a.distributions[p.distribution]
	if d.total != nil {
		return model.HistogramSample{T: p.t, ST: p.storedStart(), FH: d.total}
	}
	return model.HistogramSample{T: p.t, ST: p.storedStart(), H: d.native}
}

// floatHistogram returns the value of a native sample.
func (a *appender) floatHistogram(s sample) *histogram.FloatHistogram {
	h := a.histogramSample(&a.points[s.point])
	if h.FH != nil {
		return h.FH
	}
	return h.H.ToFloat(nil)
}

// combine adds old to s if both are deltas of the same kind. Otherwise, it rejects the point of old
// unless its value is the same.
func (a *appender) combine(key []byte, old sample, s *sample) error {
	first, p := &a.points[old.point], &a.points[s.point]
	alike := old.native == s.native && first.delta == p.delta
	if !alike || p.delta == 0 {
		a.checkResources(first, p)
		if !first.rejected && !(alike && a.equal(old, *s)) {
			a.reject(first, key, a.collision(first, p))
		}
		return nil
	}
	if s.native {
		if err := a.addHistogram(old, *s); err != nil {
			return err
		}
	}
	first.start = min(first.start, p.start)
	first.origin += p.origin
	p.into = first
	s.point = old.point
	s.v += old.v
	return nil
}

func (a *appender) equal(x, y sample) bool {
	return math.Float64bits(x.v) == math.Float64bits(y.v) && (!x.native || a.floatHistogram(x).Equals(a.floatHistogram(y)))
}

// addHistogram adds the native histogram of s to that of old.
func (a *appender) addHistogram(old, s sample) error {
	earlier, total := a.floatHistogram(old), a.floatHistogram(s)
	// Adding takes quadratic time if the buckets alternate.
	if err := a.request.Expand(int64(earlier.Size()) * int64(1+total.Size()/4096)); err != nil {
		return err
	}
	a.spend(total.Size())
	first := &a.points[old.point]
	if _, _, _, err := total.Add(earlier); err != nil {
		return fmt.Errorf("%w: metric %.200q: %w", ingest.ErrMalformed, a.metrics[first.metric].name, err)
	}
	a.distributions[first.distribution].total = total
	return nil
}

// overwritten returns how many stored deltas have replaced a different delta of a recent request, with
// an error that names one of them. They cannot be added, because a retry would then count twice.
func (a *appender) overwritten() (n int, err error) {
	if !a.hasDeltas {
		return 0, nil
	}
	points := map[int32]bool{}
	var b checkBatch
	name := func(i int) string { return strings.Clone(a.metrics[a.points[b.points[i]].metric].name) }
	for samples := range slices.Chunk(a.samples.all, checkBatchSize) {
		b.n = 0
		for _, s := range samples {
			if p := &a.points[s.point]; p.delta != 0 && !p.rejected {
				b.add(s.id, p.origin+math.Float64bits(s.v), s.point)
			}
		}
		for _, i := range a.request.Overwriting(b.ids[:b.n], b.origins[:b.n], name) {
			points[b.points[i]] = true
			if err == nil {
				err = fmt.Errorf("metric %.200q: a delta replaced one of an earlier request with the same series and millisecond; %s",
					name(i), a.advice(&a.points[b.points[i]]))
				a.merged = cmp.Or(a.merged, err.Error())
			}
		}
	}
	return len(points), err
}
