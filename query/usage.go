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
)

// maxUsageBytes is about how much memory the names of queried metrics may take.
const maxUsageBytes = 16 << 20

// usageEntry is about what a name takes beside its bytes.
const usageEntry = 128

// Usage records when and how often a metric was read by queries and by rules.
type Usage struct {
	Queries, Rules           int64
	LastQueried, LastByRules time.Time // zero: never
}

// Last returns the most recent time that a query or rule read the metric.
func (u Usage) Last() time.Time {
	if u.LastByRules.After(u.LastQueried) {
		return u.LastByRules
	}
	return u.LastQueried
}

// usage remembers which metrics are read.
type usage struct {
	since time.Time
	max   int // bytes
	mu    struct {
		sync.Mutex
		of    map[string]*Usage
		bytes int
		// unnamed is of selectors that don't name one metric.
		unnamed Usage
	}
}

func newUsage(maxBytes int, since time.Time) *usage {
	u := &usage{since: since, max: maxBytes}
	u.mu.of = map[string]*Usage{}
	return u
}

// add counts a read of each metric that an expression names.
func (u *usage) add(expr parser.Expr, src Source, now time.Time) {
	selectors := parser.ExtractSelectors(expr)
	if len(selectors) == 0 {
		return
	}
	names, unnamed := map[string]bool{}, false
	for _, ms := range selectors {
		i := slices.IndexFunc(ms, func(m *labels.Matcher) bool {
			return m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual && m.Value != ""
		})
		if unnamed = unnamed || i < 0; i >= 0 {
			names[ms[i].Value] = true
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for name := range names {
		u.ofLocked(name).count(src, now)
	}
	if unnamed {
		u.mu.unnamed.count(src, now)
	}
	if u.mu.bytes > u.max {
		u.forgetLocked()
	}
}

func (u *usage) ofLocked(name string) *Usage {
	of := u.mu.of[name]
	if of == nil {
		of = &Usage{}
		u.mu.of[strings.Clone(name)] = of // the expression need not stay in memory
		u.mu.bytes += len(name) + usageEntry
	}
	return of
}

func (u *Usage) count(src Source, now time.Time) {
	if src == SourceRule {
		u.Rules++
		u.LastByRules = now
		return
	}
	u.Queries++
	u.LastQueried = now
}

// forgetLocked drops what was read longest ago, until half of the room is free.
func (u *usage) forgetLocked() {
	names := slices.SortedFunc(maps.Keys(u.mu.of), func(a, b string) int {
		return u.mu.of[a].Last().Compare(u.mu.of[b].Last())
	})
	for _, name := range names {
		if u.mu.bytes <= u.max/2 {
			return
		}
		delete(u.mu.of, name)
		u.mu.bytes -= len(name) + usageEntry
	}
}

// Used records a read of the metrics in an expression. It is for callers that read the storage
// directly; Instant and Range record their own reads.
func (e *Engine) Used(expr parser.Expr, src Source) { e.usage.add(expr, src, e.opts.Clock.Now()) }

// UsageOf returns the usage of each metric since the engine started, sorted by name. It also
// returns the start time and the number of selectors that had no metric name. If there are too many
// metrics, the least recently read are dropped.
func (e *Engine) UsageOf(names []string) (list []Usage, unnamed Usage, since time.Time) {
	e.usage.mu.Lock()
	defer e.usage.mu.Unlock()
	list = make([]Usage, len(names))
	for i, name := range names {
		if u := e.usage.mu.of[name]; u != nil {
			list[i] = *u
		}
	}
	return list, e.usage.mu.unnamed, e.usage.since
}
