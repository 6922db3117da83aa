package shard

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// changed returns the replica's revision, and what has changed since another.
func (r *pairReplica) changed(since uint64) (uint64, []model.TimeRange) {
	var c model.Changes
	now := r.Changes(since, &model.ChangesRequest{Within: allTime}, &c)
	return now, c.Times
}

// shown is all that a replica showed at a revision.
type shown struct {
	by       *Shard
	revision uint64
	samples  map[string]int64 // written out, with their times
}

func (w *pairWorld) shown(r *pairReplica) shown {
	w.t.Helper()
	out := shown{by: r.Shard, samples: map[string]int64{}}
	out.revision, _ = r.changed(0)
	sel, err := r.Select(context.Background(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	w.must(err)
	defer func() { w.must(sel.Close()) }()
	for _, s := range sel.Series {
		var c model.Columns
		w.must(s.Read(&c))
		for i, t := range c.T {
			out.samples[fmt.Sprint(s.Labels(), t, math.Float64bits(c.V[i]))] = t
		}
		for _, h := range c.Hist {
			out.samples[fmt.Sprint(s.Labels(), h.T, h.H)] = h.T
		}
	}
	return out
}

// unchanged checks that whatever a replica shows otherwise than before lies in what has changed.
func (w *pairWorld) unchanged(r *pairReplica, before, now shown) {
	w.t.Helper()
	_, times := r.changed(before.revision)
	changed := func(t int64) bool {
		return slices.ContainsFunc(times, func(x model.TimeRange) bool { return t >= x.MinT && t <= x.MaxT })
	}
	for _, both := range [][2]shown{{before, now}, {now, before}} {
		for s, t := range both[0].samples {
			if _, same := both[1].samples[s]; !same && !changed(t) {
				w.t.Fatalf("%s: %s has come or gone after revision %d, and only %v has changed", r.name, s, before.revision, times)
			}
		}
	}
}

// TestChanges: after writes of any time, deduplications, cuts, installs and repairs, what is not
// among the changes since some revision is as it was then.
//
//tier:long
func TestChanges(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newPairWorld(t, 200+seed, 2)
			had := make([][]shown, len(w.replicas))
			for range 40 {
				if w.rng.IntN(12) == 0 {
					w.keep(floorTo(w.now-w.rng.Int64N(4*pair.Bucket), pair.Bucket) - 1)
				}
				w.step()
				for i, r := range w.replicas {
					w.work(r)
					now := w.shown(r)
					had[i] = slices.DeleteFunc(had[i], func(x shown) bool { return x.by != r.Shard })
					for _, before := range had[i] {
						w.unchanged(r, before, now)
					}
					had[i] = append(had[i], now)
				}
			}
		})
	}
}

// TestInstallChanges: a replica that jumps over entries tells what they have changed.
func TestInstallChanges(t *testing.T) {
	w := newPairWorld(t, 3, 2)
	late, all := w.replicas[1], w.replicas
	w.step()
	before := w.shown(late)
	w.replicas = all[:1]
	for range 10 {
		w.step()
	}
	w.must2(all[0].Flush(context.Background()))
	w.replicas = all
	for late.Applied() < uint64(len(w.log)) {
		w.borrow(late, all[0])
	}
	w.unchanged(late, before, w.shown(late))
}

// TestChangesAreNarrow: samples of the last seconds change nothing before them, a late one little
// else, and a retry nothing.
func TestChangesAreNarrow(t *testing.T) {
	w := newPairWorld(t, 1, 1)
	r, now := w.replicas[0], w.now+500
	write := func(at int64) []model.TimeRange {
		t.Helper()
		before, _ := r.changed(0)
		b := &model.Batch{T: []int64{at}, V: []float64{1}, ST: []int64{0}, Series: []model.BatchSeries{{Key: senderKey("a"), To: 1}}}
		w.apply(w.encode(b))
		_, times := r.changed(before)
		return times
	}
	second := func(end int64) []model.TimeRange { return []model.TimeRange{{MinT: end - 999, MaxT: end}} }
	for _, at := range []int64{now, now + 1000, now + 2000, now - 50*pair.Bucket} {
		if got := write(at); !slices.Equal(got, second(at+500)) {
			t.Errorf("a sample at %d changes %v", at, got)
		}
	}
	if got := write(now + 2000); len(got) > 0 {
		t.Errorf("a retry changes %v", got)
	}
	if got := write(now + 2500); !slices.Equal(got, second(now+2500)) {
		t.Errorf("a sample at a whole second changes %v, and not the second that it ends", got)
	}
}

// TestChangesJoined compares many changes, of any width, with a list of them.
func TestChangesJoined(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	c := newChanges()
	last := map[int64]uint64{} // by time, of marked samples
	for range 30_000 {
		c.begin()
		for range 1 + rng.IntN(3) {
			at := rng.Int64N(1 << 36)
			c.mark(at)
			last[at] = c.revision
		}
		c.end()
		if len(c.spans) > maxChanged {
			t.Fatalf("%d spans", len(c.spans))
		}
	}
	if !slices.IsSortedFunc(c.spans, func(a, b changed) int { return cmp.Compare(a.from, b.from) }) {
		t.Error("the spans are in no order")
	}
	for range 200 {
		since := c.revision - uint64(rng.IntN(2000))
		times := c.since(since, allTime, nil)
		for at, revision := range last {
			in := slices.ContainsFunc(times, func(x model.TimeRange) bool { return at >= x.MinT && at <= x.MaxT })
			if revision > since && !in {
				t.Fatalf("%d has changed at %d, after %d, and is not among %d spans", at, revision, since, len(times))
			}
		}
	}
	for _, at := range []int64{math.MinInt64, math.MaxInt64, 0} { // the ends of time
		c.begin()
		c.mark(at)
		c.end()
		if times := c.since(c.revision-1, model.TimeRange{MinT: at, MaxT: at}, nil); len(times) != 1 {
			t.Errorf("%d is not among the changes: %v", at, times)
		}
	}
}

func TestEmptyRangeIsNoChange(t *testing.T) {
	for _, empty := range []model.TimeRange{{MinT: 30, MaxT: 0}, {MinT: 50, MaxT: 40}, noTime} {
		c := newChanges()
		c.begin()
		c.set(model.TimeRange{MinT: 10, MaxT: 20})
		want := slices.Clone(c.spans)
		c.begin()
		c.set(empty)
		if !slices.Equal(c.spans, want) {
			t.Errorf("after the range %v, the spans are %v, want %v", empty, c.spans, want)
		}
	}
}
