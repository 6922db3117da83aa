package selfquery

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
)

// History has the recent samples of some metrics.
type History struct {
	gatherer  prometheus.Gatherer
	target    labels.Labels
	engine    *promql.Engine
	retention map[string]time.Duration  // by the names of the metrics that the queries read
	series    map[string]*promql.Series // by the bytes of the labels
	gathered  time.Time                 // the time of the last samples
}

// New returns a History for the given queries. It adds the labels of target to each series.
func New(g prometheus.Gatherer, target labels.Labels, queries []string) *History {
	p := parser.NewParser(parser.Options{})
	h := &History{gatherer: g, target: target, retention: map[string]time.Duration{}, series: map[string]*promql.Series{}}
	// Each evaluation has samples at its own time, so a series without one has ended.
	h.engine = promql.NewEngine(promql.EngineOpts{Parser: p, LookbackDelta: time.Millisecond, MaxSamples: math.MaxInt32, Timeout: time.Minute})
	for _, q := range queries {
		expr, err := p.ParseExpr(q)
		if err != nil {
			continue // Query reports it
		}
		parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
			switch n := node.(type) {
			case *parser.VectorSelector:
				h.retain(n, 0)
			case *parser.MatrixSelector:
				h.retain(n.VectorSelector.(*parser.VectorSelector), n.Range)
			}
			return nil
		})
	}
	return h
}

func (h *History) retain(s *parser.VectorSelector, d time.Duration) {
	h.retention[s.Name] = max(h.retention[s.Name], d)
}

// Query evaluates an expression that returns an instant vector. The current values of the metrics count as
// samples at t.
func (h *History) Query(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
	if !t.Equal(h.gathered) {
		if err := h.gather(t); err != nil {
			return nil, err
		}
	}
	queryable := storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return querier{storage.NoopQuerier(), h}, nil })
	q, err := h.engine.NewInstantQuery(ctx, queryable, nil, expr, t)
	if err != nil {
		return nil, err
	}
	defer q.Close()
	v, err := q.Exec(ctx).Vector()
	return slices.Clone(v), err
}

func (h *History) gather(t time.Time) error {
	families, err := h.gatherer.Gather()
	if len(families) == 0 && err != nil { // otherwise, the failure of one collector would hide all metrics
		return err
	}
	h.gathered = t
	h.expire(t)
	b := labels.NewBuilder(labels.EmptyLabels())
	for _, family := range families {
		if _, read := h.retention[family.GetName()]; !read {
			continue
		}
		for _, m := range family.GetMetric() {
			b.Reset(h.target)
			b.Set(model.MetricNameLabel, family.GetName())
			for _, l := range m.GetLabel() {
				b.Set(l.GetName(), l.GetValue())
			}
			value := m.GetGauge().GetValue()
			if m.Counter != nil {
				value = m.Counter.GetValue()
			}
			h.add(b.Labels(), promql.FPoint{T: t.UnixMilli(), F: value})
		}
	}
	return nil
}

func (h *History) add(ls labels.Labels, p promql.FPoint) {
	key := string(ls.Bytes(nil))
	if h.series[key] == nil {
		h.series[key] = &promql.Series{Metric: ls}
	}
	h.series[key].Floats = append(h.series[key].Floats, p)
}

// expire removes the samples that no query at t needs, and those from before the clock was set back.
func (h *History) expire(t time.Time) {
	to := t.UnixMilli()
	for key, s := range h.series {
		from := to - h.retention[s.Metric.Get(model.MetricNameLabel)].Milliseconds()
		s.Floats = slices.DeleteFunc(s.Floats, func(p promql.FPoint) bool { return p.T < from || p.T >= to })
		if len(s.Floats) == 0 {
			delete(h.series, key)
		}
	}
}

// querier selects from a History. The engine uses no other method, and does not need sorted series.
type querier struct {
	storage.Querier
	h *History
}

// Select implements storage.Querier.
func (q querier) Select(_ context.Context, _ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	set := &seriesSet{}
	for _, s := range q.h.series {
		if labels.Selector(matchers).Matches(s.Metric) {
			set.rest = append(set.rest, s)
		}
	}
	return set
}

// seriesSet implements storage.SeriesSet.
type seriesSet struct {
	current *promql.Series
	rest    []*promql.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.current = s.rest[0]
	s.rest = s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series              { return promql.NewStorageSeries(*s.current) }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }
