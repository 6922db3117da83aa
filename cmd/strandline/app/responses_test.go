package app

import (
	"encoding/json"
	"fmt"
	"mime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pb33f/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/strandline-db/strandline/server/api"
)

type schema = map[string]any

// openAPI is the part of an OpenAPI document that the tests use.
type openAPI struct {
	Paths      map[string]map[string]operation
	Components struct{ Schemas schema }
}

type operation struct {
	Parameters []struct {
		Name, In string
		Required bool
		Schema   schema
	}
	RequestBody content
	Responses   map[string]content
}

type content struct {
	Content map[string]struct{ Schema schema }
}

func (f *fixture) openAPI() *openAPI {
	_, text := f.request("GET", "/api/v1/openapi.yaml", "")
	doc := &openAPI{}
	require.NoError(f.t, yaml.Unmarshal([]byte(text), doc))
	return doc
}

// forbidUnknownFields makes all object schemas in v strict. The published schemas are not, so that
// a release can add fields.
func forbidUnknownFields(v any) {
	switch v := v.(type) {
	case schema:
		if v["properties"] != nil && v["additionalProperties"] == nil {
			v["additionalProperties"] = false
		}
		for _, child := range v {
			forbidUnknownFields(child)
		}
	case []any:
		for _, child := range v {
			forbidUnknownFields(child)
		}
	}
}

// responseChecker validates responses against an OpenAPI document.
type responseChecker struct {
	doc       *openAPI
	routes    []api.Route
	validated map[string]bool // by fmt.Sprint of the schema
}

// check sends a request, such as "GET /version", and validates the response, which it returns.
func (c *responseChecker) check(f *fixture, request, body string, status int) string {
	t := f.t
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	path, _, _ := strings.Cut(target, "?")
	res, text := f.request(method, target, body)
	require.Equal(t, status, res.StatusCode, "%s: %s", request, text)
	key := strconv.Itoa(status)
	if status >= 400 {
		key = "default"
	}
	response, ok := c.doc.Paths[findRoute(c.routes, method, path).Path][strings.ToLower(method)].Responses[key]
	require.True(t, ok, "%s: the status %d is not documented", request, status)
	if text == "" {
		return text
	}
	mediaType, _, _ := mime.ParseMediaType(res.Header.Get("Content-Type"))
	require.Contains(t, response.Content, mediaType, request)
	s := response.Content[mediaType].Schema
	if s == nil {
		return text
	}
	compiler := jsonschema.NewCompiler()
	compiler.AssertFormat()
	root := schema{"allOf": []any{s}, "components": schema{"schemas": c.doc.Components.Schemas}}
	forbidUnknownFields(root)
	require.NoError(t, compiler.AddResource("response.json", root))
	compiled, err := compiler.Compile("response.json")
	require.NoError(t, err, request)
	var value any
	require.NoError(t, json.Unmarshal([]byte(text), &value), request)
	if err := compiled.Validate(value); err != nil {
		t.Errorf("%s: %v\n%.1000s", request, err, text)
	}
	c.validated[fmt.Sprint(s)] = true
	return text
}

