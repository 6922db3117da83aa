package query

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/functions"
)

const (
	// maxUsageBytes limits the memory of the usage entries, each of which uses usageEntryBytes plus its key.
	maxUsageBytes, usageEntryBytes = 16 << 20, 192
	// maxUsageSelector is the size in bytes above which a selector is recorded as one that matches every metric.
	maxUsageSelector = 16 << 10
	// ignoreUsageLabel in a matcher keeps a selector out of the usage.
	ignoreUsageLabel = "__ignore_usage__"
)

// Usage records when and how often a metric was read by queries and by rules.
type Usage struct {
	Queries, Rules           int64     `json:",omitzero"`
	LastQueried, LastByRules time.Time `json:",omitzero"` // zero: never
}

// Last returns the most recent time that a query or rule read the metric.
func (u Usage) Last() time.Time { return later(u.LastQueried, u.LastByRules) }

// Plus returns the sum of two usages.
func (u Usage) Plus(v Usage) Usage {
	return Usage{u.Queries + v.Queries, u.Rules + v.Rules, later(u.LastQueried, v.LastQueried), later(u.LastByRules, v.LastByRules)}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// UsageKey identifies what a selector reads: either one Metric, or the metrics that a Selector matches.
type UsageKey struct {
	Metric, Selector string `json:",omitempty"`
}

// UsageKeyOf returns the key of a selector. If the selector has matchers for the metric name, the key has only those.
func UsageKeyOf(ms []*labels.Matcher) UsageKey {
	var ofName []*labels.Matcher
	for _, m := range ms {
		if m.Name == commonmodel.MetricNameLabel {
			if m.Type == labels.MatchEqual && m.Value != "" {
				return UsageKey{Metric: m.Value}
			}
			ofName = append(ofName, m)
		}
	}
	if ofName != nil {
		ms = ofName
	}
	text := (&parser.VectorSelector{LabelMatchers: ms}).String()
	if len(ms) == 0 || len(text) > maxUsageSelector {
		text = `{__name__=~".+"}`
	}
	return UsageKey{Selector: text}
}

// UsageSelectors returns the selectors of the metrics that an expression uses.
func UsageSelectors(expr parser.Expr) [][]*labels.Matcher {
	return appendUsageSelectors(nil, nil, expr)
}

func appendUsageSelectors(selectors [][]*labels.Matcher, parent, node parser.Node) [][]*labels.Matcher {
	if functions.Is(node, functions.SelectsSeries) { // info() reads this metric by default.
		selectors = append(selectors, []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, "target_info")})
	}
	if s, ok := node.(*parser.VectorSelector); ok && !measuresCardinality(parent, s) {
		selectors = append(selectors, s.LabelMatchers)
	}
	for child := range parser.ChildrenIter(node) {
		selectors = appendUsageSelectors(selectors, node, child)
	}
	return selectors
}

// measuresCardinality reports whether parent only counts the series of all metrics, as in
// count by (__name__) ({job="a"}). One such query would otherwise make every metric look used.
func measuresCardinality(parent parser.Node, s *parser.VectorSelector) bool {
	count, ok := parent.(*parser.AggregateExpr)
	if !ok || count.Op != parser.COUNT {
		return false
	}
	byMetric := !count.Without && slices.Contains(count.Grouping, commonmodel.MetricNameLabel)
	return !slices.ContainsFunc(s.LabelMatchers, func(m *labels.Matcher) bool {
		if m.Name != commonmodel.MetricNameLabel {
			return !byMetric
		}
		return !(m.Type == labels.MatchRegexp && m.Value == ".+" || m.Type == labels.MatchNotEqual && m.Value == "")
	})
}

// UsageEntry is the usage of a metric or a selector.
type UsageEntry struct {
	UsageKey
	Usage
}

// UsageSnapshot is the usage that an engine has recorded. Its JSON encoding is stored and sent between nodes.
type UsageSnapshot struct {
	Since   time.Time // every later read is included
	Unnamed Usage     // of the queries that have a selector without a metric name
	Entries []UsageEntry
}

