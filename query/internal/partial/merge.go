package partial

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/nativehist"
)

// Merge joins the answers to a request. The groups come in the order of their first
// series, with the results in V or H and at each step N of 0 if there is none. It takes over
// the answers' memory. What comes out may be unfit where no answer is.
func Merge(r *Request, answers []*Answer) *Answer {
	out := &Answer{Nodes: len(answers)}
	var keys []uint64
	var groups []*Points
	notes := map[Note]string{} // the full text, by the rest
	for _, a := range answers {
		if a.Unfit != "" {
			return a
		}
		out.Cost.Add(a.Cost)
		keys = append(keys, a.JoinKeys...)
		for _, n := range a.Notes {
			key := Note{Info: n.Info, Raw: n.Raw}
			if full, ok := notes[key]; ok && full != n.Full {
				return &Answer{Unfit: unfitNotes}
			} else if !ok {
				notes[key] = n.Full
				out.Notes = append(out.Notes, n)
			}
		}
		groups = append(groups, a.Groups...)
	}
	if why := out.joinGroups(r.Op, groups); why != "" {
		return &Answer{Unfit: why}
	}
	if slices.Sort(keys); len(slices.Compact(keys)) < len(keys) {
		return &Answer{Unfit: unfitJoin}
	}
	for _, p := range out.Groups {
		if r.Op == Absent {
			p.keepUnanimous(len(answers))
		}
		if why := p.finish(r.Op); why != "" {
			return &Answer{Unfit: why}
		}
	}
	out.Candidates = mergeCandidates(r, answers)
	return out
}

// joinGroups sets a.Groups from the groups of all nodes, or returns why it cannot. It joins them in the order of their
// first series, so the result does not depend on which node has responded first.
func (a *Answer) joinGroups(op Op, all []*Points) (unfit string) {
	all = sortRuns(all, func(a, b *Points) int {
		if order := labels.Compare(a.First, b.First); order != 0 {
			return order
		}
		return labels.Compare(a.Labels, b.Labels) // a join can put a series into several groups
	})
	room := pointsMost * a.Nodes // for the steps that joining spans adds
	groups := make(map[uint64]*Points, len(all))
	for _, p := range all {
		fingerprint := p.Fingerprint()
		to := groups[fingerprint]
		if to == nil {
			groups[fingerprint] = p
			a.Groups = append(a.Groups, p)
			continue
		}
		room -= to.align(op, p)
		if room < 0 {
			return unfitLarge
		}
		if why := to.join(op, p); why != "" {
			return why
		}
	}
	return ""
}

// keepUnanimous removes the steps at which some of the nodes have no value.
func (p *Points) keepUnanimous(nodes int) {
	for i, n := range p.N {
		if n < uint64(nodes) {
			p.N[i] = 0
		}
	}
}

// align extends both spans to the same steps. It returns the growth of p in samples.
func (p *Points) align(op Op, o *Points) int {
	n := p.cover(op, o.From, o.From+len(o.N))
	if o.cover(op, p.From, p.From+len(p.N)); p.H != nil {
		n *= nativehist.EmptySamples
	}
	return n
}

// join adds what another node has of the group, and returns why it can't.
func (p *Points) join(op Op, o *Points) (unfit string) {
	if p.H != nil || o.H != nil {
		return p.joinHistograms(op, o)
	}
	for i, n := range o.N {
		if n == 0 {
			continue
		}
		switch {
		case !op.values():
		case p.N[i] == 0:
			p.V[i] = o.V[i]
			if op.sums() {
				p.C[i] = o.C[i]
			}
		case op.sums():
			p.setSum(i, p.sum(i).Merge(o.sum(i)))
		default:
			a, b := p.V[i], o.V[i]
			if (a == b || math.IsNaN(a) && math.IsNaN(b)) && math.Float64bits(a) != math.Float64bits(b) {
				return unfitTie
			}
			if op == Min {
				p.V[i] = accum.Min(a, b)
			} else {
				p.V[i] = accum.Max(a, b)
			}
		}
		p.count(op, i, n)
	}
	return ""
}

// finish puts the results in V or H.
func (p *Points) finish(op Op) (unfit string) {
	if p.H != nil {
		return p.finishHistograms(op)
	}
	if !op.values() {
		p.V = make([]float64, len(p.N))
	}
	for i, n := range p.N {
		switch {
		case n == 0:
			continue
		case op == Sum:
			p.V[i] = p.sum(i).Value()
		case op == Avg:
			p.V[i] = p.sum(i).Mean(float64(n))
		case op == Count:
			p.V[i] = float64(n)
		case op == Group || op == Absent:
			p.V[i] = 1
		}
		if value.IsStaleNaN(p.V[i]) { // stands for no value in what becomes of it
			return unfitTie
		}
	}
	return ""
}