// TestResponsesMatchOpenAPI checks that every JSON response has a schema, and validates at least one
// real response against each schema.
//
//tier:long
func TestResponsesMatchOpenAPI(t *testing.T) {
	f := startFixture(t, startFakeAPIServer(t, "0").flags...)
	f.await("/api/v1/kubernetes/objects", "classy")
	c := &responseChecker{doc: f.openAPI(), routes: allRoutes(t), validated: map[string]bool{}}
	c.checkQueries(f)
	c.checkChanges(f)
	c.check(newStandbyPair(t).second.start().fixture, "POST /api/v1/admin/standby/promote?force=true", "", 200)
	for _, r := range c.routes { // those that need no parameters
		op, ok := c.doc.Paths[r.Path]["get"]
		for _, p := range op.Parameters {
			ok = ok && !p.Required
		}
		if _, succeeds := op.Responses["200"]; ok && succeeds && r.Section != "Cluster" && r.Path != "/api/v1/admin/drops/dry_run" {
			c.check(f, "GET "+r.Path, "", 200)
		}
	}
	node := startClusterFixture(t)
	for _, request := range []string{"GET /api/v1/cluster/status", "GET /api/v1/admin/cluster/hash", "GET /api/v1/admin/cluster/plan",
		"POST /api/v1/admin/cluster/transfer-leader?shard=0&node=n1", "GET /api/v1/admin/cluster/recovery-plan",
		"POST /api/v1/admin/cluster/pause-healing", "POST /api/v1/admin/cluster/resume-healing"} {
		c.check(node, request, "", 200)
	}
	for _, server := range []*fixture{f, node} {
		c.check(server, "GET /api/v1/admin/cluster/split-plan", "", 200)
		c.check(server, "POST /api/v1/admin/cluster/split?target=1000", "", 400)
		c.check(server, "POST /api/v1/admin/cluster/cancel-split", "", 200)
	}

	for name, s := range c.doc.Components.Schemas {
		require.NotEmpty(t, s, "no route or openapi.yaml defines the schema %s", name)
	}
	for path, operations := range c.doc.Paths {
		for method, op := range operations {
			for status, response := range op.Responses {
				media, isJSON := response.Content["application/json"]
				forbidUnknownFields(media.Schema)
				if isJSON && !c.validated[fmt.Sprint(media.Schema)] {
					t.Errorf("%s %s: no response with status %s was validated; add a request to this test", method, path, status)
				}
			}
		}
	}
}

func (c *responseChecker) checkQueries(f *fixture) {
	now := time.Now().Unix()
	var samples strings.Builder
	samples.WriteString("# TYPE m gauge\n# HELP m Test.\n")
	for age := int64(7200); age > 0; age -= 60 { // the value changes during the last 10 minutes
		fmt.Fprintf(&samples, "m{job=\"a\"} %d %d\n", map[bool]int{true: 1000, false: 1}[age < 600], now-age)
	}
	fmt.Fprintf(&samples, "# TYPE c counter\nc_total 1 %d # {trace_id=\"a\"} 1 %[1]d\n# EOF\n", now-1)
	c.check(f, "POST /api/v1/import/prometheus", samples.String(), 204)
	span := fmt.Sprintf("start=%d&end=%d", now-600, now)
	for target, want := range map[string]string{
		"query?query=m&stats=all&trace=true":  `"trace"`,
		"query?query=1":                       `"scalar"`,
		"query_range?query=m&step=60&" + span: `"values"`,
		"query_exemplars?query=c_total":       "trace_id",
		"format_query?query=m":                "m",
		"parse_query?query=sum(m)":            "aggregation",
		"label/job/values":                    `"a"`,
		"series?match[]=m":                    "job",
		"search/label_values?label=job":       `"a"`,
		"relabel/dry_run?series[]=m":          "stored",
		"export?match[]=m":                    "job",
		"changes?" + span:                     "strength",
		"metrics/realtime?metrics=m,absent":   "labels",
		"metrics/historical?metric=m&open=true&period=1h&granularity=1m": "labels",
	} {
		require.Contains(f.t, c.check(f, "GET /api/v1/"+target, "", 200), want, target)
	}
	c.check(f, "GET /api/v1/manual/search?words=backup", "", 200)
	c.check(f, "GET /api/v1/query?query=(", "", 400)
	c.check(f, "GET /api/v1/notifications/live", "", 204)
	c.check(f, "POST /query?q=create+database+a", "", 200)
	c.check(f, "POST /query?q=show+databases", "", 200)
	f.await("/api/v1/alerts", "Always")
	c.check(f, "GET /api/v1/query_coverage?query=m/unknown&window=1d", "", 200)
	c.check(f, `GET /api/v1/alert_preview?query=m&templates={"alert":"A"}`, "", 200)
	c.check(f, `GET /api/v1/alert_delivery?alert={"alertname":"Always"}`, "", 200)
	f.await("/api/v1/targets/metadata", "scraped")
	c.check(f, "GET /api/v1/scrape_pools/config?scrapePool=test", "", 200)
	c.check(f, `GET /api/v1/targets/relabel_steps?scrapePool=test&labels={"a":"b"}`, "", 200)
}

