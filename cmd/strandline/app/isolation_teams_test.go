package app

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// teamIsolation has a target, an alert, a rule, an SLO and a silence for each series. It is a separate server or
// cluster, because they write series that the reference servers do not have.
type teamIsolation struct {
	isolation
	peer string // URL of the exporter, Alertmanager and webhook receiver
}

func startTeamIsolation(world *isolation) *teamIsolation {
	w := &teamIsolation{isolation: *world}
	var silences []string
	for _, ls := range w.series {
		var matchers []string
		for name, value := range silenceLabels(ls) {
			matchers = append(matchers, fmt.Sprintf(`{"name":%q,"value":%q}`, name, value))
		}
		silences = append(silences, fmt.Sprintf(`{"id":%q,"status":{"state":"active"},"matchers":[%s]}`, ls.Get("id"), strings.Join(matchers, ",")))
	}
	peer := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("Content-Type", "text/plain; version=0.0.4")
		responses := map[string]string{"GET /metrics": "# HELP load Load.\nload 1\n", "GET /api/v2/silences": "[" + strings.Join(silences, ",") + "]", "POST /api/v2/silences": "{}"}
		_, _ = io.WriteString(rw, responses[r.Method+" "+r.URL.Path])
	}))
	w.t.Cleanup(peer.Close)
	w.peer = peer.URL

	file, scrape := *world.file.Load()+"slo:\n", "global: {scrape_interval: 2s}\nscrape_configs:\n"
	rules := "groups:\n- {name: shared, interval: 1s, rules: [{alert: Loaded, expr: load}]}\n- name: own\n  rules:\n"
	for _, ls := range w.series {
		id := ls.Get("id")
		file += fmt.Sprintf("- {name: %s, target: 99, good: none, total: none, labels: %s}\n", id, w.json(ls))
		scrape += fmt.Sprintf("- {job_name: %s, static_configs: [{targets: [%q], labels: %s}]}\n", id, peer.Listener.Addr(), w.json(ls))
		rules += fmt.Sprintf("  - {record: %s, expr: 'none{job=%q,namespace=%q,env=%q}'}\n", id, ls.Get("job"), ls.Get("namespace"), ls.Get("env"))
	}
	flags := []string{"self-scrape-interval", "0", "alertmanagers", peer.URL, "webhook-allow", "127.0.0.0/8"}
	for flag, text := range map[string]string{"scrape-config": scrape, "rule-files": rules} {
		name := filepath.Join(w.t.TempDir(), flag+".yml")
		require.NoError(w.t, os.WriteFile(name, []byte(text), 0o600))
		flags = append(flags, flag, name)
	}
	w.file = &atomic.Pointer[string]{}
	w.file.Store(&file)
	w.startShared(flags)
	return w
}

// silenceLabels returns the labels of a series, with empty values for those that only other series have.
func silenceLabels(ls labels.Labels) map[string]string {
	return map[string]string{"id": ls.Get("id"), "job": ls.Get("job"), "namespace": ls.Get("namespace"), "env": ls.Get("env")}
}

func (w *teamIsolation) json(v any) string {
	b, err := json.Marshal(v)
	require.NoError(w.t, err)
	return string(b)
}

