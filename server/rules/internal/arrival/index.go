package arrival

import (
	"fmt"
	"slices"
	"unsafe"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// These limit the work that rules add to the write of a series. A selector beyond them loses matchers, and so counts
// more series as its input.
const (
	maxSelectorsPerScope = 24  // in one list of the index
	maxPatternBytes      = 256 // of a regular expression
)

// index finds the selectors that match a series. It is immutable once it has been built.
type index struct {
	byMetric map[string]*bucket
	unnamed  *bucket // nil if all selectors have a metric name
	entries  []*entry
}

// bucket has the selectors of one metric. Generated rules can have thousands, which usually differ in the value of one label.
type bucket struct {
	byLabel []labelEntries
	others  []*entry
}

type labelEntries struct {
	name    string
	byValue map[string][]*entry
}

// entry is a distinct selector. It lacks the matchers that its place in the index implies.
type entry struct {
	id       int
	scope    string
	unions   [][][]*labels.Matcher // of the scope
	filtered *scope.Scope          // the scope if it has a filter, and otherwise nil
	matchers []*labels.Matcher
	text     string // of the matchers
	readers  []reader
}

// reader is a group's use of an entry.
type reader struct {
	history       *history
	schedule      Schedule
	offset, reach int64 // see Selector
}

func newIndex(groups []Group, histories map[uint64]*history) *index {
	x := &index{byMetric: map[string]*bucket{}}
	uses := map[labels.Label]int{}
	for _, g := range groups {
		for _, s := range g.Selectors {
			for _, l := range requiredLabels(s) {
				uses[l]++
			}
		}
	}
	for _, g := range groups {
		for _, s := range g.Selectors {
			r := reader{history: histories[g.ID], schedule: g.Schedule, offset: s.Offset.Milliseconds(), reach: s.Reach.Milliseconds()}
			x.add(s, r, uses)
		}
	}
	return x
}

// requiredLabels returns the labels that all series of a selector have, except for the metric name.
func requiredLabels(s Selector) (list []labels.Label) {
	for _, m := range s.Matchers {
		if m.Type == labels.MatchEqual && m.Value != "" {
			list = append(list, labels.Label{Name: m.Name, Value: m.Value})
		}
	}
	s.Scope.Fixed().Range(func(l labels.Label) { list = append(list, l) })
	return slices.DeleteFunc(list, func(l labels.Label) bool { return l.Name == commonmodel.MetricNameLabel })
}

// add files a selector under its metrics, and under the required label that the fewest selectors use.
func (x *index) add(s Selector, r reader, uses map[labels.Label]int) {
	buckets, rest := x.bucketsOf(s.Matchers)
	rest = slices.DeleteFunc(rest, func(m *labels.Matcher) bool {
		return (m.Type == labels.MatchRegexp || m.Type == labels.MatchNotRegexp) && len(m.Value) > maxPatternBytes
	})
	required := requiredLabels(s)
	for _, b := range buckets {
		if len(required) == 0 {
			b.others = x.addToList(b.others, s.Scope, rest, r)
			continue
		}
		rarest := slices.MinFunc(required, func(a, b labels.Label) int { return uses[a] - uses[b] })
		i := slices.IndexFunc(b.byLabel, func(l labelEntries) bool { return l.name == rarest.Name })
		if i < 0 && len(b.byLabel) >= maxSelectorsPerScope {
			b.others = x.addToList(b.others, s.Scope, rest, r)
			continue
		}
		if i < 0 {
			i = len(b.byLabel)
			b.byLabel = append(b.byLabel, labelEntries{name: rarest.Name, byValue: map[string][]*entry{}})
		}
		byValue := b.byLabel[i].byValue
		byValue[rarest.Value] = x.addToList(byValue[rarest.Value], s.Scope, rest, r)
	}
}

// bucketsOf returns the buckets of the metrics that a selector names, and a copy of its other matchers.
func (x *index) bucketsOf(matchers []*labels.Matcher) (buckets []*bucket, rest []*labels.Matcher) {
	for _, m := range matchers {
		var metrics []string
		switch {
		case m.Name != commonmodel.MetricNameLabel || len(buckets) > 0:
		case m.Type == labels.MatchEqual:
			metrics = []string{m.Value}
		case m.Type == labels.MatchRegexp:
			metrics = m.SetMatches()
		}
		if len(metrics) == 0 {
			rest = append(rest, m)
		}
		for _, metric := range metrics {
			if x.byMetric[metric] == nil {
				x.byMetric[metric] = &bucket{}
			}
			buckets = append(buckets, x.byMetric[metric])
		}
	}
	if len(buckets) > 0 {
		return buckets, rest
	}
	if x.unnamed == nil {
		x.unnamed = &bucket{}
	}
	return []*bucket{x.unnamed}, rest
}

func (x *index) addToList(list []*entry, within *scope.Scope, matchers []*labels.Matcher, r reader) []*entry {
	text := fmt.Sprint(matchers)
	inScope := 0
	for _, e := range list {
		if e.scope != within.String() {
			continue
		}
		if e.text == text {
			e.addReader(r)
			return list
		}
		inScope++
	}
	if inScope >= maxSelectorsPerScope && len(matchers) > 0 {
		return x.addToList(list, within, nil, r)
	}
	e := &entry{id: len(x.entries), scope: within.String(), unions: within.Unions(), matchers: matchers, text: text, readers: []reader{r}}
	if within.HasFilter() {
		e.filtered = within
	}
	x.entries = append(x.entries, e)
	return append(list, e)
}

// addReader merges the uses by one group, which are added consecutively.
func (e *entry) addReader(r reader) {
	last := &e.readers[len(e.readers)-1]
	if last.history != r.history {
		e.readers = append(e.readers, r)
		return
	}
	last.offset = min(last.offset, r.offset)
	last.reach = max(last.reach, r.reach)
}

// seriesLabels are the labels of a key, in any order. They alias the key.
type seriesLabels []labels.Label

func aliasString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// decode replaces the labels with those of a key, which need not be canonical.
func (ls *seriesLabels) decode(key []byte) {
	*ls = (*ls)[:0]
	for rest := key; len(rest) > 0; {
		name, value, next, ok := model.NextKeyLabel(rest)
		if !ok {
			if canonical, err := model.CanonicalKey(nil, key); err == nil {
				ls.decode(canonical)
			}
			return
		}
		*ls = append(*ls, labels.Label{Name: aliasString(name), Value: aliasString(value)})
		rest = next
	}
}

func (ls seriesLabels) get(name string) string {
	for i := range ls {
		if ls[i].Name == name {
			return ls[i].Value
		}
	}
	return ""
}

func (ls seriesLabels) matches(matchers []*labels.Matcher) bool {
	for _, m := range matchers {
		if !m.Matches(ls.get(m.Name)) {
			return false
		}
	}
	return true
}

func (e *entry) matches(ls seriesLabels) bool {
	for _, union := range e.unions {
		if !slices.ContainsFunc(union, ls.matches) {
			return false
		}
	}
	return ls.matches(e.matchers) && (e.filtered == nil || e.filtered.Matches(labels.New(ls...)))
}
