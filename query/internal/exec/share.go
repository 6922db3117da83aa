package exec

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Repeated work is shared at two levels: a selector passes its results to the selectors that it
// contains, and an aggregation passes its result to identical ones. Every node is still built, so a node
// that receives nothing, or only some series, computes the rest itself. Sharing therefore never fails a
// query, and it stops where annotations or native histograms are involved.

// maxSharedPoints limits the points that wait for another node (32 MiB).
const maxSharedPoints = 1 << 22

// copies are series that wait for the node that returns them.
type copies struct {
	list   []series
	points int
}

// add appends a copy of s, unless it has native histograms or does not fit.
func (c *copies) add(ev *evaluation, s *series) bool {
	ev.detach(s)
	n := s.bytes() / valueBytes
	if s.hists != nil || ev.shared+n > maxSharedPoints || ev.allows(int64(ev.shared+n)) != nil {
		return false
	}
	more := max(0, ev.shared+n-ev.sharedPeak)
	if int64(ev.shared+n)*valueBytes > ev.read.Remaining()/4 || !ev.read.TryReserve(int64(more)*valueBytes) {
		return false
	}
	ev.sharedPeak += more
	c.list, c.points, ev.shared = append(c.list, s.clone()), c.points+n, ev.shared+n
	return true
}

func (c *copies) take(ev *evaluation) []series {
	list := c.list
	ev.shared -= c.points
	*c = copies{}
	return list
}

// sharingKey identifies the selectors that compute the same values, and have one matcher in common.
type sharingKey struct {
	function string
	when     when
	width    int64
	matcher  matcherID
}

func (s *selector) sharingKey(m *labels.Matcher) sharingKey {
	return sharingKey{s.function, s.when, s.width, identityOf(m)}
}

// indexSharers sets ev.sharers. Narrowing must have added its matchers.
func (ev *evaluation) indexSharers() {
	ev.sharers = map[sharingKey][]*selector{}
	for _, s := range ev.readers {
		if !s.shareable || s.sel.claimed {
			continue
		}
		for _, m := range s.sel.req.Matchers {
			key := s.sharingKey(m)
			ev.sharers[key] = append(ev.sharers[key], s)
		}
	}
}

// contained returns the selectors that have not started, and that compute the same values as s for
// some or all of its series.
func (s *selector) contained() (found []*selector) {
	ev, matchers := s.ev, s.sel.req.Matchers
	if ev.exhaustive || !s.shareable || len(ev.readers) == 1 || len(matchers) == 0 {
		return nil
	}
	if ev.sharers == nil {
		ev.indexSharers()
	}

	// Such a selector has all matchers of s, so it suffices to check those that have the rarest one.
	rarest := s.sharingKey(slices.MinFunc(matchers, func(a, b *labels.Matcher) int {
		return len(ev.sharers[s.sharingKey(a)]) - len(ev.sharers[s.sharingKey(b)])
	}))
	for _, x := range ev.sharers[rarest] {
		if !x.sel.claimed && len(missing(matchers, x.sel.req.Matchers)) == 0 {
			x.sel.claimed = true
			x.extra = missing(x.sel.req.Matchers, matchers)
			found = append(found, x)
		}
	}
	if len(found) > 0 {
		ev.sharers[rarest] = slices.DeleteFunc(ev.sharers[rarest], func(x *selector) bool { return x.sel.claimed })
	}
	return found
}

// missing returns the matchers that are not in the other list.
func missing(ms, other []*labels.Matcher) (absent []*labels.Matcher) {
	present := map[matcherID]bool{}
	for _, m := range other {
		present[identityOf(m)] = true
	}

	for _, m := range ms {
		if !present[identityOf(m)] {
			absent = append(absent, m)
		}
	}
	return absent
}

// receive takes over the series that x has selected from a batch of the selector that contains it.
// Both selections are sorted and of the same snapshot. It returns false if x needs no further batches.
func (x *selector) receive(ctx context.Context, batch []series) (bool, error) {
	for !x.started {
		if more, err := x.sel.unread(ctx); !more {
			return false, err
		}
		want := x.sel.list[0].Fingerprint()
		for len(batch) > 0 && !batch[0].hasFingerprint(want) {
			batch = batch[1:]
		}
		if len(batch) == 0 {
			return true, nil
		}
		// A matcher on the replica label turns off HA deduplication, so the samples can differ.
		lacksLabel := slices.ContainsFunc(x.extra, func(m *labels.Matcher) bool { return batch[0].labelValue(m.Name) == nil })
		if lacksLabel || !x.copies.add(x.ev, &batch[0]) {
			break
		}
		x.sel.sources.shared++
		x.sel.list, batch = x.sel.list[1:], batch[1:]
	}
	return false, nil
}

// hasFingerprint reports whether a series of a selector has a fingerprint. That is false if it was skipped.
func (s *series) hasFingerprint(fingerprint uint64) bool {
	skipped := s.src == nil && s.key == nil && !s.set
	return !skipped && s.fingerprint() == fingerprint
}