func teamIsolationChecks() isolationChecks {
	lists := func(path string) func(*teamIsolation) { return func(w *teamIsolation) { w.checkList(path) } }
	checks := isolationChecks{}
	for path, check := range map[string]func(*teamIsolation){
		"/api/v1/rules":                 lists("/api/v1/rules?rule_group[]=own&rule_group[]=shared"),
		"/config/v1/rules":              func(w *teamIsolation) { w.checkStoredRules("/config/v1/rules?") },
		"/config/v1/rules/{namespace}":  func(w *teamIsolation) { w.checkStoredRules("/config/v1/rules/ns/g?") },
		"/api/v1/rule_groups":           func(w *teamIsolation) { w.checkStoredRules("/api/v1/rule_groups?") },
		"/api/v1/rule_group_versions":   func(w *teamIsolation) { w.checkStoredRules("/api/v1/rule_group_versions?id=ns/g") },
		"/api/v1/alerts":                lists("/api/v1/alerts"),
		"/api/v1/slo":                   lists("/api/v1/slo"),
		"/api/v1/slo/{name}":            (*teamIsolation).checkStoredSLOs,
		"/api/v1/slo_preview":           (*teamIsolation).checkSLOPreview,
		"/api/v1/query_coverage":        (*teamIsolation).checkQueryCoverage,
		"/api/v1/alert_preview":         (*teamIsolation).checkAlertPreview,
		"/api/v1/alert_delivery":        (*teamIsolation).checkAlertDelivery,
		"/api/v1/backfills":             func(w *teamIsolation) { w.checkBackfills("listed") },
		"/api/v1/backfills/{id}":        func(w *teamIsolation) { w.checkBackfills("opened") },
		"/api/v1/targets":               lists("/api/v1/targets"),
		"/api/v1/targets/metadata":      lists("/api/v1/targets/metadata"),
		"/api/v1/scrape_pools":          lists("/api/v1/scrape_pools"),
		"/api/v1/silences":              (*teamIsolation).checkSilenceCreation,
		"/api/v1/silences/{id}":         (*teamIsolation).checkSilenceExpiry,
		"/api/v1/alerts/subscribe":      (*teamIsolation).checkSubscriptionList,
		"/api/v1/alerts/subscribe/{id}": (*teamIsolation).checkSubscriptionAccess,
		"/api/v1/health/circuits":       (*teamIsolation).checkCircuits,
		"/api/v1/dashboards":            (*teamIsolation).checkDashboardList,
		"/api/v1/dashboards/{id}":       (*teamIsolation).checkDashboardAccess,
		"/api/v1/dashboard_versions":    (*teamIsolation).checkDashboardHistory,
		"/api/v1/dashboards/import": func(w *teamIsolation) {
			w.expect(w.clients[0].token, 200, "POST", "/api/v1/dashboards/import", "title: T")
		},
		"/api/v1/manual": func(w *teamIsolation) { // It is too large to compare repeatedly.
			require.Empty(w.t, idsIn(w.expect(w.clients[0].token, 200, "GET", "/api/v1/manual", "")))
		},
		"/api/v1/manual/search": func(w *teamIsolation) {
			require.Contains(w.t, w.expect(w.clients[0].token, 200, "GET", "/api/v1/manual/search?words=restore+a+backup", ""), `"anchor":"restoring-a-backup"`)
		},
		"/api/v1/notifications": func(w *teamIsolation) {
			require.JSONEq(w.t, `{"status":"success","data":[]}`, w.expect(w.clients[0].token, 200, "GET", "/api/v1/notifications", ""))
		},
		"/api/v1/notifications/live": func(w *teamIsolation) { w.expect(w.clients[0].token, 204, "GET", "/api/v1/notifications/live", "") },
	} {
		checks[path] = func(world *isolation) {
			w := *world.teams
			w.t = world.t
			check(&w)
		}
	}
	return checks
}

// expect requires a status and returns the body. It retries while a cluster is electing leaders.
func (w *teamIsolation) expect(token string, want int, method, target, body string) string {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if status, text := w.send(w.url, token, method, target, body); status != http.StatusServiceUnavailable || time.Now().After(deadline) {
			require.Equal(w.t, want, status, "%s %s as %s: %s", method, target, token, text)
			return text
		}
	}
}

// await repeats a GET request until done accepts the response, and returns that.
func (w *teamIsolation) await(token, target string, done func(string) bool) string {
	w.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		text := w.expect(token, 200, "GET", target, "")
		if done(text) {
			return text
		}
		require.True(w.t, time.Now().Before(deadline), "%s as %s: %s", target, token, text)
	}
}

// checkList requires that a response has all series for an administrator, and exactly its own for each client.
// It queries all nodes, because those that do not lead forward some requests.
func (w *teamIsolation) checkList(target string) {
	node := *w
	for _, node.url = range w.urls {
		node.await(fixtureToken, target, func(text string) bool { return len(idsIn(text)) == len(w.series) })
		for _, c := range w.clients {
			node.await(c.token, target, func(text string) bool { // Work can be moving between nodes.
				require.Subset(w.t, w.visible(c), idsIn(text), c.token)
				return slices.Equal(w.visible(c), idsIn(text))
			})
		}
	}
}

func (w *teamIsolation) checkSilenceCreation() {
	w.checkList("/api/v1/silences")
	for _, c := range w.clients {
		for _, ls := range w.series {
			body := `{"duration":"1h","comment":"c","labels":` + w.json(silenceLabels(ls)) + "}"
			w.expect(c.token, map[bool]int{true: 201, false: 400}[c.sees(ls)], "POST", "/api/v1/silences", body)
		}
	}
}