// checkChanges covers the routes that change state. It leaves objects behind, so that lists are not empty.
func (c *responseChecker) checkChanges(f *fixture) {
	field := func(response, name string) string {
		var v struct{ Data map[string]any }
		require.NoError(f.t, json.Unmarshal([]byte(response), &v))
		return v.Data[name].(string)
	}
	subscription := fmt.Sprintf(`{"query": "vector(1)", "comparison": "gt", "threshold": 0, "interval": "1s", "notification_method": "webhook", "url": %q}`, f.receiver)
	c.check(f, "POST /api/v1/alerts/subscribe", subscription, 201)
	id := field(c.check(f, "POST /api/v1/alerts/subscribe", subscription, 201), "id")
	f.await("/api/v1/alerts/subscribe/"+id, "firing")
	f.await("/api/v1/health/circuits", "target")
	c.check(f, "GET /api/v1/alerts/subscribe/"+id, "", 200)
	c.check(f, "DELETE /api/v1/alerts/subscribe/"+id, "", 200)

	c.check(f, "POST /api/v1/silences", `{"labels": {"a": "b"}, "duration": "1h", "createdBy": "ann", "comment": "test"}`, 201)
	c.check(f, "DELETE /api/v1/silences/1", "", 200)

	c.check(f, "POST /config/v1/rules/test", "{name: deleted, rules: [{record: r, expr: m}]}", 202)
	c.check(f, "DELETE /config/v1/rules/test", "", 202)
	c.check(f, "POST /api/v1/rule_groups?namespace=test", "{name: deleted, rules: [{record: r, expr: m}]}", 202)
	c.check(f, "DELETE /api/v1/rule_groups?namespace=test&group=deleted", "", 202)
	c.check(f, "POST /config/v1/rules/test", "{name: kept, rules: [{alert: A, expr: m, for: 5m}]}", 202)

	const objective = `{"target":99,"good":"m","total":"unknown"}`
	c.check(f, "GET /api/v1/slo_preview?definition="+objective, "", 200)
	c.check(f, "PUT /api/v1/slo/stored", objective, 200)
	id = field(c.check(f, "POST /api/v1/backfills", `{"slo":"stored","start":"`+time.Now().Add(-time.Hour).Format(time.RFC3339)+`"}`, 202), "id")
	f.await("/api/v1/backfills/"+id, "succeeded")

	const dashboard = "title: Test\nrows: [{panels: [{type: graph, unit: bytes, queries: [{expr: m, interval: 1m}]}]}]\n"
	c.check(f, "POST /api/v1/dashboards/import", dashboard, 200)
	version := field(c.check(f, "PUT /api/v1/dashboards/test", dashboard, 200), "version")
	c.check(f, "GET /api/v1/dashboards/test", "", 200)
	c.check(f, "DELETE /api/v1/dashboards/test?version="+version, "", 200)
	c.check(f, "GET /api/v1/dashboard_versions?dashboard=test&version="+version, "", 200)
	c.check(f, "DELETE /api/v1/dashboard_versions?dashboard=test", "", 200)

	c.check(f, "GET /api/v1/admin/drops/dry_run?label=job", "", 200)
	c.check(f, "POST /api/v1/admin/drops?metric=junk", "", 200)
	c.check(f, "POST /api/v1/admin/drops?label=junk", "", 200)
	c.check(f, "DELETE /api/v1/admin/drops?label=junk", "", 200)
	c.check(f, "DELETE /api/v1/admin/first_tenant", "", 204)
	c.check(f, "DELETE /api/v1/status/silent_senders?sender=unknown", "", 404)

	for _, target := range []string{"session", "admin/backup?name=test", "admin/tsdb/snapshot", "admin/recover", "admin/object_store/release", "admin/feature_level/raise", "admin/remote_write/resend", "admin/retention/dry_run?retention=1d", "admin/retention/confirm", "admin/tsdb/delete_series?match[]=m&dry_run=true"} {
		c.check(f, "POST /api/v1/"+target, "", 200)
	}
	c.check(f, "POST /api/v1/admin/tsdb/delete_series?match[]=c_total", "", 204)
	c.check(f, "POST /api/v1/admin/tsdb/clean_tombstones", "", 204)
}
