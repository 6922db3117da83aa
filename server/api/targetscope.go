package api

import (
	"cmp"
	"context"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// scraper returns the Scraper for a request, restricted to its scope.
func (a *API) scraper(ctx context.Context) Scraper {
	if s := scope.Of(ctx); s != nil {
		return scopedScraper{a.opts.Scraper, s}
	}
	return a.opts.Scraper
}

// scopedScraper filters the targets of the whole cluster on the node that received the request, so other
// nodes need not know the scope. The routes that return the configuration of a pool are not scope-aware.
type scopedScraper struct {
	Scraper
	scope *scope.Scope
}

// shows reports whether the series of a metric with the labels of a target is in the scope.
func (s scopedScraper) shows(target labels.Labels, metric string) bool {
	return s.scope.Matches(labels.NewBuilder(target).Set(commonmodel.MetricNameLabel, metric).Labels())
}

// Targets returns the active targets whose up series is in the scope. It omits dropped targets, discovered
// labels and the text of warnings, which can describe objects of other teams.
func (s scopedScraper) Targets(ctx context.Context, q TargetQuery) (*Targets, error) {
	q.Dropped = false
	all, err := s.Scraper.Targets(ctx, q)
	if err != nil {
		return nil, err
	}
	out := &Targets{DroppedCounts: map[string]int{}}
	for _, t := range all.Active {
		if s.shows(t.Labels, "up") {
			t.DiscoveredLabels = labels.EmptyLabels()
			out.Active = append(out.Active, t)
		}
	}
	if len(all.Warnings) > 0 {
		out.Warnings = []string{"The server reports a scraping problem, so targets may be missing. Users without a scope can see the details."}
	}
	return out, nil
}

// TargetMetadata applies the limit after the scope, so that other targets do not count toward it.
func (s scopedScraper) TargetMetadata(ctx context.Context, q TargetMetadataQuery) (out []TargetMetadata, _ error) {
	limit := q.Limit
	q.Limit = maxTargetMetadata + 1
	s.scope.Fixed().Range(func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel {
			q.Matchers = append(q.Matchers, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value))
		}
	})
	all, err := s.Scraper.TargetMetadata(ctx, q)
	if err != nil {
		return nil, err
	}
	if len(all) > maxTargetMetadata {
		return nil, errTooMuchMetadata()
	}
	for _, m := range all {
		if len(out) >= limit && (len(out) == 0 || !labels.Equal(m.Target, out[len(out)-1].Target)) {
			break
		}
		if s.shows(m.Target, "up") && s.shows(m.Target, cmp.Or(m.Metric, q.Metric)) {
			out = append(out, m)
		}
	}
	return out, nil
}

// visiblePools returns the names of all pools or, with a scope, of those that have a target in it.
func (a *API) visiblePools(ctx context.Context) (pools []string, _ error) {
	if scope.Of(ctx) == nil {
		return a.opts.Scraper.Pools(), nil
	}
	targets, err := a.scraper(ctx).Targets(ctx, TargetQuery{Active: true})
	if err != nil {
		return nil, err
	}
	for _, t := range targets.Active {
		pools = append(pools, t.ScrapePool)
	}
	slices.Sort(pools)
	return slices.Compact(pools), nil
}