func (w *teamIsolation) checkSilenceExpiry() {
	for _, c := range w.clients {
		for _, ls := range w.series {
			status := 404
			if c.sees(ls) {
				status = map[bool]int{true: 200, false: 403}[w.owns(c, ls)]
			}
			w.expect(c.token, status, "DELETE", "/api/v1/silences/"+ls.Get("id"), "")
		}
	}
}

var subscriptionID = regexp.MustCompile(`"[0-9a-f]{16}"`)

// subscribe creates a subscription for each client until the check ends, and returns their IDs.
func (w *teamIsolation) subscribe() (ids []string) {
	body := `{"metric":"load","comparison":">","threshold":0,"interval":"1s","notification_method":"webhook","url":"` + w.peer + `"}`
	for _, c := range w.clients {
		id := strings.Trim(subscriptionID.FindString(w.expect(c.token, 201, "POST", "/api/v1/alerts/subscribe", body)), `"`)
		w.t.Cleanup(func() { w.expect(c.token, 200, "DELETE", "/api/v1/alerts/subscribe/"+id, "") })
		ids = append(ids, id)
	}
	return ids
}

func (w *teamIsolation) checkSubscriptionList() {
	for i, id := range w.subscribe() {
		c := w.clients[i]
		text := w.await(c.token, "/api/v1/alerts/subscribe", func(text string) bool { return len(idsIn(text)) >= len(w.visible(c)) })
		require.Equal(w.t, w.visible(c), idsIn(text))
		require.Equal(w.t, []string{`"` + id + `"`}, subscriptionID.FindAllString(text, -1))
	}
}

func (w *teamIsolation) checkSubscriptionAccess() {
	const path = "/api/v1/alerts/subscribe/"
	for i, id := range w.subscribe() {
		w.expect(w.clients[i].token, 200, "GET", path+id, "")
		other := w.clients[(i+1)%len(w.clients)].token
		for _, method := range []string{"GET", "DELETE"} {
			require.Contains(w.t, w.expect(other, 404, method, path+id, ""), "no such alert subscription")
		}
	}
}

// checkCircuits has an effect only on the node that delivers, which the first node of a cluster may not be.
func (w *teamIsolation) checkCircuits() {
	for i, id := range w.subscribe() {
		text := w.await(w.clients[i].token, "/api/v1/health/circuits", func(text string) bool {
			return strings.Contains(text, id) || strings.Contains(text, `"delivers":false`)
		})
		require.Subset(w.t, []string{`"` + id + `"`}, subscriptionID.FindAllString(text, -1))
	}
}

// saveDashboards creates a dashboard with the same ID for the administrator and for each client.
func (w *teamIsolation) saveDashboards(id string) {
	w.expect(fixtureToken, 200, "PUT", "/api/v1/dashboards/"+id, "title: owner_admin")
	for _, c := range w.clients {
		w.expect(c.token, 404, "GET", "/api/v1/dashboards/"+id, "")
		w.expect(c.token, 200, "PUT", "/api/v1/dashboards/"+id, "title: owner_"+c.token)
	}
}

// requireOwnDashboards requires that a response has the title of the client's dashboard and no other.
func (w *teamIsolation) requireOwnDashboards(c *scopedClient, target string) {
	titles := regexp.MustCompile(`owner_\w+`).FindAllString(w.expect(c.token, 200, "GET", target, ""), -1)
	require.Equal(w.t, []string{"owner_" + c.token}, slices.Compact(titles))
	w.expect(c.token, 403, "GET", target+"?team=", "")
}

func (w *teamIsolation) checkDashboardList() {
	w.saveDashboards("listed")
	for _, c := range w.clients {
		w.requireOwnDashboards(c, "/api/v1/dashboards")
	}
}

func (w *teamIsolation) checkDashboardAccess() {
	w.saveDashboards("opened")
	for _, c := range w.clients {
		w.requireOwnDashboards(c, "/api/v1/dashboards/opened")
	}
}

func (w *teamIsolation) checkDashboardHistory() {
	w.saveDashboards("deleted")
	w.expect(fixtureToken, 200, "DELETE", "/api/v1/dashboards/deleted", "")
	for _, c := range w.clients {
		w.expect(c.token, 404, "DELETE", "/api/v1/dashboard_versions?dashboard=deleted", "")
		w.expect(c.token, 200, "DELETE", "/api/v1/dashboards/deleted", "")
		w.requireOwnDashboards(c, "/api/v1/dashboard_versions")
	}
}
