package exec

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
)

// ranking is topk and bottomk. It processes series as they arrive, and holds only the k best values
// per group and step.
type ranking struct {
	ev     *evaluation
	k      []int // by step
	minK   int
	tied   []bool // by step: a value that was omitted equals the worst that is kept; nil if there can be several groups
	groups *groups
	ranks  []groupRanks // by group
	// candidates are the series that have been among the best at some step, in their original order.
	// Only those in a groupRanks.few have values.
	candidates []series
	entries    int // at least the number of references to candidates, and of heaps
	heap       kHeap
	items      slab[ranked]   // memory for new heaps
	steps      slab[[]ranked] // and for groupRanks.heaps
}

// rankedBytes is the memory of a value in a growing heap, and also that of an empty heap.
const rankedBytes = 24

// groupRanks is the state of one group.
type groupRanks struct {
	// few lists the candidates while the group has at most k series, so that all their values remain.
	few   []int
	from  int        // the step of heaps[0]
	heaps [][]ranked // by step; nil until the group has more than k series
}

// selectK keeps the values of each step that are among the largest, or smallest, of their group.
func (ev *evaluation) selectK(ctx context.Context, from node, by grouping, params []float64, top bool) ([]series, error) {
	if !slices.ContainsFunc(params, func(p float64) bool { return p >= 1 || math.IsNaN(p) }) {
		return nil, discard(ctx, from)
	}
	if err := checkK(params); err != nil {
		return nil, firstFailure(ctx, err, from)
	}
	r := &ranking{ev: ev, k: make([]int, len(params)), groups: ev.newGroups(by), heap: kHeap{top: top}}
	for step, param := range params {
		r.k[step] = max(0, int(param))
	}
	if len(params) > 1 { // an instant vector is ordered by value, which requires the heaps
		r.minK = slices.Min(r.k)
	}
	if by.selectsNone() {
		r.tied = make([]bool, len(params))
	}
	if err := each(ctx, from, r.add); err != nil {
		return nil, err
	}
	ev.tied = ev.tied || r.tied == nil || slices.Contains(r.tied, true)
	ev.order += r.groups.order
	r.groups.discard()
	defer ev.pools.groupRanks.put(r.ranks)
	if len(params) == 1 {
		return r.sorted(), nil
	}
	return r.columns()
}

// checkK returns the error for a parameter that cannot be converted to an integer.
func checkK(params []float64) error {
	const largest = 1<<63 - 1<<10 // of the floats below 2^63
	switch low, high := slices.Min(params), slices.Max(params); {
	case math.IsNaN(low):
		//lint:ignore ST1005 the text is that of Prometheus
		return failure{errors.New("Parameter value is NaN")}
	case low <= math.MinInt64:
		//lint:ignore ST1005 the text is that of Prometheus
		return failure{fmt.Errorf("Scalar value %v underflows int64", low)}
	case high >= largest:
		//lint:ignore ST1005 the text is that of Prometheus
		return failure{fmt.Errorf("Scalar value %v overflows int64", high)}
	}
	return nil
}

func (r *ranking) add(s *series) error {
	if len(r.candidates) > 2*r.entries+maxBatchSeries {
		r.dropDisplaced()
	}
	k, isNew := r.groups.of(s)
	bytes := 0
	if isNew {
		r.ranks = r.ev.pools.groupRanks.append(r.ranks, groupRanks{})
		bytes = r.groups.newBytes()
	}
	g, id := &r.ranks[k], len(r.candidates)
	if g.heaps == nil && len(g.few) < r.minK {
		r.ev.detach(s)
		g.few = append(g.few, id)
		r.candidates = r.ev.pools.series.append(r.candidates, s.clone())
		r.entries++
		return cmp.Or(r.ev.charge(bytes), r.ev.retain(s))
	}
	heaps := len(g.heaps)
	for _, i := range g.few {
		added, _ := r.offer(g, i, &r.candidates[i]) // the values are already counted
		r.candidates[i].vals, bytes = nil, bytes+added*(rankedBytes-valueBytes)
		r.entries += added
	}
	g.few = nil
	steps := len(g.heaps)
	added, entered := r.offer(g, id, s)
	if entered {
		r.ev.detach(s)
		r.candidates = r.ev.pools.series.append(r.candidates, *s)
		r.candidates[id].vals = nil
		bytes += r.candidates[id].bytes()
	}
	bytes += (added + len(g.heaps) - heaps) * rankedBytes
	r.entries += added + len(g.heaps) - heaps
	return cmp.Or(r.ev.charge(bytes), r.ev.holdSparse(added, len(g.heaps)-steps))
}

