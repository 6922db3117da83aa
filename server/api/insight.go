package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// What is told here is known of this node alone; in a cluster the answers name it.

type activeQuery struct {
	ID      string       `json:"id"`
	Query   string       `json:"query"`
	Kind    query.Source `json:"kind"`
	Client  string       `json:"client"`
	Since   time.Time    `json:"since"`
	Seconds float64      `json:"seconds"`
	State   string       `json:"state"` // running, waiting or sending
	Start   string       `json:"start"` // of what is asked for
	End     string       `json:"end"`
	Step    float64      `json:"step"` // seconds; 0: one instant
}

type activeQueryList struct {
	Node    string        `json:"node,omitempty"`
	Queries []activeQuery `json:"queries"`
}

// activeQueries shows a client with a scope only the queries that have the same scope.
func (a *API) activeQueries(ctx context.Context, _ *form) (*answer, error) {
	list, now := []activeQuery{}, a.opts.Clock.Now()
	queries, requests := a.q.Active(), a.activeRequests()
	if s := scope.Of(ctx); s != nil {
		queries, requests = slices.DeleteFunc(queries, func(q query.ActiveQuery) bool { return q.Scope != s.String() }), nil
	}
	for _, q := range queries {
		x := activeQuery{ID: fmt.Sprintf("%016x", q.ID), Query: q.Expr, Kind: q.Source, Client: q.Client, Since: q.Since.UTC(), Seconds: now.Sub(q.Since).Seconds(),
			State: "waiting", Start: rfc3339(q.Start), End: rfc3339(q.End), Step: q.Step.Seconds()}
		if q.Running {
			x.State = "running"
		}
		list = append(list, x)
	}
	for _, r := range requests {
		x := activeQuery{ID: fmt.Sprintf("%016x", r.ID), Query: r.What, Kind: sourceRequest, Client: r.Client, Since: r.Since.UTC(),
			Seconds: now.Sub(r.Since).Seconds(), State: string(r.State), Start: rfc3339(r.Since), End: rfc3339(r.Since)}
		if r.State == budget.Queued {
			x.State = "waiting"
		}
		list = append(list, x)
	}
	slices.SortStableFunc(list, func(x, y activeQuery) int { return x.Since.Compare(y.Since) })
	return reflected(activeQueryList{a.opts.Node.NodeName(), list}), nil
}

// sourceRequest is the kind of the reads that do not evaluate PromQL.
const sourceRequest query.Source = "request"

// activeRequests returns the reads that the query engine does not list. They are described by their
// path, and no expression starts with a slash.
func (a *API) activeRequests() []budget.ReadStatus {
	return slices.DeleteFunc(a.opts.Budget.Status().Reads, func(r budget.ReadStatus) bool {
		return r.Class != budget.Client || r.State == budget.Holding || !strings.HasPrefix(r.What, "/")
	})
}

// rfc3339 writes times of any year, of which time.Time refuses some as JSON.
func rfc3339(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func (a *API) killQuery(_ context.Context, f *form) (*answer, error) {
	id, err := strconv.ParseUint(f.Get("id"), 16, 64)
	if err != nil {
		return nil, badParam(fmt.Errorf("%q is not a query ID; see status/active_queries", f.Get("id")), "id")
	}
	isRequest := slices.ContainsFunc(a.activeRequests(), func(r budget.ReadStatus) bool { return r.ID == id })
	if a.q.Kill(id) || isRequest && a.opts.Budget.Cancel(id, &query.Error{Kind: query.Canceled, Err: query.ErrKilled}) {
		return reflected(struct{}{}), nil
	}
	if slices.ContainsFunc(a.q.Active(), func(q query.ActiveQuery) bool { return q.ID == id }) {
		return nil, &query.Error{Kind: query.Conflict, Err: errors.New("this is a fragment of a distributed query: cancel the query on the node that received it")}
	}
	return nil, &query.Error{Kind: query.NotFound, Err: fmt.Errorf("query %s is not running or queued on this node; it may have finished already", f.Get("id"))}
}

type topQuery struct {
	Query   string       `json:"query"`
	Kind    query.Source `json:"kind"`
	Count   int64        `json:"count"`
	Seconds float64      `json:"seconds"`
	Series  int64        `json:"series"`
	Samples int64        `json:"samples"`
}

type topQueryList struct {
	Node    string     `json:"node,omitempty"`
	Since   time.Time  `json:"since"`
	Queries []topQuery `json:"queries"`
}

func (a *API) topQueries(ctx context.Context, f *form) (*answer, error) {
	by := query.TopOrder(cmp.Or(f.Get("by"), string(query.TopByTime)))
	if !slices.Contains(query.TopOrders(), by) {
		return nil, badParam(fmt.Errorf("%q is not one of %v", by, query.TopOrders()), "by")
	}
	limit, err := f.Limit()
	if err != nil {
		return nil, err
	}
	found, since := a.q.Top(scope.Of(ctx), by, cmp.Or(limit, 10))
	list := make([]topQuery, len(found))
	for i, q := range found {
		list[i] = topQuery{q.Expr, q.Source, q.Count, q.Took.Seconds(), q.Series, q.Samples}
	}
	return reflected(topQueryList{a.opts.Node.NodeName(), since.UTC(), list}), nil
}
