package index

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/postings"
)

// Select returns the series of src that all matchers accept, sorted; none at all
// means every series. The slice is the caller's. Errors are those of src.
func Select(src Source, matchers []*labels.Matcher) ([]uint32, error) {
	if len(matchers) > 0 && !slices.ContainsFunc(matchers, needsPlan) {
		return selectEqual(src, matchers)
	}
	p := planOf(matchers)
	return p.run(src)
}

// SelectAmong is Select for only the series of a sorted set, which it does not modify.
func SelectAmong(src Source, matchers []*labels.Matcher, among []uint32) ([]uint32, error) {
	if len(among) == 0 {
		return nil, nil
	}
	p := planOf(matchers)
	p.among = among
	return p.run(src)
}

// run returns the series of the plan in a slice that is the caller's.
func (p *plan) run(src Source) ([]uint32, error) {
	base, owned, err := p.base(src)
	if err != nil {
		return nil, err
	}
	for _, t := range p.subtract {
		if len(base) == 0 {
			return nil, nil
		}
		if base, err = t.subtractFrom(src, base, owned); err != nil {
			return nil, err
		}
		owned = true
	}
	if !owned {
		base = slices.Clone(base)
	}
	return base, nil
}

// needsPlan reports whether the series of a matcher are anything but one postings list.
func needsPlan(m *labels.Matcher) bool { return m.Type != labels.MatchEqual || m.Value == "" }

// selectEqual is Select for matchers that need no plan. Every shard and block repeats the search, so a plan would
// take most of the time of a small selection.
func selectEqual(src Source, matchers []*labels.Matcher) ([]uint32, error) {
	if compressed := compressedOf(src); compressed != nil {
		return selectEqualCompressed(compressed, matchers), nil
	}

	lists := make([][]uint32, 0, postings.UsualLists)
	for _, m := range matchers {
		ids, err := src.Postings(m.Name, m.Value)
		if err != nil || len(ids) == 0 {
			return nil, err
		}
		lists = append(lists, ids)
	}
	ids, owned := intersectAll(lists)
	if !owned {
		ids = slices.Clone(ids)
	}
	return ids, nil
}

// term is a set of series: those that have the label name with a value that
// accept accepts. One without an accept and values stands for all that have it.
type term struct {
	name    string
	values  []string // if not nil, the only values that count
	prefix  string
	accept  func(string) bool
	matcher *labels.Matcher // from which accept is derived
	cost    int             // rough order of evaluation
}

// plan is what matchers ask for: the intersection of some terms (all series, if
// there is none) without the union of others.
type plan struct {
	intersect, subtract []term
	among               []uint32 // if not nil, a further set to intersect
}

// planOf turns each matcher into a term. A matcher that refuses "" selects among
// the series that have the label. One that accepts "" is turned round: the series
// with a value that it refuses are taken out, and those without the label stay.
func planOf(matchers []*labels.Matcher) plan {
	var p plan
	for _, m := range matchers {
		switch {
		case m.Type == labels.MatchRegexp && m.Value == ".*":
			// Accepts everything.
		case m.Matches(""):
			p.subtract = append(p.subtract, refused(m))
		default:
			p.intersect = append(p.intersect, accepted(m))
		}
	}
	byCost := func(a, b term) int { return cmp.Compare(a.cost, b.cost) }
	slices.SortStableFunc(p.intersect, byCost)
	slices.SortStableFunc(p.subtract, byCost)
	return p
}

const (
	costValues = iota
	costHas
	costPrefix
	costScan
)

// accepted is the set of series with a value that m accepts; m refuses "".
func accepted(m *labels.Matcher) term {
	switch {
	case m.Type == labels.MatchEqual:
		return term{name: m.Name, values: []string{m.Value}, cost: costValues}
	case m.Type == labels.MatchNotEqual, m.Type == labels.MatchRegexp && m.Value == ".+":
		return term{name: m.Name, cost: costHas} // what refuses "" and is not "=" something is != ""
	}
	return scan(m, matchFunc(m))
}

// refused is the set of series with a value that m refuses; m accepts "".
func refused(m *labels.Matcher) term {
	switch {
	case m.Type == labels.MatchNotEqual:
		return term{name: m.Name, values: []string{m.Value}, cost: costValues}
	case m.Type == labels.MatchEqual, m.Type == labels.MatchNotRegexp && m.Value == ".+":
		return term{name: m.Name, cost: costHas}
	}
	matches := matchFunc(m)
	return scan(m, func(v string) bool { return !matches(v) })
}

// scan tries accept on the values of m's label, or on the few that m can tell of.
func scan(m *labels.Matcher, accept func(string) bool) term {
	t := term{name: m.Name, accept: accept, matcher: m, cost: costScan}
	// What m says of its pattern holds for the set looked for only if both are the
	// values that match the pattern.
	if (m.Type == labels.MatchRegexp) != m.Matches("") {
		if set := m.SetMatches(); len(set) > 0 {
			t.values, t.cost = set, costValues
		} else if t.prefix = m.Prefix(); t.prefix != "" {
			t.cost = costPrefix
		}
	}
	return t
}

// isName reports whether the term is the set of all series that have the label.
func (t *term) isName() bool { return t.values == nil && t.accept == nil }

// isOneValue reports whether the term is the postings list of values[0].
func (t *term) isOneValue() bool {
	return len(t.values) == 1 && t.values[0] != "" && (t.accept == nil || t.accept(t.values[0]))
}

