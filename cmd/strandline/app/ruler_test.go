package app

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRulerAPI(t *testing.T) {
	dir := t.TempDir()
	addr, stop := runServer(t, testConfig(t, dir))
	f := &fixture{t: t, url: "http://" + addr}
	expect := func(status int, method, target, body string) string {
		t.Helper()
		res, text := f.request(method, target, body)
		require.Equal(t, status, res.StatusCode, "%s %s: %s", method, target, text)
		return text
	}
	const root, group = "/prometheus/config/v1/rules", "name: g\ninterval: 1s\nrules:\n    - record: one\n      expr: vector( 1 )\n"
	const namespace = root + "/a%2Fb"
	require.Contains(t, expect(200, "GET", "/prometheus/api/v1/status/buildinfo", ""), `"features":{"ruler_config_api":"true"}`)
	require.NotContains(t, expect(200, "GET", "/api/v1/status/buildinfo", ""), "features")
	require.Equal(t, "{}\n", expect(200, "GET", root, ""))
	require.Contains(t, expect(404, "GET", namespace, ""), "no rule groups found")
	require.Contains(t, expect(404, "GET", namespace+"/g", ""), "group does not exist")
	for _, body := range []string{"", "name: g", strings.Replace(group, "1 )", "1", 1), strings.Replace(group, "1s", "1ms", 1), group + "unknown: 1"} {
		expect(400, "POST", namespace, body)
	}
	expect(202, "POST", namespace, group)
	expect(409, "POST", namespace+"?version=0", group+"limit: 5")
	require.Equal(t, group, expect(200, "GET", "/config/v1/rules/a%2Fb/g", ""))
	f.await("/api/v1/query?query=one", `"one"`)

	require.NoError(t, stop())
	addr, _ = runServer(t, testConfig(t, dir))
	f.url = "http://" + addr
	require.Contains(t, expect(200, "GET", root, ""), `"a/b":`+"\n- name: g\n")
	f.await("/api/v1/rules", `"health":"ok"`)

	expect(202, "POST", namespace, group+"      paused: true\n")
	expect(202, "POST", namespace, group) // keeps the rule paused
	require.Contains(t, expect(200, "GET", "/api/v1/rule_groups", ""), `"paused":true`)
	f.await("/api/v1/rules", `"groups":[]`)
	expect(202, "DELETE", namespace, "")
	expect(404, "DELETE", namespace+"/g", "")
	require.Equal(t, 2, strings.Count(expect(200, "GET", "/api/v1/rule_group_versions?id=a%252Fb/g", ""), `"replaced"`))
}

// checkStoredRules saves a group with the same name for each client, and requires that target shows only the client's own.
func (w *teamIsolation) checkStoredRules(target string) {
	for _, c := range w.clients {
		for _, interval := range []string{"2s", "1s"} {
			w.expect(c.token, 202, "POST", "/config/v1/rules/ns", fmt.Sprintf("{name: g, interval: %s, rules: [{record: copy, expr: load, labels: {by: owner_%s}}]}", interval, c.token))
		}
	}
	for _, c := range w.clients {
		owners := regexp.MustCompile(`(?:owner_|"author":")(\w+)`).FindAllStringSubmatch(w.expect(c.token, 200, "GET", target, ""), -1)
		require.NotEmpty(w.t, owners)
		for _, m := range owners {
			require.Equal(w.t, c.token, m[1])
		}
		w.expect(c.token, 403, "GET", target+"&team=", "")
		w.await(fixtureToken, `/api/v1/series?match[]=copy{by="owner_`+c.token+`"}`, func(text string) bool {
			require.Subset(w.t, w.visible(c), idsIn(text))
			return slices.Equal(w.visible(c), idsIn(text))
		})
	}
	for _, c := range w.clients {
		w.expect(c.token, 202, "DELETE", "/config/v1/rules/ns/g", "")
	}
}
