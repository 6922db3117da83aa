package rules

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
)

// TestTextsTooLong: a text that labels can't hold is a fault of the rule file, and one that
// a template makes of what is stored says so in its place.
//
//tier:long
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
	env := &Environment{untrusted: true, Logger: slog.New(slog.DiscardHandler), Query: func(context.Context, string, time.Time) (v promql.Vector, _ error) {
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

// TestOnlyUntrustedRulesHaveLimits uses files that the previous release loads.
func TestOnlyUntrustedRulesHaveLimits(t *testing.T) {
	var keys string
	for i := range rulefile.MaxKeys + 1 {
		keys += fmt.Sprintf("k%d: v, ", i)
	}
	large, p := strings.Repeat("x", 100<<10), parser.NewParser(parser.Options{})
	for want, group := range map[string]string{
		"variable declarations": `rules: [{alert: A, expr: up, annotations: {a: "` + strings.Repeat("{{$x := 1}}", 201) + `"}}]`,
		"more than 1000 keys":   `rules: [{alert: A, expr: up, annotations: {` + keys + `}}]`,
		"aliases expand":        `rules: [&r {alert: A, expr: up, annotations: {a: ` + large + `}}` + strings.Repeat(", *r", 50) + `]`,
		"too large from rule 2": `rules: [` + strings.Repeat(`{record: r, expr: "up{`+strings.Repeat("a='', ", 13_000)+`}"}, `, 2) + `]`,
		"the minimum is 1s":     `interval: 999ms, rules: [{record: r, expr: up}]`,
		"copied to each rule":   `labels: {a: ` + large + `}, rules: [` + strings.Repeat("{record: r, expr: up}, ", 100) + `]`,
	} {
		file := []byte("groups: [{name: g, " + group + "}]")
		_, err := Parse("f", file, p, Defaults{})
		require.NoError(t, err, want)
		_, err = ParseUntrusted("f", file, p, Defaults{})
		require.ErrorContains(t, err, want)
	}

	o := &Options{Query: func(context.Context, string, time.Time) (promql.Vector, error) { return promql.Vector{{}}, nil }}
	o.EnsureDefaults()
	file := []byte(`groups: [{name: g, rules: [{alert: A, expr: up, annotations: {a: '{{range 1001}}{{$x := query "up"}}{{end}}done'}}]}]`)
	for want, parse := range map[string]func(string, []byte, parser.Parser, Defaults) ([]GroupSpec, error){"done": Parse, "1000 queries": ParseUntrusted} {
		groups, err := parse("f", file, p, Defaults{})
		require.NoError(t, err)
		alerts := newGroup(&groups[0], o, nil).rules[0].alerts
		_, err = alerts.Evaluate(t.Context(), time.UnixMilli(1), 0, 0)
		require.NoError(t, err)
		require.Contains(t, alerts.All()[0].Annotations.Get("a"), want)
	}
}