// sharedAggregation is the node of an aggregation that may occur again in the query.
type sharedAggregation struct {
	node
	ev        *evaluation
	e         *parser.AggregateExpr
	g         grid
	selectors []*selection // below it
	part      *Trace       // nil unless a trace is requested

	identical []*sharedAggregation // includes this one, unless it is empty; see findTwins
	started   bool
	reused    bool // copies is the result
	copies    copies
}

// buildShared is buildAggregate with sharing.
func (ev *evaluation) buildShared(e *parser.AggregateExpr, g grid, use usage) (node, error) {
	known := len(ev.selectors)
	n, err := ev.buildAggregate(e, g, use)
	if err != nil || ev.exhaustive {
		return n, err
	}
	a := &sharedAggregation{node: n, ev: ev, e: e, g: g, selectors: ev.selectors[known:], part: ev.q.Tracer.current()}
	ev.aggregations = append(ev.aggregations, a)
	return a, nil
}

// findTwins connects the aggregations that are identical.
func (ev *evaluation) findTwins() {
	if len(ev.aggregations) < 2 {
		return
	}

	// Most aggregations differ in ways that are cheaper to compare than their whole expressions.
	type outline struct {
		g         grid
		op        parser.ItemType
		selectors int
		metric    string // of the first selector
	}
	similar := map[outline][]*sharedAggregation{}
	for _, a := range ev.aggregations {
		key := outline{g: a.g, op: a.e.Op, selectors: len(a.selectors)}
		if len(a.selectors) > 0 {
			key.metric = a.selectors[0].of.Name
		}
		similar[key] = append(similar[key], a)
	}

	ev.ids = map[any]int{}
	for _, list := range similar {
		if len(list) == 1 {
			continue
		}
		byID := map[int][]*sharedAggregation{}
		for _, a := range list {
			id := ev.identify(a.e)
			byID[id] = append(byID[id], a)
		}
		for _, a := range list {
			a.identical = byID[ev.identify(a.e)]
		}
	}
}

// identify returns a positive number that is the same only for identical expressions. Their String
// method is unsuitable: it rounds durations, and its cost is quadratic in the depth.
func (ev *evaluation) identify(n parser.Node) int {
	if id, ok := ev.ids[n]; ok {
		return id
	}
	text := fmt.Appendf(nil, "%T ", n)
	switch e := n.(type) {
	case *parser.NumberLiteral:
		text = fmt.Append(text, e.Val)
	case *parser.StringLiteral:
		text = fmt.Append(text, e)
	case *parser.VectorSelector:
		text = fmt.Append(text, e, e.OriginalOffset)
	case *parser.MatrixSelector:
		text = fmt.Append(text, e.Range)
	case *parser.SubqueryExpr:
		text = fmt.Append(text, e.ShortString(), e.Range, e.Step, e.OriginalOffset)
	case interface{ ShortString() string }:
		text = append(text, e.ShortString()...)
	}
	for child := range parser.ChildrenIter(n) {
		text = fmt.Append(text, " ", ev.identify(child))
	}
	id := cmp.Or(ev.ids[string(text)], len(ev.ids)+1)
	ev.ids[n], ev.ids[string(text)] = id, id
	return id
}

func (a *sharedAggregation) next(ctx context.Context) ([]series, error) {
	if a.reused {
		return a.copies.take(a.ev), nil
	}
	if a.started {
		return a.node.next(ctx)
	}
	a.started = true
	twins := slices.DeleteFunc(slices.Clone(a.identical), func(x *sharedAggregation) bool { return x.started || x.reused })
	if len(twins) == 0 {
		return a.node.next(ctx)
	}
	for _, x := range twins {
		for _, s := range x.selectors {
			s.claimed = true
		}
	}
	from := a.node
	a.node = a.ev.list(from.traits(), func(ctx context.Context) ([]series, error) { return a.computeFor(ctx, from, twins) })
	return a.node.next(ctx)
}

// computeFor returns all series of the aggregation, and gives copies to its twins.
func (a *sharedAggregation) computeFor(ctx context.Context, from node, twins []*sharedAggregation) (all []series, _ error) {
	notes, err := a.ev.collectNotes(func() error {
		return eachBatch(ctx, from, func(batch []series) error {
			all = append(all, batch...) // an aggregation does not reuse its values
			return nil
		})
	})
	if a.ev.note(notes); err == nil && len(notes) == 0 && !slices.ContainsFunc(a.selectors, (*selection).narrowed) {
		for _, x := range twins {
			x.reuse(all)
		}
	}
	return all, err
}

// reuse makes copies of all the result of a, if they fit.
func (a *sharedAggregation) reuse(all []series) {
	for i := range all {
		if !a.copies.add(a.ev, &all[i]) {
			a.copies.take(a.ev)
			return
		}
	}
	if a.reused = true; a.part != nil {
		a.part.Note = "shared: reused the result of an identical aggregation"
	}
}
