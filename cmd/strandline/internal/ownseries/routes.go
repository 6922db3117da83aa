package ownseries

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	// recentPeriod is how far back a request looks for the labels of other senders.
	recentPeriod = 24 * time.Hour
	// maxExcludedLabels limits the length of the queries to which the matchers are added.
	maxExcludedLabels = 50
)

// matcher is a label matcher in a response.
type matcher struct {
	Name  string `json:"name"`
	Type  string `json:"type"`
	Value string `json:"value"`
}

// Routes returns the route for the web UI. See [server.Feature].
func (s *Set) Routes() []api.Route {
	return api.Declare(api.SectionStatus, "", []api.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/own_series",
			Summary: "Get the label matchers that select only this installation's own metrics",
			Role:    auth.Read, Scoped: true,
			Strict:   true,
			Response: []matcher{},
			Data:     s.serveMatchers, ReadsData: true,
		},
	})
}

// serveMatchers returns no matchers if the own series are unknown, as on the standby of a primary with version 0.7.0.
func (s *Set) serveMatchers(ctx context.Context, _ api.Params) (any, error) {
	list := []matcher{}
	known := s.current.Load()
	if s.o.Interval == 0 || !known.Searched {
		return list, nil
	}

	matchers, err := s.targetMatchers(ctx, slices.Concat(known.Earlier, known.Targets))
	if err != nil {
		return nil, err
	}
	excluded, err := s.foreignLabels(ctx, known, matchers)
	if err != nil {
		return nil, err
	}

	for _, name := range excluded {
		matchers = append(matchers, equal(name, ""))
	}
	for _, m := range matchers {
		list = append(list, matcher{Name: m.Name, Type: m.Type.String(), Value: m.Value})
	}
	return list, nil
}

// targetMatchers returns the matchers for the series of some targets.
func (s *Set) targetMatchers(ctx context.Context, targets []target) ([]*labels.Matcher, error) {
	var instances, nodes []string
	for _, t := range targets {
		instances = append(instances, t.Instance)
		nodes = append(nodes, t.Node)
	}

	instance, err := s.anyOf(ctx, commonmodel.InstanceLabel, instances)
	if err != nil {
		return nil, err
	}
	node, err := s.anyOf(ctx, nodeLabel, nodes)
	if err != nil {
		return nil, err
	}
	return []*labels.Matcher{equal(commonmodel.JobLabel, job), instance, node}, nil
}

// anyOf returns a matcher for some values of a label. It reveals only the values that the scope of ctx can read.
func (s *Set) anyOf(ctx context.Context, name string, values []string) (*labels.Matcher, error) {
	if scope.Of(ctx) != nil {
		visible, err := s.o.Reader.LabelValues(ctx, name, s.recent(equal(commonmodel.JobLabel, job)))
		if err != nil {
			return nil, err
		}
		values = slices.DeleteFunc(values, func(v string) bool { return v != "" && !slices.Contains(visible, v) })
	}
	if len(values) == 0 {
		return labels.NewMatcher(labels.MatchNotRegexp, name, ".*")
	}

	for i, v := range values {
		values[i] = regexp.QuoteMeta(v)
	}
	slices.Sort(values)
	return labels.NewMatcher(labels.MatchRegexp, name, strings.Join(slices.Compact(values), "|"))
}

// foreignLabels returns the labels that other senders have recently added to the labels of a target.
func (s *Set) foreignLabels(ctx context.Context, known *inventory, targets []*labels.Matcher) ([]string, error) {
	names, err := s.o.Reader.LabelNames(ctx, s.recent(targets...))
	if err != nil {
		return nil, err
	}
	metrics, err := s.o.Reader.LabelValues(ctx, commonmodel.MetricNameLabel, s.recent(targets...))
	if err != nil {
		return nil, err
	}

	var foreign []string
	for _, name := range names {
		isOwn := slices.ContainsFunc(metrics, func(metric string) bool { return known.hasLabel(metric, name) })
		if !isOwn && len(foreign) < maxExcludedLabels {
			foreign = append(foreign, name)
		}
	}
	return foreign, nil
}

// recent returns a request for the matching series of recentPeriod.
func (s *Set) recent(matchers ...*labels.Matcher) *model.SelectRequest {
	now := s.o.Clock.Now()
	return &model.SelectRequest{MinT: now.Add(-recentPeriod).UnixMilli(), MaxT: now.UnixMilli(), Matchers: matchers}
}
