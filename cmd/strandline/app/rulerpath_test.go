package app

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// TestNamesWithSlashes sends the paths that a server receives from a proxy that decodes %2F.
func TestNamesWithSlashes(t *testing.T) {
	addr, _ := runServer(t, testConfig(t, t.TempDir()))
	f := &fixture{t: t, url: "http://" + addr}
	expect := func(status int, method, target, body string) string {
		t.Helper()
		res, text := f.request(method, target, body)
		require.Equal(t, status, res.StatusCode, "%s %s: %s", method, target, text)
		return text
	}
	const root, byParams = "/config/v1/rules/", "/api/v1/rule_groups"
	save := func(target, name string) string {
		t.Helper()
		return expect(202, "POST", target, "{name: '"+name+"', rules: [{record: one, expr: vector(1)}]}")
	}

	require.Contains(t, save(root+"a/b", "c"), `"id":"a%2Fb/c"`)
	require.Contains(t, expect(200, "GET", root+"a/b/c", ""), "name: c")
	require.Contains(t, expect(200, "GET", root+"a/b", ""), `"a/b":`)
	expect(404, "DELETE", root+"a/b%2Fc", "") // an escaped path is never reinterpreted
	expect(400, "DELETE", root+"a/b/c%2F", "")

	save(root+"a", "b/c")
	expect(409, "DELETE", root+"a/b/c", "")
	expect(202, "DELETE", root+"a/b%2Fc", "")

	save(root+"a", "b")
	expect(202, "DELETE", root+"a/b", "")
	expect(404, "DELETE", root+"a/b", "") // a retry must not delete the namespace a/b
	expect(200, "GET", root+"a%2Fb/c", "")

	for _, params := range []string{"", "?group=c", "?namespace=a/b&group="} {
		expect(400, "DELETE", byParams+params, "")
	}
	expect(405, "DELETE", root, "")
	expect(405, "DELETE", root+"a/../../../../api/v1/rule_group_versions", "")
	expect(202, "DELETE", byParams+"?namespace=a/b", "")

	require.Contains(t, save(byParams+"?namespace=/etc//x", "/y/"), `"id":"%2Fetc%2F%2Fx/%2Fy%2F"`)
	expect(202, "DELETE", byParams+"?namespace=/etc//x&group=/y/", "")
	require.Equal(t, "{}\n", expect(200, "GET", root, ""))

	const objective = `{"target":99,"good":"a","total":"b"}`
	require.Contains(t, expect(200, "PUT", "/api/v1/slo/I%2FO", objective), `"name":"I/O"`)
	for _, name := range []string{"%2FI%2FO", "I%2F%2FO", "x%2F..%2FI%2FO"} {
		expect(400, "DELETE", "/api/v1/slo/"+name, "")
	}
	expect(200, "DELETE", "/api/v1/slo/I/O", "")
}

// TestRulerReturnsEveryListedGroup sends the requests of Grafana's rule list.
func TestRulerReturnsEveryListedGroup(t *testing.T) {
	f := startFixture(t, "self-alerts", "true")
	f.await("/api/v1/rules", `"Always"`)
	_, text := f.request("GET", "/prometheus/api/v1/rules", "")
	var listed struct {
		Data struct {
			Groups []struct {
				File, Name string
				Rules      []struct{ Name, Query string }
			}
		}
	}
	require.NoError(t, json.Unmarshal([]byte(text), &listed))
	const root = "/prometheus/config/v1/rules/"
	files := map[string]bool{}
	for _, g := range listed.Data.Groups {
		files[g.File] = true
		namespace := root + url.PathEscape(g.File)
		target := namespace + "/" + url.PathEscape(g.Name)
		res, text := f.request("GET", target, "")
		require.Equal(t, 200, res.StatusCode, "%s: %s", target, text)
		var got rulefmt.RuleGroup
		require.NoError(t, yaml.Unmarshal([]byte(text), &got))
		require.Len(t, got.Rules, len(g.Rules), target)
		for i, r := range g.Rules {
			require.Equal(t, r.Name+" "+r.Query, got.Rules[i].Alert+got.Rules[i].Record+" "+got.Rules[i].Expr)
		}
		res, _ = f.request("POST", namespace, text)
		require.Equal(t, 409, res.StatusCode, "saving %s", target)
		res, _ = f.request("DELETE", target, "")
		require.Equal(t, 409, res.StatusCode, "deleting %s", target)
	}
	require.Len(t, files, 3, "a rule file, an SLO and the built-in alerts")
	_, text = f.request("GET", root, "")
	require.Equal(t, "{}\n", text)
}

func TestGrafanaDoesNotCopyGroupOfAnotherTeam(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "teams: [{name: shop, scope: ['{namespace=\"shop\"}']}]\ntokens:\n"+token("shop", "editor", "team: shop"))
	const rule = `{record: total, expr: sum(errors)}`
	c.as("shop").save(202, "g", rule)
	grafana := c.as("admin")
	grafana.userAgent = "Grafana/12.0.0"
	grafana.await("/api/v1/rules", "sum(errors)")
	require.Contains(t, grafana.get("/config/v1/rules/ns/g"), "READ-ONLY")
	grafana.save(409, "g", rule)
	c.as("admin").save(202, "g", rule)
	grafana.save(202, "g", `{record: count, expr: count(errors)}`)
}
