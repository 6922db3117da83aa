package waste

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxUsageSelectors limits the selectors without a metric name that a request resolves, both of the recorded
	// queries and of dashboards and rules.
	maxUsageSelectors = 500
	// maxSelectorTime limits the time for those of the recorded queries, each of which can search every block.
	maxSelectorTime = 5 * time.Second
	// metricRowBytes is the memory that a request needs per metric, without its name.
	metricRowBytes = 768
	// usageEntryBytes is the memory that a request needs per query.UsageEntry, without its key.
	usageEntryBytes = 192
)

// reads reports how often and when something was read.
type reads struct {
	Queries     int64      `json:"queries"`
	LastQueried *time.Time `json:"lastQueried"` // null: never
	Rules       int64      `json:"rules"`
	LastByRules *time.Time `json:"lastByRules"`
}

func readsOf(u query.Usage) reads {
	at := func(t time.Time) *time.Time {
		if t.IsZero() {
			return nil
		}
		return new(t.UTC())
	}
	return reads{u.Queries, at(u.LastQueried), u.Rules, at(u.LastByRules)}
}

type metricUsage struct {
	Metric string `json:"metric"`
	reads
	// MatchedBy is the most recently used selector without a metric name that matches the metric.
	MatchedBy   string    `json:"matchedBy,omitempty"`
	LastMatched time.Time `json:"lastMatched,omitzero"`

	last time.Time // of any read
}

type metricUsageList struct {
	Node         string        `json:"node,omitempty"` // that responded
	Since        time.Time     `json:"since"`          // every later read is included, unless nodes are missing
	MissingNodes []string      `json:"missingNodes"`
	Unnamed      reads         `json:"unnamed"`
	Metrics      []metricUsage `json:"metrics"`
}

// metricUsage lists the stored metrics, least recently read first.
func (s *Service) metricUsage(ctx context.Context, params api.Params) (any, error) {
	limit, err := params.Limit()
	if err != nil {
		return nil, err
	}
	names, err := s.metricNames(ctx, nil)
	if err != nil {
		return nil, err
	}
	list, warnings, err := s.sumUsage(ctx, names)
	if err != nil {
		return nil, err
	}
	sort.SliceStable(list.Metrics, func(i, j int) bool { return list.Metrics[i].last.Before(list.Metrics[j].last) })
	if limit > 0 && len(list.Metrics) > limit {
		list.Metrics = list.Metrics[:limit]
		warnings = slices.Insert(warnings, 0, api.TruncatedWarning)
	}
	return api.Result{Data: list, Warnings: warnings}, nil
}

// metricNames returns the sorted names of the stored metrics that have a matching series.
func (s *Service) metricNames(ctx context.Context, ms []*labels.Matcher) ([]string, error) {
	return s.o.QueryReader.LabelValues(ctx, commonmodel.MetricNameLabel, &model.SelectRequest{MinT: api.MinTime().UnixMilli(), MaxT: api.MaxTime().UnixMilli(), Matchers: ms})
}

// sumUsage returns the usage of the metrics on all nodes, in the order of names, which must be sorted. It
// returns a warning for each node that is missing.
func (s *Service) sumUsage(ctx context.Context, names []string) (list *metricUsageList, warnings []string, _ error) {
	if err := budget.Of(ctx).Reserve(int64(len(names)) * metricRowBytes); err != nil {
		return nil, nil, err
	}
	list = &metricUsageList{Node: s.o.Node.NodeName(), MissingNodes: []string{}, Metrics: make([]metricUsage, len(names))}
	nodes, missing := s.Usage(ctx)
	for _, node := range slices.Sorted(maps.Keys(missing)) {
		list.MissingNodes = append(list.MissingNodes, node)
		warnings = append(warnings, fmt.Sprintf("the usage omits the queries and rules of node %s, so a metric without reads may be in use: %v", node, missing[node]))
	}
	byMetric, bySelector, unnamed := make([]query.Usage, len(names)), map[string]query.Usage{}, query.Usage{}
	for _, node := range nodes {
		if err := budget.Of(ctx).Reserve(int64(len(node.Entries)) * usageEntryBytes); err != nil {
			return nil, nil, err
		}
		list.Since = laterUTC(list.Since, node.Since)
		unnamed = unnamed.Plus(node.Unnamed)
		for _, e := range node.Entries {
			if e.Selector != "" {
				bySelector[e.Selector] = bySelector[e.Selector].Plus(e.Usage)
			} else if i, ok := slices.BinarySearch(names, e.Metric); ok {
				byMetric[i] = byMetric[i].Plus(e.Usage)
			}
		}
	}
	list.Unnamed = readsOf(unnamed)
	for i, u := range byMetric {
		list.Metrics[i] = metricUsage{Metric: names[i], reads: readsOf(u), last: u.Last()}
	}
	newestFirst := slices.SortedFunc(maps.Keys(bySelector), func(x, y string) int {
		return cmp.Or(bySelector[y].Last().Compare(bySelector[x].Last()), strings.Compare(x, y))
	})
	start := s.o.Clock.Now()
	for n, selector := range newestFirst {
		last := bySelector[selector].Last().UTC()
		if n == maxUsageSelectors || n > 0 && s.o.Clock.Now().Sub(start) > maxSelectorTime {
			list.Since = laterUTC(list.Since, last)
			break
		}
		err := s.eachMatch(ctx, names, selector, func(i int) {
			if m := &list.Metrics[i]; m.MatchedBy == "" {
				m.MatchedBy = fmt.Sprintf("%.200s", selector)
				m.LastMatched = last
				m.last = laterUTC(m.last, last)
			}
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return list, warnings, nil
}

func laterUTC(a, b time.Time) time.Time {
	if b.After(a) {
		a = b
	}
	return a.UTC()
}

// eachMatch calls fn with the index in names of each metric that the Selector of a query.UsageKey matches.
func (s *Service) eachMatch(ctx context.Context, names []string, selector string, fn func(int)) error {
	ctx, read := budget.Part(ctx)
	defer read.Close()
	if _, err := read.ReserveParse(query.ParsedBytes(selector)); err != nil || ctx.Err() != nil {
		return cmp.Or(err, context.Cause(ctx))
	}
	ms, err := s.o.Query.Parser().ParseMetricSelector(selector)
	if err != nil { // Remote read accepts matchers that PromQL cannot express. They may match any metric.
		ms = nil
	}
	if len(ms) == 0 || ms[0].Name == commonmodel.MetricNameLabel {
		for i, name := range names {
			if !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !m.Matches(name) }) {
				fn(i)
			}
		}
		return nil
	}
	matches, err := s.metricNames(ctx, ms)
	for _, name := range matches {
		if i, ok := slices.BinarySearch(names, name); ok {
			fn(i)
		}
	}
	return err
}
