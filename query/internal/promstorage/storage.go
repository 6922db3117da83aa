package promstorage

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query/internal/allowance"
	"github.com/strandline-db/strandline/query/internal/computed"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Limits restrict what one querier may read. 0 means no limit.
type Limits struct {
	MaxSeries  int   // per Select
	MaxSamples int64 // decoded samples held in memory
}

// Storage is a reader with its limits. It must not be copied.
type Storage struct {
	Reader model.Reader
	Limits Limits

	pool budget.Pool[model.Columns]
}

// Access specifies how a query reads. The zero value reads only real samples, without a limit.
type Access struct {
	Allowance allowance.Allowance
	// Recorder is set during the evaluation of PromQL, which reads estimates of downsampled data and recognizes deltas.
	Recorder *downsampled.Recorder
}

// Queryable is the data of one evaluation: the stored series, and the results of the parts that other nodes have evaluated.
type Queryable struct {
	*Storage
	Access
	Computed computed.Set
	Notes    []partial.Note // the annotations of Computed
}

// Querier implements storage.Queryable.
func (q *Queryable) Querier(mint, maxt int64) (storage.Querier, error) {
	return q.NewQuerier(mint, maxt), nil
}

// NewQuerier returns a querier for a time range in milliseconds, inclusive.
func (q *Queryable) NewQuerier(mint, maxt int64) *Querier {
	return &Querier{source: q, mint: mint, maxt: maxt}
}

// Columns returns a reader of the same data, for the columnar engine.
func (q *Queryable) Columns() model.Reader {
	r := q.Allowance.Wrap(q.Reader)
	if len(q.Computed) == 0 {
		return r
	}
	return q.Computed.Wrap(r)
}

// Each calls fn for the stored series that match, in the order of their labels, and stops at the first error. It holds only
// one piece of a large selection at a time.
func (q *Queryable) Each(ctx context.Context, mint, maxt int64, ms []*labels.Matcher, fn func(storage.Series) error) error {
	req := &model.SelectRequest{MinT: mint, MaxT: maxt, Matchers: ms, MaxSeries: q.Limits.MaxSeries}
	streams, err := q.Allowance.Wrap(q.Reader).SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	querier := q.NewQuerier(mint, maxt)
	defer querier.Close()
	sel := &selection{q: querier, ctx: ctx, req: req}
	return streams[0].EachPiece(ctx, req, func(list []model.Series) error {
		for set := (&seriesSet{selection: sel, list: list}); set.Next(); {
			if err := fn(set.At()); err != nil {
				return err
			}
		}
		return nil
	})
}
