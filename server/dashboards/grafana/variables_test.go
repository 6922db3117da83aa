package grafana

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/dashboards"
)

func TestVariableRegexIsKept(t *testing.T) {
	for _, c := range []struct {
		query, regex string
		want         dashboards.Variable
	}{
		{"query_result(up)", `/instance="(web[^"]*)"/`, dashboards.Variable{Query: "up", GrafanaRegex: `/instance="(web[^"]*)"/`}},
		{"query_result(sum by (a) (up))", `/"(\w+):/g`, dashboards.Variable{Query: "sum by (a) (up)", GrafanaRegex: `/"(\w+):/g`}},
		{"query_result(up)", "", dashboards.Variable{Query: "up", GrafanaRegex: "/.*/"}},
		{"label_values(up, job)", `/\bWEB\b/i`, dashboards.Variable{Label: "job", Match: "up", GrafanaRegex: `/\bWEB\b/i`}},
		{"label_values(job)", "[[env]]-${zone:pipe}", dashboards.Variable{Label: "job", GrafanaRegex: "${env}-${zone:pipe}"}},
		{`metrics(cpu\d)`, "", dashboards.Variable{Label: "__name__", Match: `{__name__=~".*(?:cpu\\d).*"}`}},
	} {
		out, err := Convert(fmt.Appendf(nil, `{"panels": [], "templating": {"list": [{"name": "v", "type": "query", "query": %q, "regex": %q, "sort": 1}]}}`, c.query, c.regex))
		require.NoError(t, err)
		require.Empty(t, out.Notes)
		c.want.Name = "v"
		require.Equal(t, asJSON(t, []dashboards.Variable{c.want}), asJSON(t, out.Dashboard.Variables))
		again, notes := back(t, out.Dashboard)
		require.Empty(t, notes)
		require.Equal(t, out.Dashboard.Variables, again.Variables)
	}
}

func TestVariableSortIsKept(t *testing.T) {
	for options, want := range map[string]string{
		`"query": "query_result(topk(3, up))"`:                    "query",
		`"query": "query_result(up)", "sort": 0`:                  "query",
		`"query": "query_result(up)", "sort": 3`:                  "",
		`"query": "label_values(version)", "sort": 0`:             "",
		`"query": "label_values(version)", "sort": 4`:             "descending",
		`"query": "label_values(version)", "sort": "naturalDesc"`: "descending",
	} {
		out, err := Convert(fmt.Appendf(nil, `{"panels": [], "templating": {"list": [{"name": "v", "type": "query", %s}]}}`, options))
		require.NoError(t, err)
		require.Empty(t, out.Notes)
		require.Equal(t, want, out.Dashboard.Variables[0].Sort, options)
		again, _ := back(t, out.Dashboard)
		require.Equal(t, want, again.Variables[0].Sort, options)
	}
}

func TestVariableEscaping(t *testing.T) {
	out, err := Convert([]byte(`{"panels": [], "templating": {"list": [
		{"name": "host", "type": "query", "query": "label_values(host)", "includeAll": true, "allValue": ".+\\\\.com"},
		{"name": "language", "type": "custom", "query": "go,c++", "multi": true}]}}`))
	require.NoError(t, err)
	require.Equal(t, `.+\.com`, out.Dashboard.Variables[0].AllValue)
	require.Contains(t, fmt.Sprint(out.Notes), "${language:regex}")
	exported, _, err := Export("x", out.Dashboard)
	require.NoError(t, err)
	require.Contains(t, string(exported), `".+\\\\.com"`)
}

func TestRegexIsExported(t *testing.T) {
	for want, v := range map[string]dashboards.Variable{
		`/([^:]+)/`:           {Label: "instance", Regex: "[^:]+"},
		`/(.+):9100/`:         {Label: "instance", Regex: "(.+):9100"},
		`/[{,]job="([^"]*)"/`: {Label: "job", Query: "up"},
	} {
		v.Name = "v"
		out, _ := back(t, &dashboards.Dashboard{Title: "x", Variables: []dashboards.Variable{v}})
		require.Equal(t, want, out.Variables[0].GrafanaRegex)
	}
}
