package live

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// window is one series of an incremental evaluation: its samples as far back as a step
// can need them, in order of time, one a timestamp.
type window struct {
	labels   labels.Labels
	ts       []int64
	vs       []float64
	starts   []int64           // parallel to ts; empty while all floats have the same start timestamp
	start    int64             // of all floats except stale markers, if starts is empty
	stale    int               // how many of vs are stale markers, at least
	hist     []histogramSample // at other timestamps than ts; stale markers are in vs
	histSize int               // of hist, in samples
	out      *output           // where its values go
	// activeUntil is the trim time until which the series counts as active although its samples are too
	// old to keep. Otherwise, a sender that is behind would cause the feed to be reopened repeatedly.
	activeUntil int64
}

// put stores a sample, which replaces what is at its timestamp, and returns by how
// many samples the window has grown.
func (w *window) put(t, start int64, v float64) int {
	if len(w.hist) > 0 {
		if i, found := w.findHistogram(t); found {
			w.deleteHistograms(i, i+1)
		}
	}

	if value.IsStaleNaN(v) {
		w.stale++
		start = w.start
	}
	if len(w.ts) == 0 {
		w.start = start
	}
	if start != w.start && len(w.starts) == 0 {
		w.starts = slices.Repeat([]int64{w.start}, len(w.ts))
	}

	hasStarts := len(w.starts) > 0
	if n := len(w.ts); n == 0 || w.ts[n-1] < t {
		w.ts, w.vs = append(w.ts, t), append(w.vs, v)
		if hasStarts {
			w.starts = append(w.starts, start)
		}
		return 1
	}
	i, found := slices.BinarySearch(w.ts, t)
	if found {
		w.vs[i] = v
		if hasStarts {
			w.starts[i] = start
		}
		return 0
	}
	w.ts, w.vs = slices.Insert(w.ts, i, t), slices.Insert(w.vs, i, v)
	if hasStarts {
		w.starts = slices.Insert(w.starts, i, start)
	}
	return 1
}

// deleteFloats removes the floats from index i to before j.
func (w *window) deleteFloats(i, j int) {
	w.ts = slices.Delete(w.ts, i, j)
	w.vs = slices.Delete(w.vs, i, j)
	if len(w.starts) > 0 {
		w.starts = slices.Delete(w.starts, i, j)
	}
}

// compactStarts frees w.starts if all samples have the same start timestamp.
func (w *window) compactStarts() {
	if n := len(w.starts); n > 0 && slices.Equal(w.starts[1:], w.starts[:n-1]) {
		w.start = w.starts[0]
		w.starts = nil
	}
}

// load makes the window what a selection says.
func (w *window) load(c *model.Columns) {
	w.ts, w.vs = append(w.ts[:0], c.T...), append(w.vs[:0], c.V...)
	w.starts = append(w.starts[:0], c.ST...)
	w.start = 0
	w.compactStarts()
	w.stale = 0
	for _, v := range w.vs {
		if value.IsStaleNaN(v) {
			w.stale++
		}
	}
	w.deleteHistograms(0, len(w.hist))
	for i := range c.Hist {
		w.putHistogram(c.Hist[i].T, &c.Hist[i])
	}
}

// trim drops the samples before t, now or once they are worth moving the others for,
// and returns how many are left.
func (w *window) trim(t int64) int {
	if half := len(w.ts) / 2; half < len(w.ts) && w.ts[half] < t { // no other place is looked at before that
		w.deleteFloats(0, upTo(w.ts, t-1))
		w.compactStarts()
		if len(w.ts) == 0 {
			w.ts = nil
			w.vs = nil
			w.stale = 0
			w.starts = nil
		}
	}
	if len(w.hist) > 0 {
		i, _ := w.findHistogram(t)
		w.deleteHistograms(0, i)
	}
	return len(w.ts) + w.histSize
}

// between returns the positions in ts of the samples in (from, to].
func (w *window) between(from, to int64) (i, j int) {
	j = upTo(w.ts, to)
	return upTo(w.ts[:j], from), j
}

// upTo returns how many of ts are at most t. It searches from the end, where the new ones
// are: of the others hardly any are in the processor's caches from one step to the next.
func upTo(ts []int64, t int64) int {
	to, step := len(ts), 1
	for to > 0 && ts[max(to-step, 0)] > t {
		to = max(to-step, 0)
		step *= 2
	}
	from := max(to-step, 0)
	i, _ := slices.BinarySearch(ts[from:to], t+1)
	return from + i
}

// scratch holds a window's samples without its stale markers.
type scratch struct {
	ts, starts []int64
	vs         []float64
}

// floats returns the samples in (from, to] that are not stale markers. starts is empty if they cannot affect a result.
func (w *window) floats(from, to int64, s *scratch) (ts, starts []int64, vs []float64) {
	i, j := w.between(from, to)
	if w.stale > 0 && slices.ContainsFunc(w.vs[i:j], value.IsStaleNaN) {
		ts, starts, vs = w.withoutStale(i, j, s)
	} else {
		ts = w.ts[i:j]
		vs = w.vs[i:j]
		starts = w.starts[min(i, len(w.starts)):min(j, len(w.starts))]
	}

	startedBefore := temporality.Of(w.start) == temporality.Cumulative && temporality.Start(w.start) <= from
	if len(w.starts) > 0 || w.start == 0 || startedBefore {
		return ts, starts, vs
	}

	s.starts = s.starts[:0]
	for range ts {
		s.starts = append(s.starts, w.start)
	}
	return ts, s.starts, vs
}

// withoutStale copies the floats from index i to before j that are not stale markers.
func (w *window) withoutStale(i, j int, s *scratch) (ts, starts []int64, vs []float64) {
	s.ts, s.vs = s.ts[:0], s.vs[:0]
	s.starts = s.starts[:0]
	for ; i < j; i++ {
		if value.IsStaleNaN(w.vs[i]) {
			continue
		}
		s.ts, s.vs = append(s.ts, w.ts[i]), append(s.vs, w.vs[i])
		if len(w.starts) > 0 {
			s.starts = append(s.starts, w.starts[i])
		}
	}
	return s.ts, s.starts, s.vs
}
