package remotewrite

import (
	"iter"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxRequestBytes is the approximate uncompressed size at which a request ends.
	maxRequestBytes = 1 << 20
	// floatBytes is the approximate encoded size of a float sample.
	floatBytes = 18
)

// Counts are numbers of float samples, native histograms and exemplars.
type Counts struct{ Samples, Histograms, Exemplars int }

func (c Counts) plus(x Counts) Counts {
	return Counts{c.Samples + x.Samples, c.Histograms + x.Histograms, c.Exemplars + x.Exemplars}
}

func (c Counts) total() int { return c.Samples + c.Histograms + c.Exemplars }

// request is the part of a batch that is sent in one HTTP request.
type request struct {
	batch  *model.Batch
	series []model.BatchSeries // ranges in the columns of batch
	counts Counts
	bytes  int

	keepsSummaries bool // otherwise, series has none
	summaries      int
	summarized     int // the samples that the summaries have kept
}

// split divides a request into requests of at most limit samples, histograms and exemplars, and preserves their order.
// Each request is stored in r, and is valid until the next one is yielded.
func (r *request) split(whole *request, limit int) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		reset := func() { *r = request{batch: whole.batch, series: r.series[:0], keepsSummaries: whole.keepsSummaries} }
		reset()
		r.series = slices.Grow(r.series, min(len(whole.series), limit))
		for _, rest := range whole.series {
			for !isEmpty(&rest) {
				r.take(&rest, limit)
				if !r.full(limit) {
					continue
				}
				if !yield(r) {
					return
				}
				reset()
			}
		}
		if len(r.series) > 0 {
			yield(r)
		}
	}
}

func isEmpty(s *model.BatchSeries) bool {
	return s.From >= s.To && s.HFrom >= s.HTo && s.EFrom >= s.ETo
}

// items returns the number of parts into which the request can be divided.
func (r *request) items() int { return r.counts.total() + r.summaries }

func (r *request) full(limit int) bool {
	return r.counts.total()+max(r.summaries, r.summarized) >= limit || r.bytes >= maxRequestBytes
}

// take moves the beginning of a series to the request, which must not be full. It never takes both floats and
// histograms, because VictoriaMetrics rejects a request that has them in one TimeSeries.
func (r *request) take(rest *model.BatchSeries, limit int) {
	part := *rest
	before := r.items()
	floats := min(rest.To-rest.From, limit-before)
	rest.From += floats
	r.counts.Samples += floats
	r.bytes += floats * floatBytes
	for ; floats == 0 && rest.HFrom < rest.HTo && !r.full(limit); rest.HFrom++ {
		r.counts.Histograms++
		r.bytes += r.batch.Hist[rest.HFrom].Size()
	}
	for ; rest.HFrom == rest.HTo && rest.EFrom < rest.ETo && !r.full(limit); rest.EFrom++ {
		e := &r.batch.Exemplars[rest.EFrom]
		if !e.IsSummary() {
			r.counts.Exemplars++
		} else if r.keepsSummaries {
			r.summaries++
			r.summarized += len(e.Summary().T)
		} else {
			break
		}
		r.bytes += floatBytes + len(e.Labels)
	}
	part.To = rest.From
	part.HTo = rest.HFrom
	part.ETo = rest.EFrom
	for !r.keepsSummaries && rest.EFrom < rest.ETo && r.batch.Exemplars[rest.EFrom].IsSummary() {
		rest.EFrom++
	}
	if r.items() > before {
		r.series = append(r.series, part)
		r.bytes += len(part.Key)
	}
}

// startTimestamps returns the number of samples and histograms that have a start timestamp.
func (r *request) startTimestamps() (n int) {
	for _, s := range r.series {
		for i := s.From; i < s.To && len(r.batch.ST) > 0; i++ {
			if r.batch.ST[i] != 0 {
				n++
			}
		}
		for _, h := range r.batch.Hist[s.HFrom:s.HTo] {
			if h.ST != 0 {
				n++
			}
		}
	}
	return n
}

// countSummaries returns the number of downsampled intervals in a batch.
func countSummaries(b *model.Batch) (n int) {
	for _, s := range b.Series {
		for _, e := range b.Exemplars[s.EFrom:s.ETo] {
			if e.IsSummary() {
				n++
			}
		}
	}
	return n
}
