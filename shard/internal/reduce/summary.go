package reduce

import (
	"math"

	"github.com/strandline-db/strandline/shard/model"
)

// Summary is what a need requires of consecutive samples that are all in the same windows. It can be added to
// any Reducer with that need whose windows do not divide it. The zero value has no samples.
type Summary struct {
	T []int64
	V []float64
	N []int32 // only the total for each start timestamp is significant

	Starts Starts

	largest float64 // see Reducer.largest
}

// Summary condenses the result for a single window, after Finish has succeeded. It returns false if the
// result cannot be condensed, because its sum depends on the order of addition.
func (r *Reducer) Summary() (Summary, bool) {
	entries := r.dst
	if len(entries.T) == 0 {
		return Summary{}, true
	}
	if r.need == model.NeedAll || total(entries.N) > math.MaxInt32 {
		return Summary{}, false
	}

	r.RestoreStarts()
	starts := StartsOf(entries.ST)

	var out model.Columns
	r.dst = &out
	for from := 0; from < len(entries.T); {
		start, to := starts.run(entries.V, from)
		r.SetStart(start)
		r.addCell(entries.T[from:to], entries.V[from:to], int32(total(entries.N[from:to])), true)
		from = to
	}
	if len(starts.Each) > 0 {
		r.extendStarts()
		starts.Each = out.ST
	}
	r.dst = entries

	return Summary{T: out.T, V: out.V, N: out.N, Starts: starts, largest: r.largest}, true
}

// AddSummary adds samples that are in a window. It modifies them only to remove stale markers. It fails with
// ErrInexact if an earlier value has made it necessary to keep all samples.
func (r *Reducer) AddSummary(s *Summary) error {
	for from := 0; from < len(s.T); {
		start, to := s.Starts.run(s.V, from)
		t, v, n := dropStale(s.T[from:to], s.V[from:to], s.N[from:to])
		from = to
		if len(t) == 0 {
			continue
		}
		if r.need == model.NeedAll {
			return ErrInexact
		}

		r.largest = max(r.largest, s.largest)
		r.pad()
		r.SetStart(start)
		r.addCell(t, v, int32(total(n)), true)
	}
	return nil
}

func total(counts []int32) (sum int64) {
	for _, n := range counts {
		sum += int64(n)
	}
	return sum
}
