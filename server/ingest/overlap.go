package ingest

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// headerSkipOverlap, with any value, makes a remote write request skip the periods in which the server has its own
	// samples of a series. An import sets it if its credentials cannot read.
	headerSkipOverlap = "X-Strandline-Skip-Overlap"
	// headerSkipped is the number of those samples. It is set even if that is 0, to confirm the check.
	headerSkipped = "X-Strandline-Samples-Skipped"
	// headerOverlapStart is the oldest timestamp of those samples, in milliseconds.
	headerOverlapStart = "X-Strandline-Overlap-Start"
)

// overlapDetector has the arguments of DetectOverlaps.
type overlapDetector struct {
	reader   model.Reader
	margin   int64
	coverage func(written, stored []int64) func(int64) bool
}

// DetectOverlaps enables the remote write requests that skip the periods in which r has its own samples of a series.
// coverage gets the sorted timestamps of a series in a request, and those in r up to at least margin milliseconds around
// them. Its result reports whether a timestamp is skipped. It is called concurrently.
func (h *Handler) DetectOverlaps(r model.Reader, margin int64, coverage func(written, stored []int64) func(int64) bool) {
	h.overlaps.Store(&overlapDetector{r, margin, coverage})
}

// skippedOverlap counts the samples of a request that headerSkipOverlap has removed.
type skippedOverlap struct {
	requested          bool
	floats, histograms int
	start              int64
}

// report sets the response headers, and counts the skipped samples as written, because they need no retry.
func (s *skippedOverlap) report(header *fasthttp.ResponseHeader, res *model.AppendResult) {
	if !s.requested {
		return
	}
	res.Samples += s.floats
	res.Histograms += s.histograms
	header.Set(headerSkipped, strconv.Itoa(s.floats+s.histograms))
	if s.floats+s.histograms > 0 {
		header.Set(headerOverlapStart, strconv.FormatInt(s.start, 10))
	}
}

// writtenSeries is a series that is checked for an overlap.
type writtenSeries struct {
	entries []*model.BatchSeries
	times   []int64
}

// skipOverlap removes the overlapping samples from the batch of a remote write request, which owns its columns.
func (r *Request) skipOverlap(ctx context.Context, w *stagedBatch) error {
	if !r.overlap.requested {
		return nil
	}
	d := r.h.overlaps.Load()
	if d == nil {
		return fmt.Errorf("%w: overlapping samples cannot be detected until the storage has loaded", model.ErrUnavailable)
	}
	written, err := r.groupSeries(w.Batch)
	if err != nil || len(written) == 0 {
		return err
	}
	var reserved int64
	cols := model.Columns{Context: ctx}
	return eachStored(ctx, d.reader, written, d.timeRange(written), func(stored model.Series, s *writtenSeries) error {
		cols.Reset()
		if err := stored.Read(&cols); err != nil {
			return err
		}
		if err := r.budget.grow(&reserved, costSample*int64(len(cols.T))+costHistogram*int64(len(cols.Hist))); err != nil {
			return err
		}
		cols.DropRanges(0, cols.Estimates) // Raw samples may replace downsampled data.
		times := appendHistogramTimes(cols.T, cols.Hist)
		slices.Sort(times)
		covers := d.coverage(s.times, times)
		for _, x := range s.entries {
			r.overlap.remove(w.Batch, x, covers)
		}
		return nil
	})
}

// groupSeries returns the valid series of a batch that have samples, by their canonical keys.
func (r *Request) groupSeries(b *model.Batch) (map[string]*writtenSeries, error) {
	const perSeries, perSample = 200, 16 // bytes
	size := perSample * (len(b.T) + len(b.Hist))
	for _, x := range b.Series {
		size += perSeries + 2*len(x.Key)
	}
	if err := r.Reserve(int64(size)); err != nil {
		return nil, err
	}
	written := map[string]*writtenSeries{}
	for i := range b.Series {
		x := &b.Series[i]
		key, err := model.CanonicalKey(nil, x.Key)
		if err != nil || b.CheckSeries(i) != nil { // The storage rejects it.
			continue
		}
		s := cmp.Or(written[string(key)], &writtenSeries{})
		s.entries = append(s.entries, x)
		s.times = append(s.times, b.T[x.From:x.To]...)
		s.times = appendHistogramTimes(s.times, b.Hist[x.HFrom:x.HTo])
		for _, e := range b.Exemplars[x.EFrom:x.ETo] {
			if e.IsSummary() {
				s.times = append(s.times, e.Summary().T...)
			}
		}
		if len(s.times) > 0 {
			written[string(key)] = s
		}
	}
	for _, s := range written {
		slices.Sort(s.times)
	}
	return written, nil
}

func appendHistogramTimes(times []int64, histograms []model.HistogramSample) []int64 {
	for _, h := range histograms {
		times = append(times, h.T)
	}
	return times
}

// timeRange returns the period in which the storage may have samples that overlap with the written ones.
func (d *overlapDetector) timeRange(written map[string]*writtenSeries) model.TimeRange {
	const limit = math.MaxInt64 / 4 // beyond all samples
	r := model.TimeRange{MinT: limit, MaxT: -limit}
	for _, s := range written {
		r.MinT = min(r.MinT, max(s.times[0], -limit)-d.margin)
		r.MaxT = max(r.MaxT, min(s.times[len(s.times)-1], limit)+d.margin)
	}
	return r
}

// remove shortens an entry of a batch to the samples that are not covered. A downsampled half hour cannot be divided,
// so it is removed only if all of it is covered.
func (s *skippedOverlap) remove(b *model.Batch, x *model.BatchSeries, covers func(int64) bool) {
	skips := func(count *int, times ...int64) bool {
		if len(times) == 0 || slices.ContainsFunc(times, func(t int64) bool { return !covers(t) }) {
			return false
		}
		if s.floats+s.histograms == 0 || times[0] < s.start {
			s.start = times[0]
		}
		*count += len(times)
		return true
	}
	x.To = keepInOrder(x.From, x.To, func(i int) bool { return skips(&s.floats, b.T[i]) }, func(i, k int) {
		swap(b.T, i, k)
		swap(b.V, i, k)
		if len(b.ST) > 0 {
			swap(b.ST, i, k)
		}
	})
	x.HTo = keepInOrder(x.HFrom, x.HTo, func(i int) bool { return skips(&s.histograms, b.Hist[i].T) }, func(i, k int) { swap(b.Hist, i, k) })
	skipsSummary := func(i int) bool { return b.Exemplars[i].IsSummary() && skips(&s.floats, b.Exemplars[i].Summary().T...) }
	x.ETo = keepInOrder(x.EFrom, x.ETo, skipsSummary, func(i, k int) { swap(b.Exemplars, i, k) })
}

// keepInOrder moves the elements of a range that are not skipped to its start, and returns their end.
func keepInOrder(from, to int, skips func(int) bool, exchange func(i, k int)) int {
	end := from
	for i := from; i < to; i++ {
		if !skips(i) {
			exchange(end, i)
			end++
		}
	}
	return end
}

func swap[T any](list []T, i, k int) { list[i], list[k] = list[k], list[i] }
