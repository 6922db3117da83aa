package wiring

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promstorage "github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Query returns the function with which rules are evaluated on an engine, on behalf of a client.
func (s *RuleSettings) Query(engine *query.Engine, client string) rules.QueryFunc {
	run := rules.EngineQuery(engine, client)
	if s.Prioritize == nil {
		return run
	}

	return func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
		// The rules of teams have a budget without priority, and must not exhaust the reserve for those of the operator.
		if read := budget.Of(ctx); read == nil || read.HasPriority() {
			ctx = s.Prioritize(ctx)
		}
		return run(ctx, expr, t)
	}
}

// queryable returns the storage from which the state of alerts is restored.
func (s *RuleSettings) queryable(engine *query.Engine) promstorage.Queryable {
	stored := engine.Queryable()
	if s.Prioritize == nil {
		return stored
	}

	return promstorage.QueryableFunc(func(minT, maxT int64) (promstorage.Querier, error) {
		querier, err := stored.Querier(minT, maxT)
		return prioritizedQuerier{querier, s.Prioritize}, err
	})
}

type prioritizedQuerier struct {
	promstorage.Querier
	prioritize func(context.Context) context.Context
}

// Select implements storage.Querier.
func (q prioritizedQuerier) Select(ctx context.Context, sorted bool, hints *promstorage.SelectHints, ms ...*labels.Matcher) promstorage.SeriesSet {
	return q.Querier.Select(q.prioritize(ctx), sorted, hints, ms...)
}
