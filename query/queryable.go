package query

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/promstorage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Queryable reads a model.Reader through Prometheus' storage interfaces. It is safe for concurrent use.
//
// A querier runs all pending selections together, so a selector that appears twice in a query returns the same samples. Its
// series and iterators must not be used after it is closed, and each iterator must be used by one goroutine at a time.
type Queryable struct {
	storage         *promstorage.Storage
	isScopeOptional bool // it belongs to an engine without Options.RequireScope
}

var (
	_ storage.Queryable         = (*Queryable)(nil)
	_ storage.ExemplarQueryable = (*Queryable)(nil)
)

// NewQueryable returns a Queryable over r, without limits.
func NewQueryable(r model.Reader) *Queryable {
	return &Queryable{storage: &promstorage.Storage{Reader: r}}
}

// Querier implements storage.Queryable; the times are in milliseconds, inclusive.
func (q *Queryable) Querier(mint, maxt int64) (storage.Querier, error) {
	source := &promstorage.Queryable{Storage: q.storage}
	return contextQuerier{source.NewQuerier(mint, maxt), q}, nil
}

// Each calls fn for the series that match, in the order of their labels, and stops at the first error. Unlike
// a querier, it holds only one piece of a large selection at a time. The times are as for Querier. A series
// and its iterators are valid until Each returns.
func (q *Queryable) Each(ctx context.Context, mint, maxt int64, ms []*labels.Matcher, fn func(storage.Series) error) error {
	source := &promstorage.Queryable{Storage: q.storage, Access: promstorage.Access{Allowance: allowanceOf(ctx)}}
	return source.Each(q.readContext(ctx), mint, maxt, ms, fn)
}

// ExemplarQuerier implements storage.ExemplarQueryable.
func (q *Queryable) ExemplarQuerier(ctx context.Context) (storage.ExemplarQuerier, error) {
	return q.storage.ExemplarQuerier(q.readContext(ctx)), nil
}

// readContext returns the context for the reader, which checks its scope.
func (q *Queryable) readContext(ctx context.Context) context.Context {
	if q.isScopeOptional {
		return scope.Unrestricted(ctx) // See Engine.withScope.
	}
	return ctx
}

// contextQuerier takes its access from the context of each call, because storage.Querier has no parameter for it.
type contextQuerier struct {
	*promstorage.Querier
	source *Queryable
}

// Select implements storage.Querier.
func (q contextQuerier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	return q.SelectWith(q.source.readContext(ctx), promstorage.Access{Allowance: allowanceOf(ctx), Recorder: downsampled.RecorderOf(ctx)}, hints, ms)
}

// LabelValues implements storage.Querier.
func (q contextQuerier) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, ms ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return q.Querier.LabelValues(q.source.readContext(ctx), name, hints, ms...)
}

// LabelNames implements storage.Querier.
func (q contextQuerier) LabelNames(ctx context.Context, hints *storage.LabelHints, ms ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return q.Querier.LabelNames(q.source.readContext(ctx), hints, ms...)
}
