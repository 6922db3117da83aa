package rulefile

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
		var got []string
		for _, part := range Parse("f", []byte(text), parser.NewParser(parser.Options{})) {
			require.NoError(t, part.Err, text)
			for _, g := range part.Groups {
				for _, r := range g.Rules {
					got = append(got, part.Name+";"+g.Name+" "+strings.TrimSpace(r.Expr))
				}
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
		_, err := parse(strings.NewReplacer(test.replace...).Replace(kubectlList))
		require.ErrorIs(t, err, ErrInvalid)
		for _, want := range test.want {
			require.ErrorContains(t, err, want)
		}
	}
}

// TestManifests checks that a manifest is parsed as a rule file, and that errors have the line numbers of the manifest.
func TestManifests(t *testing.T) {
	const head = "apiVersion: monitoring.coreos.com/v1\nkind: PrometheusRule\nmetadata:\n  name: x\n"
	for _, text := range []string{
		head + "spec:\n  groups:\n  - name: g\n    partial_response_strategy: warn\n    rules:\n    - record: n\n      expr: |\n        count(up)\n\n",
		"spec:\n    groups:\n    - name: g\n      rules:\n      - {record: n, expr: count(up)}\n# more\n" + head,
		head + "spec:\n  groups:\n  - partial_response_strategy: warn\n    name: g\n    rules: [{record: n, expr: count(up)}]\n",
		head + "spec: {groups: [{name: g, rules: [{record: n, expr: count(up)}]}]}\n",
	} {
		groups, err := parse(text)
		if err != nil || len(groups) != 1 || len(groups[0].Rules) != 1 || strings.TrimSpace(groups[0].Rules[0].Expr) != "count(up)" {
			t.Errorf("%s\ngot %+v %v", text, groups, err)
		}
	}

	_, err := parse(head + "spec:\n  groups:\n  - name: g\n    rules:\n    - record: n\n      expr: count(\n")
	if err == nil || !strings.Contains(err.Error(), "f:10:") {
		t.Errorf("got %v", err)
	}
}
