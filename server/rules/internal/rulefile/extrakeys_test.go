package rulefile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
)

func TestVMAlertKeysWithoutEffectAreIgnored(t *testing.T) {
	const file = "groups: [{name: g, concurrency: 4, rules: [{record: r, expr: up, debug: true}]}]"
	groups, err := flatten(Parse("f.yml", []byte(file), query.NewParser(&query.Options{})))
	require.NoError(t, err)
	require.Len(t, groups, 1)
	require.Equal(t, "up", groups[0].Rules[0].Expr)
}

func TestVMAlertErrorsAreReportedIndividually(t *testing.T) {
	const file = `groups:
- name: g
  concurrency: 4
  eval_delay: 30s
  intervall: 1m
  rules:
  - {record: first, expr: rate(m)}
  - {record: valid, expr: up}
  - {record: second, expr: a default b}
`
	_, err := flatten(Parse("f.yml", []byte(file), query.NewParser(&query.Options{})))
	require.ErrorIs(t, err, ErrInvalid)
	for _, want := range []string{"f.yml:4: ", "eval_delay: use query_offset", "field intervall not found", `"first"`, `"second"`, "MetricsQL"} {
		require.ErrorContains(t, err, want)
	}
	require.NotContains(t, err.Error(), "concurrency")
	require.NotContains(t, err.Error(), `"valid"`)
}

func TestRuleMetadata(t *testing.T) {
	parse := func(groupKey, rule string) error {
		file := "groups:\n- name: g\n  " + groupKey + "\n  rules:\n  - {record: plain, expr: up}\n  - {" + rule + "}\n"
		_, err := flatten(Parse("f.yml", []byte(file), query.NewParser(&query.Options{})))
		return err
	}

	require.NoError(t, parse("", "record: r, expr: up, metadata: {help: Orders., type: gauge, unit: seconds}"))
	require.NoError(t, parse("", "record: r, expr: up, metadata: {}"))
	require.NoError(t, parse("", "alert: A, expr: up, metadata: null"))
	require.ErrorContains(t, parse("metadata: {}", "record: r, expr: up"), "field metadata not found")

	for rule, want := range map[string]string{
		"record: r, expr: up, metadata: {type: gague}": `invalid metric type "gague"`,
		"record: r, expr: up, metadata: {hlep: x}":     `unknown key "hlep"`,
		"record: r, expr: up, metadata: gauge":         "must be a mapping",
		"alert: A, expr: up, metadata: {help: x}":      "invalid field 'metadata' in alerting rule",
		"record: r, expr: up, metadata: {}, lables: 1": "field lables not found",
		"record: r, expr: 'up +', metadata: {}":        "could not parse expression",
	} {
		err := parse("", rule)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "f.yml:6:")
	}
}
