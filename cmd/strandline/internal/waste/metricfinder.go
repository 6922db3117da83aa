package waste

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// metricFinder finds the metrics that references read, and resolves each selector only once.
type metricFinder struct {
	s       *Service
	names   []string          // sorted
	matches map[string][]bool // by selector and index in names
	skipped bool              // some selectors were not resolved
}

func (s *Service) newMetricFinder(names []string) *metricFinder {
	return &metricFinder{s: s, names: names, matches: map[string][]bool{}}
}

// find returns the indexes in names of the metrics that the keys select.
func (f *metricFinder) find(ctx context.Context, keys []query.UsageKey) (map[int]bool, error) {
	metrics := map[int]bool{}
	for _, key := range keys {
		if key.Selector == "" {
			if i, ok := slices.BinarySearch(f.names, key.Metric); ok {
				metrics[i] = true
			}
			continue
		}
		matches, err := f.resolve(ctx, key.Selector)
		if err != nil {
			return nil, err
		}
		for i, matched := range matches {
			if matched {
				metrics[i] = true
			}
		}
	}
	return metrics, nil
}

func (f *metricFinder) resolve(ctx context.Context, selector string) ([]bool, error) {
	if matches, ok := f.matches[selector]; ok {
		return matches, nil
	}
	if len(f.matches) == maxUsageSelectors {
		f.skipped = true
		return nil, nil
	}
	if err := budget.Of(ctx).Reserve(int64(len(f.names))); err != nil {
		return nil, err
	}
	matches := make([]bool, len(f.names))
	f.matches[selector] = matches
	return matches, f.s.eachMatch(ctx, f.names, selector, func(i int) { matches[i] = true })
}

// eachReference calls fn for each dashboard and rule that reads any of the metrics, with their indexes in names, and
// for each dashboard that offers all metrics.
func (s *Service) eachReference(ctx context.Context, names []string, fn func(*Reference, map[int]bool)) (warnings []string, _ error) {
	references, warnings := s.References(ctx)
	finder := s.newMetricFinder(names)
	for i := range references {
		r := &references[i]
		metrics, err := finder.find(ctx, r.Reads)
		if err != nil {
			return nil, err
		}
		if len(metrics) > 0 || r.AnyMetric {
			fn(r, metrics)
		}
	}
	if finder.skipped {
		warnings = append(warnings, fmt.Sprintf("dashboards and rules have more than %d different selectors without a metric name; the others were not checked", maxUsageSelectors))
	}
	return warnings, context.Cause(ctx)
}
