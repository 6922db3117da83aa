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
