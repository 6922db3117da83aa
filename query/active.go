package query

import (
	"time"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Source identifies what started a query.
type Source = admit.Source

// The sources of queries.
const (
	SourceQuery    = admit.SourceQuery    // an API request
	SourceRule     = admit.SourceRule     // a rule or alert evaluation
	SourceLive     = admit.SourceLive     // a live query
	SourceFragment = admit.SourceFragment // a part of a query, which may be from another node
)

// ActiveQuery is a running or queued query.
type ActiveQuery = admit.Query

// Tracker records running queries, for example to log them after a crash.
type Tracker = admit.Tracker

// Active lists the running and queued queries, including fragments of other nodes' queries, oldest first.
func (e *Engine) Active() []ActiveQuery { return e.admission.Active() }

// Kill cancels the query with the given ID and its fragments on all nodes, as if its client had
// disconnected. It returns false if there is no such query. A fragment cannot be killed
// individually, because its query would fall back to reading the samples, which costs more.
func (e *Engine) Kill(id uint64) bool { return e.admission.Kill(id, ErrKilled) }

// TopQuery is the total cost of all queries with the same expression.
type TopQuery = admit.TopQuery

// TopOrder is the cost measure by which Top sorts expressions.
type TopOrder = admit.TopOrder

// The sort orders.
const (
	TopByTime    = admit.TopByTime
	TopBySamples = admit.TopBySamples
	TopByCount   = admit.TopByCount
)

// TopOrders lists all sort orders.
func TopOrders() []TopOrder { return admit.TopOrders() }

// Top returns the n most expensive expressions in descending order, and the start of the period
// that they cover. The period starts one to two hours ago, or when the engine started.
// Unless s is nil, it counts only the queries that had exactly this scope.
func (e *Engine) Top(s *scope.Scope, by TopOrder, n int) (list []TopQuery, since time.Time) {
	return e.admission.Top(s, by, n)
}
