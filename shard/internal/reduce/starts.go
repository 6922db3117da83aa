package reduce

import (
	"unsafe"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Starts are the start timestamps of consecutive samples. The zero value means that they have none.
type Starts struct {
	Each   []int64 // one per sample, or empty
	Common int64   // of all samples, if Each is empty
}

// StartsOf returns the Starts for a column, which may be empty. The result refers to it only if its values differ.
func StartsOf(st []int64) Starts {
	switch {
	case len(st) == 0:
		return Starts{}
	case asString(st[1:]) == asString(st[:len(st)-1]): // several times as fast as a loop
		return Starts{Common: st[0]}
	}
	return Starts{Each: st}
}

func asString(s []int64) string {
	return unsafe.String((*byte)(unsafe.Pointer(unsafe.SliceData(s))), 8*len(s))
}

// run returns the start timestamp of the samples from an index on, and the index at which it changes. A stale marker
// changes nothing, because many senders give it no start timestamp.
func (s Starts) run(v []float64, from int) (start int64, to int) {
	if len(s.Each) == 0 {
		return s.Common, len(v)
	}

	for from < len(v)-1 && value.IsStaleNaN(v[from]) {
		from++
	}
	start = s.Each[from]
	to = from + 1
	for to < len(v) && (s.Each[to] == start || value.IsStaleNaN(v[to])) {
		to++
	}
	return start, to
}

// OmitsStart reports whether a read can omit a start timestamp if the series has no other.
func OmitsStart(w *model.Windows, st int64) bool {
	switch w.Starts {
	case model.NoStarts:
		return true
	case model.AllStarts:
		return false
	}
	return !temporality.IsDelta(st) && temporality.Start(st) <= w.First-w.Width
}

// SetStart sets the start timestamp of the samples that are added next.
func (r *Reducer) SetStart(st int64) {
	if st == r.start || r.windows.Starts == model.NoStarts {
		return
	}
	r.extendStarts()
	r.start = st
}

// AddWithStarts is Add for samples with start timestamps. It adds the samples of each start timestamp separately, which
// preserves both sides of every change.
func (r *Reducer) AddWithStarts(t []int64, v []float64, starts Starts, stats *chunk.Stats) error {
	for from := 0; from < len(t); {
		start, to := starts.run(v, from)
		r.SetStart(start)
		if err := r.Add(t[from:to], v[from:to], stats); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// extendStarts gives the current start timestamp to the entries that are not in dst.ST yet.
func (r *Reducer) extendStarts() {
	for c := r.dst; len(c.ST) < len(c.T); {
		c.ST = append(c.ST, r.start)
	}
}

// completeStarts makes dst.ST as long as dst.T, unless it can remain empty.
func (r *Reducer) completeStarts() {
	if len(r.dst.ST) > 0 || r.start != 0 && !OmitsStart(&r.windows, r.start) {
		r.extendStarts()
	}
}

// RestoreStarts adds the start timestamp that Finish has omitted, so that the entries can be used for other windows.
func (r *Reducer) RestoreStarts() {
	if r.start != 0 {
		r.extendStarts()
	}
}
