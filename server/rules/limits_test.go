package rules

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

// TestTextsTooLong: a text that labels can't hold is a fault of the rule file, and one that
// a template makes of what is stored says so in its place.
func TestTextsTooLong(t *testing.T) {
	long := strings.Repeat("x", 1<<24)
	p := parser.NewParser(parser.Options{})
	for _, where := range []string{"labels", "annotations"} {
		text := "groups:\n- name: g\n  rules:\n  - alert: a\n    expr: up\n    " + where + ": {x: " + long + "}\n"
		if _, err := Parse("f", []byte(text), p, Defaults{}); !errors.Is(err, ErrBadRules) || len(err.Error()) > 500 {
			t.Errorf("%s: %.300v", where, err)
		}
	}
	s := &Spec{Name: "a", Alerting: true, Labels: labels.FromStrings("x", "{{ $labels.a }}{{ $labels.a }}"), Annotations: labels.FromStrings("x", "{{ $labels.a }}{{ $labels.a }}")}
	a := NewAlerts(s, &Environment{Logger: slog.New(slog.DiscardHandler), Query: func(context.Context, string, time.Time) (promql.Vector, error) {
		return promql.Vector{{Metric: labels.FromStrings("a", long[:1<<23]), F: 1}}, nil
	}})
	if _, err := a.Evaluate(t.Context(), time.UnixMilli(1), 0, 0); err != nil {
		t.Fatal(err)
	}
	if all := a.All(); len(all) != 1 || !strings.Contains(all[0].Labels.Get("x"), "bytes of output") || !strings.Contains(all[0].Annotations.Get("x"), "bytes of output") {
		t.Errorf("%d alerts", len(all))
	}
}

// TestExpensiveTemplates checks that alerts fire despite expensive annotations, and never with labels that depend on other alerts.
func TestExpensiveTemplates(t *testing.T) {
	env := &Environment{Logger: slog.New(slog.DiscardHandler), Query: func(context.Context, string, time.Time) (v promql.Vector, _ error) {
		for i := range 100 {
			v = append(v, promql.Sample{Metric: labels.FromStrings("id", strconv.Itoa(i))})
		}
		return v, nil
	}}
	large := labels.FromStrings("x", `{{ printf "%200000d" 1 }}`)
	a := NewAlerts(&Spec{Name: "a", Alerting: true, Labels: labels.FromStrings("copy", "{{ $labels.id }}"), Annotations: large}, env)
	_, err := a.Evaluate(t.Context(), time.UnixMilli(1), 0, 0)
	require.NoError(t, err)
	require.Len(t, a.All(), 100)
	require.Equal(t, "99", a.All()[99].Labels.Get("copy"))
	require.Contains(t, a.All()[99].Annotations.Get("x"), "too large for all its alerts")
	_, err = NewAlerts(&Spec{Name: "a", Alerting: true, Labels: large}, env).Evaluate(t.Context(), time.UnixMilli(1), 0, 0)
	require.ErrorContains(t, err, "too large for all its alerts")
}
