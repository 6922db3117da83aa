package e2e

import (
	"net/http"
	"strings"
)

// worstDashboards covers reading, saving and converting dashboards.
func worstDashboards() []worstInput {
	var inputs []worstInput
	add := func(name, format string, status int, body string) {
		inputs = append(inputs, worstInput{name: "dashboards/import " + name, method: http.MethodPost,
			path: "/api/v1/dashboards/import?format=" + format, body: []byte(body), status: status})
	}
	long := strings.Repeat("a", 200_000)
	list := func(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }
	each := func(format string, n int) string { return strings.Join(numbered(format, n), ",") }
	panel := func(fields string) string { return "{title: a, rows: [{panels: [{" + fields + "}]}]}" }

	aliased := "title: &a " + long[:60_000] + "\ntags: " + list("*a", 60_000)
	add("aliased string", "json", 400, aliased)
	inputs = append(inputs, worstInput{name: "dashboards/{id} aliased string", method: http.MethodPut, path: "/api/v1/dashboards/a", body: []byte(aliased), status: 400})
	inputs = append(inputs, worstInput{name: "dashboard_versions", method: http.MethodGet, path: "/api/v1/dashboard_versions?dashboard=" + long[:2000], status: 200})
	add("aliased unknown keys", "json", 400, "title: &a {"+each("k%d: 1", 20_000)+"}\nrows: "+list("*a", 100_000))
	add("recursive alias", "json", 400, "title: a\nrows: &a [{panels: *a}]")
	add("deep YAML", "json", 400, strings.Repeat("[", 1_000_000))
	add("deep JSON", "json", 400, nest(`{"a":`, "1", "}", 9000))
	add("empty panels", "json", 400, "title: a\nrows: [{panels: "+list("{}", 300_000)+"}]")
	add("faults that quote a long name", "json", 400, "title: a\nvariables: [{name: "+long+", intervals: "+list("x", 100_000)+"}]")
	add("faults that list all queries", "json", 400, panel("type: graph, queries: "+list("{expr: a}", 40_000)+", overrides: "+list("{query: x}", 40_000)))
	add("most values", "yaml", 200, "title: a\ntags: "+list("a", 190_000))

	add("regex overrides", "grafana", 400, panel("type: graph, queries: "+list("{expr: a}", 5000)+", overrides: "+list("{regex: a, unit: s}", 5000)))
	add("regex repetitions", "grafana", 400, panel("type: graph, queries: [{expr: a}], overrides: "+list("{regex: '"+repeatedRegexp()+"', unit: s}", 40)))
	add("links and variables", "grafana", 400, "title: a\nvariables: ["+each("{name: v%d, label: a}", 10_000)+"]\nlinks: "+list("{title: a, dashboard: a}", 10_000))
	add("joined columns", "grafana", 400, panel("type: table, queries: "+list("{expr: a}", 10_000)+
		", transformations: [{type: joinByField, field: a}, {type: organize, exclude: ["+each("c%d", 10_000)+"]}]"))
	add("long value texts", "grafana", 400, "title: a\nvariables: [{name: v, texts: {a: "+long+"}, values: "+list("a", 50_000)+"}]")
	add("overlapping panels", "grafana", 200, "title: a\nrows: [{panels: "+list("{type: text, left: 0, top: 0}", 1000)+"}]")

	grafana := func(name string, status int, top, panel string) {
		add("Grafana "+name, "json", status, `{"schemaVersion":1,`+top+`"panels":[{`+panel+`}]}`)
	}
	const target = `"targets":[{"expr":"a"}]`
	grafana("inputs", 400, `"__inputs":[{"type":"constant","name":"a","value":"`+long+`"}],`, target+`,"title":"`+strings.Repeat("${a}", 50_000)+`"`)
	grafana("empty queries", 400, "", `"targets":`+list("{}", 1_000_000))
	grafana("notes with a long title", 200, "", `"title":"`+long+`","datasource":"loki`+long+`","targets":`+list("{}", 100_000))
	grafana("display name", 400, "", `"fieldConfig":{"defaults":{"displayName":"`+long+`"}},"targets":`+list(`{"expr":"a"}`, 30_000))
	grafana("override names", 400, "", target+`,"fieldConfig":{"overrides":[{"matcher":{"id":"byNames","options":{"names":`+list(`"a"`, 50_000)+
		`}},"properties":[{"id":"displayName","value":"`+long+`"}]}]}`)
	grafana("series overrides", 400, "", target+`,"type":"graph","yaxes":[{},{"format":"suffix:`+long+`"}],"seriesOverrides":`+list(`{"alias":"a","yaxis":2}`, 20_000))
	grafana("unclosed HTML", 200, "", `"type":"text","options":{"content":"`+strings.Repeat("<!--<style></style>", 30_000)+`"}`)
	add("Grafana library panels", "json", 200, `{"__elements":{"a":{"model":{"targets":`+list("{}", 50_000)+`}}},"panels":`+list(`{"libraryPanel":{"uid":"a"}}`, 10_000)+"}")
	add("Grafana nested rows", "json", 400, `{"elements":{},"layout":`+nest(`{"kind":"RowsLayout","spec":{"rows":[{"spec":{"layout":`,
		`{"kind":"RowsLayout","spec":{"rows":`+list("{}", 150_000)+"}}", "}}]}}", 1900)+"}")
	add("Grafana variable regexes", "json", 200, `{"panels":[],"templating":{"list":[`+each(`{"name":"v%d","type":"query","query":"a","regex":"`+repeatedRegexp()+`"}`, 40)+"]}}")
	return inputs
}
