package rules

import (
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

// kubectlList has the layout of `kubectl get prometheusrules -A -o yaml`.
const kubectlList = `apiVersion: v1
items:
- apiVersion: monitoring.coreos.com/v1
  kind: PrometheusRule
  metadata:
    name: x
    namespace: a
  spec:
    groups:
    - name: g
      partial_response_strategy: warn
      rules:
      - expr: |
          count(up)
        record: first
- apiVersion: monitoring.coreos.com/v1
  kind: PrometheusRule
  metadata:
    name: x
    namespace: b
  spec:
    groups:
    - name: g
      rules:
      - expr: sum(up)
        record: second
kind: List
metadata:
    resourceVersion: ""
`

func TestList(t *testing.T) {
	const item = `{"kind": "PrometheusRule", "metadata": {"name": "x"}, "spec": {"groups": [{"name": "g", "rules": [{"record": "r", "expr": "up"}]}]}}`
	for text, want := range map[string][]string{
		kubectlList: {"f#a/x;g count(up)", "f#b/x;g sum(up)"},
		`{"kind": "PrometheusRuleList", "items": [` + item + `]}`: {"f#x;g up"},
		"kind: List\nitems: []":                                   nil,
	} {
		groups, err := Parse("f", []byte(text), parser.NewParser(parser.Options{}), Defaults{})
		require.NoError(t, err, text)
		var got []string
		for _, g := range groups {
			for _, r := range g.Rules {
				got = append(got, g.Key()+" "+r.Query)
			}
		}
		require.Equal(t, want, got)
	}
}

func TestListErrors(t *testing.T) {
	for _, test := range []struct{ replace, want []string }{
		{[]string{"count(up)", "count(", "sum(up)", "sum("}, []string{"f:13:", "f:25:"}},
		{[]string{"namespace: b", "namespace: a"}, []string{`f:16: the list contains "a/x" more than once`}},
		{[]string{"kind: PrometheusRule", "kind: Service"}, []string{"f:3: the item is not a PrometheusRule", "f:16: "}},
		{[]string{"items:", "item:"}, []string{"f:1: items must be a list"}},
	} {
		_, err := Parse("f", []byte(strings.NewReplacer(test.replace...).Replace(kubectlList)), parser.NewParser(parser.Options{}), Defaults{})
		require.ErrorIs(t, err, ErrBadRules)
		for _, want := range test.want {
			require.ErrorContains(t, err, want)
		}
	}
}
