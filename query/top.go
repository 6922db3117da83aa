package query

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
	// maxTop is of how many expressions the cost in a period is known at a time.
	maxTop = 1200
	// maxTopText is how many bytes of an expression are kept: those that begin alike count as one.
	maxTopText = 2 << 10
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

// topPeriod is for how long costs are added up. Those of the period before are known too.
const topPeriod = time.Hour

// top adds up what expressions cost.
type top struct {
	mu struct {
		sync.Mutex
		of, before   costs
		since, began time.Time // of before, and of of
	}
}

type costs map[topKey]*TopQuery

type topKey struct {
	expr  string
	src   Source
	scope [sha256.Size]byte // a hash, because a scope can be long
}

func newTop(now time.Time) *top {
	t := &top{}
	t.mu.of, t.mu.since, t.mu.began = costs{}, now, now
	return t
}

func (t *top) add(e *entry, now time.Time, c cost) {
	key := topKey{e.Expr, e.Source, sha256.Sum256([]byte(e.Scope))}
	if len(key.expr) > maxTopText {
		key.expr = strings.ToValidUTF8(key.expr[:maxTopText], "") + "..."
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.turnLocked(now)
	if t.mu.of[key] == nil && len(t.mu.of) >= maxTop {
		t.mu.of = t.mu.of.costliest()
	}
	t.mu.of.add(key, &TopQuery{Count: 1, Took: now.Sub(e.began), Series: c.series, Samples: c.samples})
}

// turnLocked begins a new period if it is time.
func (t *top) turnLocked(now time.Time) {
	switch age := now.Sub(t.mu.began); {
	case age < topPeriod:
		return
	case age < 2*topPeriod:
		t.mu.before, t.mu.since = t.mu.of, t.mu.began
	default: // nobody has asked for long
		t.mu.before, t.mu.since = nil, now
	}
	t.mu.of, t.mu.began = costs{}, now
}

func (all costs) add(key topKey, x *TopQuery) {
	q := all[key]
	if q == nil {
		q = &TopQuery{Expr: strings.Clone(key.expr), Source: key.src}
		all[topKey{q.Expr, q.Source, key.scope}] = q
	}
	q.Count += x.Count
	q.Took += x.Took
	q.Series += x.Series
	q.Samples += x.Samples
}

// costliest returns the costliest by each order, half of all at most. So those that come have
// time to add up to something before they are compared.
func (all costs) costliest() costs {
	keep := map[*TopQuery]bool{}
	for _, by := range TopOrders() {
		for _, q := range all.sorted(by)[:maxTop/6] {
			keep[q] = true
		}
	}
	maps.DeleteFunc(all, func(_ topKey, q *TopQuery) bool { return !keep[q] })
	return all
}

func (all costs) sorted(by TopOrder) []*TopQuery {
	return slices.SortedFunc(maps.Values(all), func(x, y *TopQuery) int {
		return cmp.Or(cmp.Compare(by.of(y), by.of(x)), cmp.Compare(x.Expr, y.Expr), cmp.Compare(x.Source, y.Source))
	})
}

// Top returns the n most expensive expressions in descending order, and the start of the period
// that they cover. The period starts one to two hours ago, or when the engine started.
func (e *Engine) Top(by TopOrder, n int) (list []TopQuery, since time.Time) {
	return e.TopInScope(nil, by, n)
}

// TopInScope is like Top. Unless s is nil, it counts only the queries that had exactly this scope.
func (e *Engine) TopInScope(s *scope.Scope, by TopOrder, n int) (list []TopQuery, since time.Time) {
	t, all, hash := e.active.top, costs{}, sha256.Sum256([]byte(s.String()))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.turnLocked(e.opts.Clock.Now())
	for _, period := range []costs{t.mu.before, t.mu.of} {
		for key, q := range period {
			if s == nil || key.scope == hash {
				all.add(topKey{expr: key.expr, src: key.src}, q)
			}
		}
	}
	sorted := all.sorted(by)
	list = make([]TopQuery, min(n, len(sorted)))
	for i := range list {
		list[i] = *sorted[i]
	}
	return list, t.mu.since
}
