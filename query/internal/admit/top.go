package admit

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	// MaxTop is the maximum number of expressions whose cost is kept for a period.
	MaxTop = 1200
	// maxTopText is the number of bytes of an expression that are kept. Expressions with the same prefix count as one.
	maxTopText = 2 << 10
	// topPeriod is the duration over which costs are added up. Those of the previous period are kept too.
	topPeriod = time.Hour
)

// TopQuery is the total cost of all queries with the same expression.
type TopQuery struct {
	Expr            string // truncated if it is very long
	Source          Source
	Count           int64
	Took            time.Duration // excluding time in the queue
	Series, Samples int64         // totals read from storage
}

// TopOrder is the cost measure by which Top sorts expressions.
type TopOrder string

// The sort orders.
const (
	TopByTime    TopOrder = "time"
	TopBySamples TopOrder = "samples"
	TopByCount   TopOrder = "count"
)

// TopOrders lists all sort orders.
func TopOrders() []TopOrder { return []TopOrder{TopByTime, TopBySamples, TopByCount} }

func (o TopOrder) of(q *TopQuery) int64 {
	switch o {
	case TopBySamples:
		return q.Samples
	case TopByCount:
		return q.Count
	default:
		return int64(q.Took)
	}
}

// topQueries adds up the cost of each expression.
type topQueries struct {
	mu struct {
		sync.Mutex
		current, previous           costs
		currentStart, previousStart time.Time
	}
}

type costs map[topKey]*TopQuery

type topKey struct {
	expr   string
	source Source
	scope  scopeHash
}

// scopeHash identifies a scope, which can be long. It is zero for a query without a scope.
type scopeHash [sha256.Size]byte

func hashScope(text string) scopeHash {
	if text == "" {
		return scopeHash{}
	}
	return sha256.Sum256([]byte(text))
}

func newTopQueries(now time.Time) *topQueries {
	t := &topQueries{}
	t.mu.current = costs{}
	t.mu.currentStart = now
	t.mu.previousStart = now
	return t
}

func (t *topQueries) add(q *Query, now time.Time, took time.Duration, cost Cost) {
	key := topKey{q.Expr, q.Source, hashScope(q.Scope)}
	if len(key.expr) > maxTopText {
		key.expr = strings.ToValidUTF8(key.expr[:maxTopText], "") + "..."
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rotateLocked(now)
	if len(t.mu.current) >= MaxTop && t.mu.current[key] == nil {
		t.mu.current.evictCheapest()
	}
	t.mu.current.add(key, &TopQuery{Count: 1, Took: took, Series: cost.Series, Samples: cost.Samples})
}

// rotateLocked starts a new period if the current one has ended.
func (t *topQueries) rotateLocked(now time.Time) {
	switch age := now.Sub(t.mu.currentStart); {
	case age < topPeriod:
		return
	case age < 2*topPeriod:
		t.mu.previous = t.mu.current
		t.mu.previousStart = t.mu.currentStart
	default: // there was no query in the last period
		t.mu.previous = nil
		t.mu.previousStart = now
	}
	t.mu.current = costs{}
	t.mu.currentStart = now
}

func (all costs) add(key topKey, x *TopQuery) {
	q := all[key]
	if q == nil {
		q = &TopQuery{Expr: strings.Clone(key.expr), Source: key.source}
		all[topKey{q.Expr, q.Source, key.scope}] = q
	}
	q.Count += x.Count
	q.Took += x.Took
	q.Series += x.Series
	q.Samples += x.Samples
}

// evictCheapest keeps the most expensive entries by each order, at most half of all. New entries can therefore accumulate
// some cost before they are compared.
func (all costs) evictCheapest() {
	keep := map[*TopQuery]bool{}
	for _, by := range TopOrders() {
		for _, q := range all.sorted(by)[:MaxTop/6] {
			keep[q] = true
		}
	}
	maps.DeleteFunc(all, func(_ topKey, q *TopQuery) bool { return !keep[q] })
}

func (all costs) sorted(by TopOrder) []*TopQuery {
	return slices.SortedFunc(maps.Values(all), func(x, y *TopQuery) int {
		if order := cmp.Compare(by.of(y), by.of(x)); order != 0 {
			return order
		}
		return cmp.Or(strings.Compare(x.Expr, y.Expr), cmp.Compare(x.Source, y.Source))
	})
}

// Top returns the n most expensive expressions in descending order, and the start of the period that they cover. Unless s is
// nil, it counts only the queries that had exactly this scope.
func (c *Controller) Top(s *scope.Scope, by TopOrder, n int) (list []TopQuery, since time.Time) {
	t, all, hash := c.top, costs{}, hashScope(s.String())
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rotateLocked(c.opts.Clock.Now())
	for _, period := range []costs{t.mu.previous, t.mu.current} {
		for key, q := range period {
			if s == nil || key.scope == hash {
				all.add(topKey{expr: key.expr, source: key.source}, q)
			}
		}
	}
	sorted := all.sorted(by)
	list = make([]TopQuery, min(n, len(sorted)))
	for i := range list {
		list[i] = *sorted[i]
	}
	return list, t.mu.previousStart
}
