package shard

import (
	"cmp"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// overlaps holds decoded samples until all other samples of the same time range have been decoded,
// and then merges them.
type overlaps struct {
	runs    []*sampleRun // by rank
	free    []*sampleRun
	senders []*merger
	parts   []*model.Columns
	chooser pair.Chooser
	chosen  model.Columns
	outcome pair.Outcome
}

// sampleRun is a copy of samples from one source, in time order.
type sampleRun struct {
	sender int
	rank   int // at equal timestamps, the higher rank wins
	t      []int64
	v      []float64
	starts reduce.Starts
	next   int // the samples before it have been flushed, and remain only because they affect the choice among senders
}

func (o *overlaps) reset(senders int) {
	o.free, o.runs, o.outcome = append(o.free, o.runs...), o.runs[:0], pair.Outcome{}
	for len(o.senders) < senders {
		o.senders = append(o.senders, &merger{})
	}
	o.parts = o.parts[:0]
	for _, m := range o.senders[:senders] {
		o.parts = append(o.parts, &m.cols)
	}
}

func (o *overlaps) add(sender, rank int, t []int64, v []float64, starts reduce.Starts) {
	if len(t) == 0 {
		return
	}
	if len(o.free) == 0 {
		o.free = append(o.free, &sampleRun{})
	}
	r := o.free[len(o.free)-1]
	o.free = o.free[:len(o.free)-1]
	starts.Each = append(r.starts.Each[:0], starts.Each...)
	*r = sampleRun{sender: sender, rank: rank, t: append(r.t[:0], t...), v: append(r.v[:0], v...), starts: starts}
	o.runs = append(o.runs, r)
	slices.SortStableFunc(o.runs, func(a, b *sampleRun) int { return cmp.Compare(a.rank, b.rank) })
}

// any reports whether a sender has samples in one time range, or other senders have samples in another.
func (o *overlaps) any(sender int, own, others model.TimeRange) bool {
	for _, r := range o.runs {
		in, t := others, r.t
		if r.sender == sender {
			in = own
			t = t[r.next:]
		}
		if len(t) == 0 || t[0] > in.MaxT {
			continue
		}
		if i, _ := slices.BinarySearch(t, in.MinT); i < len(t) && t[i] <= in.MaxT {
			return true
		}
	}
	return false
}

// flush merges the samples up to maxT and passes them on. All samples that affect the choice among them must have been added.
func (o *overlaps) flush(dst *reduce.Reducer, maxT int64) error {
	minT, found := o.first()
	if !found || minT > maxT {
		return nil
	}

	commonStart := o.gather(o.choiceStart(minT), o.choiceEnd(maxT))
	o.advance(maxT)

	var out *model.Columns
	active := 0
	for _, m := range o.senders[:len(o.parts)] {
		if m.finish(); len(m.cols.T) > 0 {
			out, active = &m.cols, active+1
		}
	}
	if active > 1 {
		out = &o.chosen
		out.Reset()
		n := o.chooser.MergeRange(out, o.parts, minT, maxT)
		o.outcome.Dropped += n.Dropped
		o.outcome.Switches += n.Switches
	}

	from, _ := slices.BinarySearch(out.T, minT)
	to := countUpTo(out.T, maxT)
	starts := reduce.Starts{Common: commonStart}
	if len(out.ST) > 0 {
		starts = reduce.StartsOf(out.ST[from:to])
	}
	return dst.AddWithStarts(out.T[from:to], out.V[from:to], starts, nil)
}

// first returns the time of the first sample that has not been flushed.
func (o *overlaps) first() (t int64, found bool) {
	t = math.MaxInt64
	for _, r := range o.runs {
		if r.next < len(r.t) {
			t = min(t, r.t[r.next])
			found = true
		}
	}
	return t, found
}

// choiceStart returns the time of the first sample that can affect the choice from t on.
func (o *overlaps) choiceStart(t int64) int64 {
	if len(o.parts) == 1 || t < math.MinInt64+2*pair.Bucket {
		return t
	}
	return pair.Floor(t) - pair.Margin
}

// choiceEnd returns the time of the last sample that can affect the choice up to t.
func (o *overlaps) choiceEnd(t int64) int64 {
	if len(o.parts) == 1 || t > math.MaxInt64-2*pair.Bucket {
		return t
	}
	return pair.Floor(t) + pair.Bucket + pair.Margin - 1
}

// gather sets o.parts to the samples between two times, both inclusive. If they all have the same start timestamp, it
// returns that instead of copying it.
func (o *overlaps) gather(minT, maxT int64) (commonStart int64) {
	for _, m := range o.senders[:len(o.parts)] {
		m.reset()
	}

	commonStart, isCommon := o.commonStart(minT, maxT)
	for _, r := range o.runs {
		from, _ := slices.BinarySearch(r.t, minT)
		to := countUpTo(r.t, maxT)
		c := o.parts[r.sender]
		c.T = append(c.T, r.t[from:to]...)
		c.V = append(c.V, r.v[from:to]...)

		if len(r.starts.Each) > 0 {
			c.ST = append(c.ST, r.starts.Each[from:to]...)
		}
		for !isCommon && len(c.ST) < len(c.T) {
			c.ST = append(c.ST, r.starts.Common)
		}
	}
	return commonStart
}

// commonStart returns the start timestamp of the runs that overlap a time range, or false if they have several.
func (o *overlaps) commonStart(minT, maxT int64) (start int64, isCommon bool) {
	found := false
	for _, r := range o.runs {
		if r.t[0] > maxT || r.t[len(r.t)-1] < minT {
			continue
		}
		if len(r.starts.Each) > 0 || found && r.starts.Common != start {
			return 0, false
		}
		start = r.starts.Common
		found = true
	}
	return start, true
}

// advance marks the samples up to maxT as flushed, and frees the runs that are no longer needed.
func (o *overlaps) advance(maxT int64) {
	needed := o.choiceStart(min(maxT, math.MaxInt64-1) + 1)
	o.runs = slices.DeleteFunc(o.runs, func(r *sampleRun) bool {
		r.next = max(r.next, countUpTo(r.t, maxT))
		if r.t[len(r.t)-1] >= needed {
			return false
		}
		o.free = append(o.free, r)
		return true
	})
}
