package shard

import (
	"cmp"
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
	next   int // the samples before it have been flushed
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

func (o *overlaps) add(sender, rank int, t []int64, v []float64) {
	if len(t) == 0 {
		return
	}
	if len(o.free) == 0 {
		o.free = append(o.free, &sampleRun{})
	}
	r := o.free[len(o.free)-1]
	o.free = o.free[:len(o.free)-1]
	*r = sampleRun{sender: sender, rank: rank, t: append(r.t[:0], t...), v: append(r.v[:0], v...)}
	o.runs = append(o.runs, r)
	slices.SortStableFunc(o.runs, func(a, b *sampleRun) int { return cmp.Compare(a.rank, b.rank) })
}

// any reports whether a sender has samples in one time range, or other senders have samples in another.
func (o *overlaps) any(sender int, own, others model.TimeRange) bool {
	for _, r := range o.runs {
		in, t := others, r.t[r.next:]
		if r.sender == sender {
			in = own
		}
		if t[0] > in.MaxT {
			continue
		}
		if i, _ := slices.BinarySearch(t, in.MinT); i < len(t) && t[i] <= in.MaxT {
			return true
		}
	}
	return false
}

// flush merges the samples up to maxT and passes them on.
func (o *overlaps) flush(dst *reduce.Reducer, maxT int64) error {
	if !slices.ContainsFunc(o.runs, func(r *sampleRun) bool { return r.t[r.next] <= maxT }) {
		return nil
	}
	for _, m := range o.senders[:len(o.parts)] {
		m.reset()
	}
	o.runs = slices.DeleteFunc(o.runs, func(r *sampleRun) bool {
		n, found := slices.BinarySearch(r.t, maxT)
		if found {
			n++
		}
		if c := o.parts[r.sender]; n > r.next {
			c.T, c.V, r.next = append(c.T, r.t[r.next:n]...), append(c.V, r.v[r.next:n]...), n
		}
		if r.next < len(r.t) {
			return false
		}
		o.free = append(o.free, r)
		return true
	})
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
		n := o.chooser.Merge(out, o.parts)
		o.outcome.Dropped += n.Dropped
		o.outcome.Switches += n.Switches
	}
	return dst.Add(out.T, out.V, nil)
}
