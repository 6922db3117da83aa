package promstorage

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/footprint"
)

// Preselected returns a Queryable for a subexpression, whose series the columnar engine has already selected.
func (q *Queryable) Preselected(selected []exec.Selected) storage.Queryable {
	return storage.QueryableFunc(func(mint, maxt int64) (storage.Querier, error) {
		return &preselectedQuerier{q.NewQuerier(mint, maxt), selected}, nil
	})
}

type preselectedQuerier struct {
	*Querier
	selected []exec.Selected
}

// Select implements storage.Querier. Each matcher pointer belongs to exactly one selector.
func (q *preselectedQuerier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	i := slices.IndexFunc(q.selected, func(s exec.Selected) bool { return s.Selector.LabelMatchers[0] == ms[0] })
	s := q.selected[i]
	return &seriesSet{list: s.Series, selection: &selection{q: q.Querier, ctx: ctx, req: s.Request},
		use: useOf(q.source.Recorder, hints), cost: footprint.SelectorOf(ctx, ms)}
}
