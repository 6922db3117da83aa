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
	"github.com/strandline-db/strandline/shard/model/labelcount"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Scoped returns a reader that has only the series of r that are in the scope of each call's context. It
// adds the scope to each request as ordinary matchers, so r and other nodes need not support scopes. An
// Engine does this itself. A read whose context has no scope fails with scope.ErrMissing.
func Scoped(r model.Reader) model.Reader {
	if p, ok := r.(*PairReader); ok { // A scope applies to the stored series, before they are merged.
		return p.Over(Scoped(p.inner))
	}
	return scopedReader{r}
}

// scopedReader does not embed its reader, so that a new method of model.Reader cannot bypass the scope.
type scopedReader struct{ r model.Reader }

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

// SelectStreams implements model.Reader.
func (s scopedReader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	if err := scope.Check(ctx); err != nil { // Of also returns nil if the context has lost its scope.
		return nil, err
	}
	within := scope.Of(ctx)
	if within == nil {
		return s.r.SelectStreams(ctx, reqs, opts)
	}
	if within.HasFilter() { // The storage cannot apply the filter, so it must not stop at a Limit.
		opts = model.StreamOptions{Whole: true}
	}

	all, counts, err := restrict(ctx, reqs...)
	if err != nil {
		return nil, err
	}
	streams, err := s.r.SelectStreams(ctx, all, opts)
	if err != nil {
		return nil, err
	}

	if within.HasFilter() {
		for _, stream := range streams {
			stream.Map(func(list []model.Series) ([]model.Series, error) { return seriesInScope(list, within), nil })
		}
	}
	if len(all) == len(reqs) {
		return streams, nil
	}

	out := make([]*model.Stream, len(reqs))
	for k, n := range counts {
		out[k] = model.MergeStreams(streams[:n], reqs[k], opts.Together)
		streams = streams[n:]
		if err == nil && n > 1 && opts.Whole { // The storage has enforced MaxSeries only per selector.
			err = out[k].Each(ctx, reqs[k], func([]model.Series) {})
		}
	}
	if err != nil {
		model.CloseStreams(out)
		return nil, err
	}
	return out, nil
}

// seriesInScope returns the series of a list that are in a scope.
func seriesInScope(list []model.Series, within *scope.Scope) (kept []model.Series) {
	for _, series := range list {
		if within.Matches(series.Labels()) {
			kept = append(kept, series)
		}
	}
	return kept
}

// Scan implements model.Reader. It scans each selector of the scope in turn.
func (s scopedReader) Scan(ctx context.Context, req *model.SelectRequest, fn func(model.Series) error) error {
	reqs, _, err := restrict(ctx, req)
	if err != nil {
		return err
	}
	within := scope.Of(ctx)
	hasFilter := within.HasFilter()
	if len(reqs) == 1 && !hasFilter {
		return s.r.Scan(ctx, reqs[0], fn)
	}
	if s.r.Placement().Deduplicator != nil { // Without its replica label, a series does not show which selectors match it.
		return model.ScanStreams(ctx, s, req, fn)
	}

	for i, restricted := range reqs {
		err := s.r.Scan(ctx, restricted, func(series model.Series) error {
			ls := series.Labels()
			if matchesAny(reqs[:i], ls) { // The selectors can overlap.
				return nil
			}
			if hasFilter && !within.Matches(ls) {
				return nil
			}
			return fn(series)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// matchesAny reports whether one of the requests selects a series with the given labels.
func matchesAny(reqs []*model.SelectRequest, ls labels.Labels) bool {
	return slices.ContainsFunc(reqs, func(req *model.SelectRequest) bool { return labels.Selector(req.Matchers).Matches(ls) })
}

// Placement implements model.Reader. It hides that of the storage, because a Scatterer would ignore the scope.
func (scopedReader) Placement() model.Placement { return model.Placement{} }

// Changes implements model.Reader. It includes the changes outside the scope.
func (s scopedReader) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	return s.r.Changes(ctx, req)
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

// CountLabels implements model.Reader.
func (s scopedReader) CountLabels(ctx context.Context, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	restricted, _, err := restrict(ctx, reqs...)
	if err != nil {
		return nil, err
	}
	if scope.Of(ctx).HasFilter() { // The storage cannot apply the filter.
		return labelcount.Selected(ctx, s.SelectStreams, reqs, without)
	}
	return s.r.CountLabels(ctx, restricted, without)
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
