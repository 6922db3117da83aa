package quota

import (
	"context"
	"runtime"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// user is a caller as it was when its request came.
type user struct {
	name    string
	limits  Limits
	account *account
}

// userKey is the value of a request, and of contexts made for it, that holds its user. Callers
// without limits have none.
type userKey struct{}

func userOf(rc *fasthttp.RequestCtx) *user {
	u, _ := rc.UserValue(userKey{}).(*user)
	return u
}

// Attach tells the handlers of a request whose it is.
func (q *Quotas) Attach(rc *fasthttp.RequestCtx, c *Caller) {
	if c.Name != "" {
		rc.SetUserValue(nameKey{}, c.Name)
	}
	if c.Limits == (Limits{}) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	rc.SetUserValue(userKey{}, &user{c.Name, c.Limits, q.accountLocked(c)})
}

type nameKey struct{}

// Client returns the name of the user or token that sent a request, or else its IP address. Requests
// with the same client have one share of the budget of reads.
func Client(rc *fasthttp.RequestCtx) string {
	if name, ok := rc.UserValue(nameKey{}).(string); ok {
		return name
	}
	return rc.RemoteIP().String()
}

// Context returns a context in which Append and queries keep to the limits and the scope of a request.
func Context(ctx context.Context, rc *fasthttp.RequestCtx) context.Context {
	ctx = scope.Inherit(ctx, rc)
	ctx = metaowner.With(ctx, metaowner.Of(rc))

	u := userOf(rc)
	if u == nil {
		return ctx
	}
	return Allowance(rc).Context(context.WithValue(ctx, userKey{}, u))
}

// ContextOf is Context for work that has no request. q and c can be nil, which means no limits.
func (q *Quotas) ContextOf(ctx context.Context, c *Caller) context.Context {
	if q == nil || c == nil || c.Limits == (Limits{}) {
		return ctx
	}
	q.mu.Lock()
	u := &user{c.Name, c.Limits, q.accountLocked(c)}
	q.mu.Unlock()
	return u.allowance().Context(context.WithValue(ctx, userKey{}, u))
}

// Limited reports whether the sender of a request has any limits.
func Limited(rc *fasthttp.RequestCtx) bool { return userOf(rc) != nil }

// Allowance returns the limits of each query of a request's client. It outlives the request.
func Allowance(rc *fasthttp.RequestCtx) query.Allowance { return userOf(rc).allowance() }

func (u *user) allowance() (a query.Allowance) {
	if u == nil {
		return a
	}
	if u.limits.QuerySamples > 0 {
		a = query.Allowance{Samples: int64(u.limits.QuerySamples), Setting: QuerySamples + " of this user or token, or of its team", Meter: u.account}
	}
	if u.limits.Reads > 0 { // or a single query takes all processors
		a.Workers = max(1, runtime.GOMAXPROCS(0)/2/u.limits.Reads)
	}
	return a
}

// Streams counts a response that is sent after its handler has returned among the caller's reads,
// until end is called, once.
func Streams(rc *fasthttp.RequestCtx) (end func()) {
	u := userOf(rc)
	if u == nil {
		return func() {}
	}
	add := func(n int) {
		u.account.q.mu.Lock()
		defer u.account.q.mu.Unlock()
		u.account.reads += n
	}
	add(1)
	return func() { add(-1) }
}

// stored is the key of the user value that holds how many samples a request has stored.
type stored struct{}

// Stored is told by handlers how many samples they have stored for a request.
func Stored(rc *fasthttp.RequestCtx, samples int) { rc.SetUserValue(stored{}, samples+StoredBy(rc)) }

// StoredBy returns how many samples a request has stored.
func StoredBy(rc *fasthttp.RequestCtx) int {
	n, _ := rc.UserValue(stored{}).(int)
	return n
}