// usage records which metrics are read.
type usage struct {
	max int // bytes
	mu  struct {
		sync.Mutex
		since   time.Time
		of      map[UsageKey]*Usage
		bytes   int
		unnamed Usage
		version uint64 // see Engine.UsageVersion
	}
}

func newUsage(maxBytes int, since time.Time) *usage {
	u := &usage{max: maxBytes}
	u.mu.since, u.mu.of = since, map[UsageKey]*Usage{}
	return u
}

// add counts one read of each distinct key of the selectors.
func (u *usage) add(selectors [][]*labels.Matcher, src Source, now time.Time) {
	keys, unnamed := map[UsageKey]bool{}, false
	for _, ms := range selectors {
		if !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return m.Name == ignoreUsageLabel }) {
			key := UsageKeyOf(ms)
			keys[key], unnamed = true, unnamed || key.Metric == ""
		}
	}
	if len(keys) == 0 {
		return
	}
	read := Usage{Queries: 1, LastQueried: now}
	if src == SourceRule {
		read = Usage{Rules: 1, LastByRules: now}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for key := range keys {
		u.addLocked(key, read)
	}
	if unnamed {
		u.mu.unnamed = u.mu.unnamed.Plus(read)
	}
}

func (u *usage) addLocked(key UsageKey, more Usage) {
	of := u.mu.of[key]
	if of == nil {
		of, key.Metric = &Usage{}, strings.Clone(key.Metric) // The expression need not stay in memory.
		u.mu.of[key] = of
		u.mu.bytes += key.bytes()
	}
	if more.Last().After(of.Last().Add(time.Hour)) {
		u.mu.version++
	}
	if *of = of.Plus(more); u.mu.bytes > u.max {
		u.evictLocked()
	}
}

func (k UsageKey) bytes() int { return len(k.Metric) + len(k.Selector) + usageEntryBytes }

// evictLocked removes the least recently read entries until half of the memory is free. The usage is then
// complete only since the last of their reads.
func (u *usage) evictLocked() {
	keys := slices.SortedFunc(maps.Keys(u.mu.of), func(a, b UsageKey) int {
		return u.mu.of[a].Last().Compare(u.mu.of[b].Last())
	})
	for _, key := range keys {
		if u.mu.bytes <= u.max/2 {
			return
		}
		u.mu.since = later(u.mu.since, u.mu.of[key].Last())
		delete(u.mu.of, key)
		u.mu.bytes -= key.bytes()
	}
}

// Used records a read of the metrics in an expression. It is for callers that read the storage
// directly; Instant and Range record their own reads.
func (e *Engine) Used(expr parser.Expr, src Source) {
	e.usage.add(UsageSelectors(expr), src, e.opts.Clock.Now())
}

// UsedSelectors is like Used, for the selectors of an API request.
func (e *Engine) UsedSelectors(selectors ...[]*labels.Matcher) {
	e.usage.add(selectors, SourceQuery, e.opts.Clock.Now())
}

// UsageSnapshot returns a copy of the recorded usage.
func (e *Engine) UsageSnapshot() UsageSnapshot {
	u := e.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	s := UsageSnapshot{Since: u.mu.since, Unnamed: u.mu.unnamed, Entries: make([]UsageEntry, 0, len(u.mu.of))}
	for key, of := range u.mu.of {
		s.Entries = append(s.Entries, UsageEntry{key, *of})
	}
	return s
}

// RestoreUsage adds the usage of an earlier run, whose Since replaces the start time of the engine.
func (e *Engine) RestoreUsage(s UsageSnapshot) {
	u := e.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.since, u.mu.unnamed = s.Since, u.mu.unnamed.Plus(s.Unnamed)
	for _, entry := range s.Entries {
		u.addLocked(entry.UsageKey, entry.Usage)
	}
}

// UsageVersion returns a number that changes when a metric is read for the first time in an hour. Such a read
// should be saved soon, because the metric would otherwise look unused after a crash.
func (e *Engine) UsageVersion() uint64 {
	e.usage.mu.Lock()
	defer e.usage.mu.Unlock()
	return e.usage.mu.version
}
