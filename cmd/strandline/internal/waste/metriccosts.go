package waste

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/api"
)

// Cost is what a metric costs in the whole cluster.
type Cost struct {
	Series        int   `json:"series"` // active series
	SamplesPerDay int64 `json:"estimatedSamplesPerDay"`
	Bytes         int64 `json:"estimatedBytes"` // in the blocks of one replica
}

// unusedAfter is the default time without reads after which a metric is unused.
const unusedAfter = 30 * 24 * time.Hour

type metricCost struct {
	metricUsage
	Cost
	UsedByDashboards int `json:"usedByDashboards"`
	UsedByRules      int `json:"usedByRules"` // including alert subscriptions
	// Use is "used" or "unused". Instead of "unused", it is "unknown" if information is missing, and "selectable" if
	// a dashboard variable offers all metrics.
	Use string `json:"use"`
}

type metricCostList struct {
	Since        time.Time `json:"since"` // an unused metric has not been read since
	MissingNodes []string  `json:"missingNodes"`
	Total        Cost      `json:"total"`      // of all metrics
	Unused       Cost      `json:"unused"`     // of all unused metrics
	Selectable   Cost      `json:"selectable"` // of all selectable metrics
	// SelectableIn are the dashboards with a variable that offers all metrics.
	SelectableIn []Reference  `json:"selectableIn"`
	Metrics      []metricCost `json:"metrics"`
}

func (c *Cost) add(d Cost) {
	c.Series += d.Series
	c.SamplesPerDay += d.SamplesPerDay
	c.Bytes += d.Bytes
}

// metricCosts ranks the metrics by cost.
func (s *Service) metricCosts(ctx context.Context, params api.Params) (any, error) {
	cost := map[string]func(Cost) int64{
		"series":  func(c Cost) int64 { return int64(c.Series) },
		"samples": func(c Cost) int64 { return c.SamplesPerDay },
		"bytes":   func(c Cost) int64 { return c.Bytes },
	}[cmp.Or(params.Get("cost"), "series")]
	if cost == nil {
		return nil, api.BadParam("cost", errors.New("expected series, samples or bytes"))
	}
	limit, limitErr := params.Limit()
	onlyUnused, unusedErr := params.Bool("unused")
	withSelectable, selectableErr := params.Bool("selectable")
	since, sinceErr := params.Time("since", s.o.Clock.Now().Add(-unusedAfter))
	if err := cmp.Or(limitErr, unusedErr, selectableErr, sinceErr); err != nil {
		return nil, err
	}
	names, err := s.metricNames(ctx, nil)
	if err != nil {
		return nil, err
	}
	list, warnings, err := s.costsOf(ctx, names, since, func(*Reference) {})
	if err != nil {
		return nil, err
	}
	words := strings.Fields(strings.ToLower(params.Get("filter")))
	slices.Sort(words)
	words = slices.Compact(words)
	list.Metrics = slices.DeleteFunc(list.Metrics, func(m metricCost) bool {
		name := strings.ToLower(m.Metric)
		unused := m.Use == "unused" || withSelectable && m.Use == "selectable"
		return onlyUnused && !unused || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(name, w) })
	})
	sort.SliceStable(list.Metrics, func(i, j int) bool { return cost(list.Metrics[i].Cost) > cost(list.Metrics[j].Cost) })
	if limit > 0 && len(list.Metrics) > limit {
		list.Metrics = list.Metrics[:limit]
		warnings = slices.Insert(warnings, 0, api.TruncatedWarning)
	}
	return api.Result{Data: list, Warnings: warnings}, nil
}

// costsOf returns the cost and the use of the metrics, in the order of names, which must be sorted. Reads before
// since do not count as use. It calls found for each reference to any of the metrics.
func (s *Service) costsOf(ctx context.Context, names []string, since time.Time, found func(*Reference)) (*metricCostList, []string, error) {
	usage, warnings, err := s.sumUsage(ctx, names)
	if err != nil {
		return nil, nil, err
	}
	list := &metricCostList{Since: laterUTC(since, usage.Since), MissingNodes: usage.MissingNodes, SelectableIn: []Reference{},
		Metrics: make([]metricCost, len(names))}
	more, err := s.eachReference(ctx, names, func(r *Reference, metrics map[int]bool) {
		found(r)
		if r.AnyMetric {
			list.SelectableIn = append(list.SelectableIn, *r)
		}
		for i := range metrics {
			if r.Kind == "dashboard" {
				list.Metrics[i].UsedByDashboards++
			} else {
				list.Metrics[i].UsedByRules++
			}
		}
	})
	if err != nil {
		return nil, nil, err
	}
	warnings = append(warnings, more...)
	incomplete := len(warnings)+len(s.o.Node.Warnings(ctx)) > 0
	costs, costWarnings := s.Costs(ctx)
	for i, u := range usage.Metrics {
		m := &list.Metrics[i]
		m.metricUsage = u
		m.Cost = costs[u.Metric]
		list.Total.add(m.Cost)
		switch {
		case m.UsedByDashboards+m.UsedByRules > 0 || !u.last.IsZero() && !u.last.Before(since):
			m.Use = "used"
		case incomplete:
			m.Use = "unknown"
		case len(list.SelectableIn) > 0:
			m.Use = "selectable"
			list.Selectable.add(m.Cost)
		default:
			m.Use = "unused"
			list.Unused.add(m.Cost)
		}
	}
	return list, append(warnings, costWarnings...), nil
}
