package app

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func alertPreviewPath(query, templates string) string {
	return "/api/v1/alert_preview?" + url.Values{"query": {query}, "templates": {templates}}.Encode()
}

func TestAlertPreview(t *testing.T) {
	c := startCompany(t, "tokens:\n"+token("shop", "editor", `team: shop, scope: ['{namespace="shop"}']`))
	shop := c.as("shop")
	c.as("admin").write(`errors{namespace="shop"} 7`, `errors{namespace="bank"} 100`)
	const templates = `{"alert": "A", "labels": {"team": "{{ $labels.namespace }}"},
		"annotations": {"summary": "{{ $value }} of {{ query \"sum(errors)\" | first | value }}"}}`

	text := shop.await(alertPreviewPath("errors", templates), `"has_series":true`)
	require.Contains(t, text, `"labels":{"alertname":"A","namespace":"shop","team":"shop"}`)
	require.Contains(t, text, `"summary":"7 of 7"`, "the queries of templates have the scope of the request")
	require.Contains(t, shop.get(alertPreviewPath("sum(errors)", `{"alert": "A"}`)), `"labels":{"alertname":"A","namespace":"shop"}`, "the labels that the scope adds")
	require.Contains(t, shop.get(alertPreviewPath("typo", templates)), `"has_series":false`)
	require.Contains(t, shop.get(alertPreviewPath("errors", `{"alert": "A", "annotations": {"a": "{{ $vlaue }}"}}`)), `"error":"error parsing template`)
	require.NotContains(t, text, "warnings")
	require.Contains(t, shop.get(alertPreviewPath("errors", `{"alert": "A", "labels": {"n": "{{ $value }}"}}`)), "uses $value")
	const changing = "{name: g, rules: [{alert: A, expr: errors, labels: {n: '{{ .Value }}'}}]}"
	require.Contains(t, shop.expect(202, "POST", "/config/v1/rules/shop", changing), "uses .Value")
	shop.expect(400, "GET", alertPreviewPath("errors", "{"), "")
	shop.expect(400, "GET", "/api/v1/query_coverage?query=errors&window=0s", "")
	shop.expect(400, "GET", "/api/v1/query_coverage?query=(&window=1d", "")
}

func (w *teamIsolation) checkQueryCoverage() {
	for _, c := range w.clients {
		for _, ls := range w.series {
			selector := fmt.Sprintf("load{id=%q}", ls.Get("id"))
			w.await(c.token, "/api/v1/query_coverage?window=1h&query="+url.QueryEscape(selector), func(text string) bool {
				hasData := strings.Contains(text, `"first"`)
				require.False(w.t, hasData && !c.sees(ls), "%s sees the history of %s", c.token, ls)
				return hasData == c.sees(ls)
			})
		}
	}
}

func (w *teamIsolation) checkAlertPreview() {
	const templates = `{"alert": "A", "annotations": {"counts": "{{ $value }} {{ query \"count(load)\" | first | value }}"}}`
	for _, c := range w.clients {
		want := fmt.Sprintf(`"counts":"%d %[1]d"`, len(w.visible(c)))
		w.await(c.token, alertPreviewPath("count(load)", templates), func(text string) bool { return strings.Contains(text, want) })
		// The view of the operator's rules must not widen the client's scope.
		const operator = `&rule_view={"file":"f","group":"g"}`
		require.Contains(w.t, w.expect(c.token, 200, "GET", alertPreviewPath("count(load)", templates)+operator, ""), want)
	}
}

func (w *teamIsolation) checkAlertDelivery() {
	for _, c := range w.clients {
		for _, ls := range w.series {
			alert := labels.NewBuilder(ls).Set("alertname", "Loaded").Set("instance", strings.TrimPrefix(w.peer, "http://")).Labels()
			target := "/api/v1/alert_delivery?alert=" + url.QueryEscape(w.json(alert))
			if !c.sees(ls) {
				w.expect(c.token, 404, "GET", target, "")
				continue
			}
			for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) { // The group can be moving between nodes.
				status, text := w.send(w.url, c.token, "GET", target, "")
				if status == http.StatusOK {
					break
				}
				require.True(w.t, time.Now().Before(deadline), "delivery of %s as %s: %s", alert, c.token, text)
			}
		}
	}
}
