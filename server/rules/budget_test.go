package rules

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestRuleOverBudgetFailsAlone(t *testing.T) {
	const file = `
groups:
- name: g
  rules:
  - {record: large, expr: "max_over_time(up[30d:5s])"}
  - {record: small, expr: count(up)}
  - {alert: Down, expr: up == 0}
`
	inBubble(t, func(p *process) {
		var mu sync.Mutex
		var names []string
		var err error
		p.engine, err = query.New(p.data, &query.Options{Budget: budget.New(budget.Options{Bytes: 1 << 20}), Tracker: trackerFunc(func(q query.ActiveQuery) func() {
			mu.Lock()
			defer mu.Unlock()
			names = append(names, q.Rule)
			return func() {}
		})})
		if err != nil {
			t.Fatal(err)
		}
		p.restart(file)
		p.until(47*time.Second, "a=1")
		_, values := p.series("small")
		p.expect("values of the small rule", values, []string{"1", "1", "1", "1"})
		_, values = p.series("large")
		p.expect("values of the large rule", values, []string{})
		p.expect("failures", p.engine.Failures(query.Execution), 4)
		mu.Lock()
		defer mu.Unlock()
		p.expect("rule names", names, slices.Repeat([]string{"large", "small", "Down"}, 4))
	})
}

func TestOutputIsCharged(t *testing.T) {
	large := strings.Repeat("x", 100<<10)
	for name, test := range map[string]struct {
		spec          Spec
		series, limit int
		want          error
	}{
		"small output":         {Spec{}, 100, 0, nil},
		"many series":          {Spec{}, 10_000, 0, model.ErrLimit},
		"large labels":         {Spec{Labels: labels.FromStrings("a", large)}, 10, 0, model.ErrLimit},
		"few alerts":           {Spec{Alerting: true}, 100, 0, nil},
		"large annotations":    {Spec{Alerting: true, Annotations: labels.FromStrings("a", large)}, 10, 0, model.ErrLimit},
		"far beyond the limit": {Spec{Alerting: true}, manyAlerts + 1, 500, ErrLimit},
	} {
		t.Run(name, func(t *testing.T) {
			b, charged := budget.New(budget.Options{Bytes: 1 << 20}), int64(0)
			o := &Options{Budget: b, Query: func(context.Context, string, time.Time) (v promql.Vector, _ error) {
				for i := range test.series {
					v = append(v, promql.Sample{Metric: labels.FromStrings("id", strconv.Itoa(i))})
				}
				return v, nil
			}, Appender: appendFunc(func() { charged = b.Status().Bytes })}
			o.EnsureDefaults()
			test.spec.Name = "rule"
			test.spec.Labels = labels.NewBuilder(test.spec.Labels).Set("team", strings.Repeat("y", 50)).Labels()
			g := newGroup(&GroupSpec{Interval: time.Minute, Limit: test.limit, Rules: []Spec{test.spec}}, o, nil)
			g.evaluate(t.Context(), time.Unix(1, 0))
			err := g.rules[0].outcome().err
			if !errors.Is(err, test.want) || (charged > 0) != (err == nil) || len(b.Status().Reads) > 0 {
				t.Errorf("got %v, want %v; %d bytes were charged during the write; afterwards: %+v", err, test.want, charged, b.Status())
			}
		})
	}
}

type appendFunc func()

func (f appendFunc) Append(context.Context, *model.Batch) (model.AppendResult, error) {
	f()
	return model.AppendResult{}, nil
}

type trackerFunc func(query.ActiveQuery) func()

func (f trackerFunc) Track(q query.ActiveQuery) func() { return f(q) }
