package rules

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

func TestLoadAppliesDefaultsAndNamesListItems(t *testing.T) {
	const list = `{kind: List, items: [{kind: PrometheusRule, metadata: {name: x}, spec: {groups: [{name: g, rules: [{record: r, expr: up}]}]}}]}`
	file := filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(file, []byte(list), 0o600))
	p := parser.NewParser(parser.Options{})

	groups, err := Load([]string{file}, p, Defaults{Interval: time.Minute, Offset: time.Second})
	require.NoError(t, err)
	require.Len(t, groups, 1)
	require.Equal(t, file+"#x;g", groups[0].Key())
	require.Equal(t, time.Minute, groups[0].Interval)
	require.Equal(t, time.Second, groups[0].Offset)

	groups, err = Load([]string{file, file + ".missing"}, p, Defaults{})
	require.ErrorIs(t, err, ErrBadRules)
	require.Empty(t, groups)
}

func TestWarningAboutDuplicates(t *testing.T) {
	groups, err := Parse("f", []byte("groups:\n- name: g\n  rules:\n  - {record: a, expr: up}\n  - {record: a, expr: up, labels: {b: c}}\n- name: h\n  rules:\n  - {record: a, expr: '1'}\n  - {record: a, expr: '2'}\n"), parser.NewParser(parser.Options{}), Defaults{})
	if got := Warnings(groups); err != nil || !slices.Equal(got, []string{"more than one rule produces a {}"}) {
		t.Errorf("got %q %v", got, err)
	}
}

// TestRuleKeepsMeaning checks that loading normalises a rule only if that preserves its meaning.
func TestRuleKeepsMeaning(t *testing.T) {
	file := "groups:\n- name: g\n  rules:\n  - {record: a, expr: up*1001ms}\n  - {record: b, expr: up*1000ms}\n"
	groups, err := Parse("f", []byte(file), parser.NewParser(parser.Options{}), Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	if a, b := groups[0].Rules[0].Query, groups[0].Rules[1].Query; a != "up*1001ms" || b != "up * 1s" {
		t.Errorf("got %q and %q", a, b)
	}
}

func TestWarningAboutValueInLabel(t *testing.T) {
	const file = `groups:
- name: g
  labels: {size: '{{ $value }}'}
  rules:
  - {alert: Inherits, expr: a}
  - {alert: Overrides, expr: a, labels: {size: big}, annotations: {size: '{{ $value }}'}}
  - {record: recorded, expr: a}`
	groups, err := Parse("f", []byte(file), parser.NewParser(parser.Options{}), Defaults{})
	require.NoError(t, err, "Prometheus accepts such a rule")

	warnings := Warnings(groups)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], `the label "size" of the alert "Inherits" uses $value`)
}