// ids returns the term's series.
func (t *term) ids(src Source) ([]uint32, error) {
	if t.isName() {
		return src.Has(t.name)
	}
	if t.isOneValue() {
		return src.Postings(t.name, t.values[0])
	}
	if t.values != nil {
		var out []uint32
		for _, v := range t.values {
			if v == "" || (t.accept != nil && !t.accept(v)) {
				continue
			}
			var err error
			if out, err = appendPostings(out, src, t.name, v); err != nil {
				return nil, err
			}
		}
		return SortSet(out), nil
	}
	if cache := matchCacheOf(src); cache != nil {
		term := *t // A copy keeps the other terms off the heap.
		return cache.CachedMatches(t.matcher, func() ([]uint32, error) { return term.search(src) })
	}
	return t.search(src)
}

// search returns the series of the values that the term accepts.
func (t *term) search(src Source) ([]uint32, error) {
	var out []uint32
	err := src.Values(t.name, t.prefix, t.accept, func(_ string, ids []uint32) error {
		out = append(out, ids...)
		return nil
	})
	return SortSet(out), err
}

// minBitmapSeries is the size of a selection from which matching all values of a label adds little to its cost. A
// smaller one uses the MatchCache.
const minBitmapSeries = 8 << 10

// subtractFrom returns base, which must not be empty, without the term's series. It overwrites base if owned is true.
func (t *term) subtractFrom(src Source, base []uint32, owned bool) ([]uint32, error) {
	lo, span := base[0], uint64(base[len(base)-1]-base[0])+1
	dst := base[:0]
	if t.values != nil || t.accept == nil || len(base) < minBitmapSeries || span/64 > uint64(len(base)) {
		if !owned {
			dst = make([]uint32, 0, len(base))
		}
		if list, ok := t.list(compressedOf(src)); ok {
			return list.AppendMissing(dst, base), nil
		}
		ids, err := t.ids(src)
		return without(dst, base, ids), err
	}
	// A regular expression can exclude most series. Marking them in a bitmap avoids merging their postings.
	excluded, count := make([]uint64, (span+63)/64), 0
	err := src.Values(t.name, t.prefix, t.accept, func(_ string, ids []uint32) error {
		for _, id := range ids {
			if i := id - lo; uint64(i) < span {
				excluded[i/64] |= 1 << (i % 64)
			}
		}
		count += len(ids)
		return nil
	})
	if !owned {
		dst = make([]uint32, 0, max(0, len(base)-count))
	}
	for _, id := range base {
		if i := id - lo; excluded[i/64]&(1<<(i%64)) == 0 {
			dst = append(dst, id)
		}
	}
	return dst, err
}

// base returns the intersection; owned tells whether the slice may be written to.
func (p *plan) base(src Source) (ids []uint32, owned bool, err error) {
	compressed := compressedOf(src)
	if len(p.intersect) == 0 && p.among == nil {
		ids, err = src.All()
		return ids, compressed != nil, err
	}

	sets := make([][]uint32, 0, postings.UsualLists)
	lists := make([]postings.List, 0, postings.UsualLists)
	if p.among != nil {
		sets = append(sets, p.among)
	}
	for i := range p.intersect {
		if list, ok := p.intersect[i].list(compressed); ok {
			if list.Len() == 0 {
				return nil, true, nil
			}
			lists = append(lists, list)
			continue
		}

		ids, err := p.intersect[i].ids(src)
		if err != nil || len(ids) == 0 {
			return nil, true, err
		}
		sets = append(sets, ids)
	}
	if len(sets) == 0 {
		return postings.Intersect(nil, lists), true, nil
	}

	ids, owned = intersectAll(sets)
	if len(lists) == 0 {
		return ids, owned, nil
	}
	return intersectCompressed(ids, owned, lists), true, nil
}

// intersectAll returns the intersection of lists, none of which may be empty. owned reports whether it may be modified.
func intersectAll(lists [][]uint32) (ids []uint32, owned bool) {
	lists = trim(lists)
	if len(lists) == 1 {
		return lists[0], false
	}
	slices.SortFunc(lists, func(a, b []uint32) int { return cmp.Compare(len(a), len(b)) })
	ids = intersect(make([]uint32, 0, len(lists[0])), lists[0], lists[1])
	for _, l := range lists[2:] {
		ids = intersect(ids[:0], ids, l)
	}
	return ids, true
}

// LabelNames returns the sorted label names of the series that all matchers
// accept. The slice is the caller's.
func LabelNames(src Source, matchers []*labels.Matcher) ([]string, error) {
	names, err := src.Names()
	if err != nil || len(matchers) == 0 {
		return slices.Clone(names), err
	}
	ids, err := Select(src, matchers)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, name := range names {
		found, err := anyOf(src, name, ids)
		if err != nil {
			return nil, err
		}
		if found {
			out = append(out, name)
		}
	}
	return out, nil
}

// anyOf reports whether a series among ids has the label.
func anyOf(src Source, name string, ids []uint32) (bool, error) {
	has, err := src.Has(name)
	return intersects(has, ids), err
}

// LabelValues returns the sorted values of a label among the series that all
// matchers accept. The slice is the caller's.
func LabelValues(src Source, name string, matchers []*labels.Matcher) ([]string, error) {
	var out []string
	if len(matchers) == 0 {
		err := src.ValueNames(name, func(v string) { out = append(out, v) })
		slices.Sort(out)
		return out, err
	}
	ids, err := Select(src, matchers)
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	err = src.Values(name, "", nil, func(v string, has []uint32) error {
		if intersects(has, ids) {
			out = append(out, v)
		}
		return nil
	})
	slices.Sort(out)
	return out, err
}