// dropDisplaced removes the candidates that are no longer among the best at any step. Without it, rising
// values would make every series a candidate.
func (r *ranking) dropDisplaced() {
	ids := make([]int, len(r.candidates))
	r.eachReference(func(id *int) { ids[*id] = 1 })
	kept, freed := 0, 0
	for id, referenced := range ids {
		if referenced == 0 {
			freed += r.candidates[id].bytes()
			continue
		}
		ids[id] = kept
		r.candidates[kept] = r.candidates[id]
		kept++
	}
	r.eachReference(func(id *int) { *id = ids[*id] })
	clear(r.candidates[kept:])
	r.candidates = r.candidates[:kept]
	r.ev.release(int64(freed))
}

// eachReference calls fn with each stored index of a candidate.
func (r *ranking) eachReference(fn func(id *int)) {
	for _, g := range r.ranks {
		for i := range g.few {
			fn(&g.few[i])
		}
		for _, items := range g.heaps {
			for i := range items {
				fn(&items[i].series)
			}
		}
	}
}

// offer ranks the values of candidate id. It returns the number of samples by which the group has grown,
// and whether any value is among the best so far.
func (r *ranking) offer(g *groupRanks, id int, s *series) (added int, entered bool) {
	if had := len(g.heaps); had == 0 {
		g.from, g.heaps = s.from, r.steps.make(len(s.vals))
	} else if s.from < g.from || s.to() > g.from+had {
		lo, hi := max(0, min(s.from, g.from-had/4)), min(len(r.k), max(s.to(), g.from+had+had/4))
		g.from, g.heaps = lo, resized(g.heaps, g.from-lo, hi-lo)
	}
	h, heaps, ks := &r.heap, g.heaps[s.from-g.from:], r.k[s.from:]
	for i, v := range s.vals {
		items := heaps[i]
		switch {
		case isAbsent(v):
		case len(items) < ks[i]:
			if items == nil {
				items = r.newHeap(ks[i])
			}
			h.items = append(items, ranked{id, v})
			heap.Fix(h, len(items))
			heaps[i], added, entered = h.items, added+1, true
		case len(items) > 0 && h.replaces(v, items[0].v):
			displaced := items[0].v
			items[0], h.items, entered = ranked{id, v}, items, true
			heap.Fix(h, 0)
			if r.tied != nil {
				r.tied[s.from+i] = !h.replaces(items[0].v, displaced)
			}
		case len(items) > 0 && r.tied != nil && !h.replaces(items[0].v, v):
			r.tied[s.from+i] = true
		}
	}
	return added, entered
}

// newHeap returns an empty heap without an allocation per step.
func (r *ranking) newHeap(k int) []ranked { return r.items.make(min(k, 4))[:0] }

// sorted returns the result of an instant query: group by group, the best value first.
func (r *ranking) sorted() (out []series) {
	var values slab[float64]
	bestFirst := sort.Reverse(&r.heap)
	for _, g := range r.ranks {
		r.heap.items = g.heaps[0]
		sort.Sort(bestFirst)
		for _, x := range r.heap.items {
			s := r.candidates[x.series]
			s.vals = fill(values.make(1), x.v)
			out = r.ev.pools.series.append(out, s)
		}
	}
	r.ev.pools.series.put(r.candidates)
	return out
}

// columns returns the result of a range query.
func (r *ranking) columns() ([]series, error) {
	for _, g := range r.ranks {
		for i, items := range g.heaps {
			grown := 0
			for _, x := range items {
				s, step := &r.candidates[x.series], g.from+i
				grown += s.cover(step, step+1, len(r.k))
				s.vals[step-s.from] = x.v
			}
			if err := r.ev.holdGrowth(0, grown); err != nil {
				return nil, err
			}
		}
	}
	return r.candidates, nil
}

// ranked is the value of a candidate at one step.
type ranked struct {
	series int
	v      float64
}

// kHeap has the worst of the k best values on top. As in Prometheus, the order of arrival determines
// which of several equal values it keeps.
type kHeap struct {
	top   bool
	items []ranked
}

func (h *kHeap) Len() int { return len(h.items) }

func (h *kHeap) Less(i, j int) bool {
	a, b := h.items[i].v, h.items[j].v
	switch {
	case math.IsNaN(a):
		return true
	case h.top:
		return a < b
	}
	return a > b
}

func (h *kHeap) Swap(i, j int) { h.items[i], h.items[j] = h.items[j], h.items[i] }

// Push and Pop complete heap.Interface. Only heap.Fix is used, because it does not allocate.
func (*kHeap) Push(any) {}
func (*kHeap) Pop() any { return nil }

// replaces reports whether v is better than worst, the value on top of a full heap.
func (h *kHeap) replaces(v, worst float64) bool {
	return h.top && worst < v || !h.top && worst > v || math.IsNaN(worst) && !math.IsNaN(v)
}
