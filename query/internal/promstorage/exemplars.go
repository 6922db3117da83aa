package promstorage

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/shard/model"
)

// ExemplarQuerier returns a querier that reads with ctx.
func (s *Storage) ExemplarQuerier(ctx context.Context) storage.ExemplarQuerier {
	return &exemplarQuerier{ctx: ctx, r: s.Reader}
}

// exemplarQuerier stores a context, because Select has no parameter for one.
type exemplarQuerier struct {
	ctx context.Context
	r   model.Reader
}

// Select implements storage.ExemplarQuerier. It returns each series that matches one of the sets once, sorted by labels.
func (q *exemplarQuerier) Select(start, end int64, sets ...[]*labels.Matcher) ([]exemplar.QueryResult, error) {
	out := []exemplar.QueryResult{}
	for _, ms := range sets {
		list, err := q.r.Exemplars(q.ctx, &model.SelectRequest{MinT: start, MaxT: end, Matchers: ms})
		if err != nil {
			return nil, err
		}
		for _, s := range list {
			res := exemplar.QueryResult{SeriesLabels: s.Labels, Exemplars: make([]exemplar.Exemplar, len(s.Exemplars))}
			for i, e := range s.Exemplars {
				res.Exemplars[i] = exemplar.Exemplar{Labels: model.KeyLabels(e.Labels), Value: e.Value, Ts: e.T, HasTs: true}
			}
			out = append(out, res)
		}
	}
	slices.SortStableFunc(out, func(a, b exemplar.QueryResult) int { return labels.Compare(a.SeriesLabels, b.SeriesLabels) })
	return slices.CompactFunc(out, func(a, b exemplar.QueryResult) bool {
		return labels.Equal(a.SeriesLabels, b.SeriesLabels)
	}), nil
}
