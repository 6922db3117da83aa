package query

import (
	"context"
	"math"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Scoped returns a reader that has only the series of r that are in the scope of each call's context. It
// adds the scope to each request as ordinary matchers, so r and other nodes need not support scopes. An
// Engine does this itself. A read whose context has no scope fails with scope.ErrMissing.
func Scoped(r model.Reader) model.Reader {
	if p, ok := r.(*PairReader); ok { // A scope applies to the stored series, before they are merged.
		return p.over(Scoped(p.Reader))
	}
	return scopedReader{r}
}

// scopedReader does not embed its reader, so that a new method of model.Reader cannot bypass the scope.
type scopedReader struct{ r model.Reader }

var (
	_ model.ShardedReader = scopedReader{}
	_ model.StreamReader  = scopedReader{}
	_ model.ChangesReader = scopedReader{}
)

// restrict returns the requests that replace reqs, and the number of them for each of reqs.
func restrict(ctx context.Context, reqs ...*model.SelectRequest) (all []*model.SelectRequest, counts []int, _ error) {
	if err := scope.Check(ctx); err != nil {
		return nil, nil, err
	}
	s := scope.Of(ctx)
	if s == nil {
		return reqs, slices.Repeat([]int{1}, len(reqs)), nil
	}
	for _, req := range reqs {
		selectors, err := s.Restrict(req.Matchers)
		if err != nil {
			return nil, nil, err
		}
		for _, ms := range selectors {
			x := *req
			x.Matchers, x.Narrowed = ms, slices.Clip(req.Narrowed)
			for _, m := range ms[len(req.Matchers):] {
				if !req.Names(m.Name) {
					x.Narrowed = append(x.Narrowed, m.Name)
				}
			}
			all = append(all, &x)
		}
		counts = append(counts, len(selectors))
	}
	return all, counts, nil
}

// SelectAll implements model.Reader.
func (s scopedReader) SelectAll(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	all, counts, err := restrict(ctx, reqs...)
	if err != nil {
		return nil, err
	}
	sels, err := s.r.SelectAll(ctx, all)
	if err != nil {
		return nil, err
	}

	if within := scope.Of(ctx); within.HasFilter() {
		for _, sel := range sels {
			keepMatching(sel, within)
		}
	}
	if len(all) == len(reqs) {
		return sels, nil
	}

	out, rest := make([]*model.Selection, len(reqs)), sels
	for k, n := range counts {
		out[k], rest = model.MergeSelections(rest[:n]), rest[n:]
		if err := reqs[k].Allows(len(out[k].Series)); err != nil {
			model.CloseAll(sels)
			return nil, err
		}
	}
	return out, nil
}

// keepMatching removes the series outside a scope from a selection.
func keepMatching(sel *model.Selection, within *scope.Scope) {
	var kept []model.Series
	for _, series := range sel.Series {
		if within.Matches(series.Labels()) {
			kept = append(kept, series)
		}
	}
	sel.Series = kept
}

// SelectStreams implements model.StreamReader.
func (s scopedReader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, together string) ([]*model.Stream, error) {
	if scope.Of(ctx).HasFilter() {
		return model.Streams(s.SelectAll(ctx, reqs))
	}

	all, counts, err := restrict(ctx, reqs...)
	if err != nil {
		return nil, err
	}

	streams, err := model.SelectStreams(ctx, s.r, all, together)
	if err != nil || len(all) == len(reqs) {
		return streams, err
	}
	out := make([]*model.Stream, len(reqs))
	for k, n := range counts {
		out[k], streams = model.MergeStreams(streams[:n], reqs[k], together), streams[n:]
	}
	return out, nil
}

// SelectSharded implements model.ShardedReader.
func (s scopedReader) SelectSharded(ctx context.Context, reqs []*model.SelectRequest) ([]*model.ShardedSelection, error) {
	if scope.Check(ctx) == nil && scope.Of(ctx) == nil {
		return model.SelectSharded(ctx, s.r, reqs)
	}
	return model.SelectSharded(ctx, struct{ model.Reader }{s}, reqs) // uses SelectAll
}

// Changes implements model.ChangesReader. It includes the changes outside the scope.
func (s scopedReader) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	return model.ChangesOf(ctx, s.r, req)
}

// LabelNames implements model.Reader.
func (s scopedReader) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	return listScoped(ctx, req, s.r.LabelNames, strings.Compare)
}

// LabelValues implements model.Reader.
func (s scopedReader) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	return listScoped(ctx, req, func(ctx context.Context, req *model.SelectRequest) ([]string, error) {
		return s.r.LabelValues(ctx, name, req)
	}, strings.Compare)
}

// Exemplars implements model.Reader.
func (s scopedReader) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	return listScoped(ctx, req, s.r.Exemplars, func(a, b model.SeriesExemplars) int { return labels.Compare(a.Labels, b.Labels) })
}

// listScoped returns the sorted, distinct items that list returns for a request within the scope.
func listScoped[T any](ctx context.Context, req *model.SelectRequest, list func(context.Context, *model.SelectRequest) ([]T, error), compare func(a, b T) int) ([]T, error) {
	reqs, _, err := restrict(ctx, req)
	if err != nil {
		return nil, err
	}
	if len(reqs) == 1 {
		return list(ctx, reqs[0])
	}
	var all []T
	for _, req := range reqs {
		part, err := list(ctx, req)
		if err != nil {
			return nil, err
		}
		all = append(all, part...)
	}
	slices.SortFunc(all, compare)
	return slices.CompactFunc(all, func(a, b T) bool { return compare(a, b) == 0 }), nil
}

// Metadata implements model.Reader. Metadata has no labels, so a scope includes the metadata of each
// metric family that has a series in it. The storage omits that of other teams and tenants.
func (s scopedReader) Metadata(ctx context.Context, metric string) ([]model.Metadata, error) {
	if err := scope.Check(ctx); err != nil {
		return nil, err
	}
	list, err := s.r.Metadata(ctx, metric)
	if err != nil || len(list) == 0 || scope.Of(ctx) == nil {
		return list, err
	}
	ctx, read := budget.Part(ctx)
	defer read.Close()
	names, err := s.LabelValues(ctx, commonmodel.MetricNameLabel, &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(list), func(m model.Metadata) bool {
		suffixes := temporality.FamilySuffixes(m.Type)
		if temporality.IsDeltaKey(m.Metric) { // a sum or a histogram
			suffixes = temporality.FamilySuffixes("histogram")
		}
		return !slices.ContainsFunc(suffixes, func(suffix string) bool {
			_, found := slices.BinarySearch(names, temporality.Metric(m.Metric)+suffix)
			return found
		})
	}), nil
}
