package app

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

var isolationSeed = flag.Uint64("isolation-seed", 1, "seed of the scopes and data of TestIsolation")

// isolationChecks has a check for each path of the route table that a scoped client can use. Paths are
// checked in the order of the table, on the same servers.
type isolationChecks map[string]func(*isolation)

// allIsolationChecks combines the checks of all areas.
func allIsolationChecks() isolationChecks {
	all := isolationChecks{}
	maps.Copy(all, publicIsolationChecks())
	maps.Copy(all, writeIsolationChecks())
	maps.Copy(all, teamIsolationChecks())
	maps.Copy(all, readIsolationChecks())
	maps.Copy(all, liveIsolationChecks())
	all["/api/v1/import/limit"] = func(w *isolation) {
		for _, c := range w.clients {
			_, text := w.send(w.url, c.token, "GET", "/api/v1/import/limit", "")
			require.Regexp(w.t, `"data":\{"applies":false,"end":\d+,"now":\d+\}`, text)
		}
	}
	all["/api/v1/status/push_groups"] = (*isolation).listsOnlyOwnPushGroups
	all["/api/v1/status/silent_senders"] = (*isolation).countsOnlyOwnSilentTargets
	return all
}

// publicIsolationChecks lists the routes that require no credentials. They must not reveal any series.
func publicIsolationChecks() isolationChecks {
	checks := isolationChecks{}
	for _, path := range strings.Fields("/api/v1/session /api/v1/login /api/v1/live/client.js /api/v1/live/origin /query /licences.txt /assets/ /-/healthy /-/ready /-/primary /health /ping /ready") {
		checks[path] = func(w *isolation) {
			for _, c := range w.clients {
				_, text := w.send(w.url, c.token, "GET", path, "")
				require.Empty(w.t, seriesID.FindString(text))
			}
		}
	}
	return checks
}

//tier:long
func TestIsolation(t *testing.T) { walkRoutes(startIsolation(t, 1)) }

//tier:long
func TestIsolationInCluster(t *testing.T) { walkRoutes(startIsolation(t, 5)) }

// walkRoutes requires that each route either rejects scoped clients or has a check. Most checks compare
// responses with those of a server that has only the client's series.
func walkRoutes(world *isolation) {
	world.teams = startTeamIsolation(world)
	checks, done := allIsolationChecks(), map[string]bool{}
	for _, r := range allRoutes(world.t) {
		world.t.Run(strings.Join(r.Methods, ",")+" "+r.Path, func(t *testing.T) {
			w := *world
			w.t = t
			if !r.Scoped && r.Role != api.Public {
				w.requireForbidden(&r)
			} else if !done[r.Path] {
				require.NotNil(t, checks[r.Path], "add a check for this route to allIsolationChecks")
				done[r.Path] = true
				checks[r.Path](&w)
			}
		})
	}
}

// isolation is a server or cluster that several scoped clients share.
type isolation struct {
	t       *testing.T
	url     string   // of the shared server, or of its first node
	urls    []string // of all nodes
	nodes   int
	now     int64 // Unix seconds; the stored samples are older
	series  []labels.Labels
	clients []*scopedClient
	teams   *teamIsolation
	file    *atomic.Pointer[string] // the configuration file of the shared server
}

// scopedClient has a token with the admin role, a team of the same name, and a scope.
type scopedClient struct {
	token     string
	selectors []string
	reference string // URL of a server that has only the series in the scope, and requires no credentials
}

// sees reports whether a series is in the scope. It does not use the package that is under test.
func (c *scopedClient) sees(ls labels.Labels) bool {
	return slices.ContainsFunc(c.selectors, func(s string) bool {
		ms, err := parser.NewParser(parser.Options{}).ParseMetricSelector(s)
		return err == nil && labels.Selector(ms).Matches(ls)
	})
}

// owns reports whether a series matches a selector of the client that no other client has.
func (w *isolation) owns(c *scopedClient, ls labels.Labels) bool {
	own := slices.DeleteFunc(slices.Clone(c.selectors), func(s string) bool {
		return slices.ContainsFunc(w.clients, func(other *scopedClient) bool { return other != c && slices.Contains(other.selectors, s) })
	})
	return (&scopedClient{selectors: own}).sees(ls)
}

// seriesID matches the value of the label id, which is unique to each of isolation.series.
var seriesID = regexp.MustCompile(`sid\d\d`)

// randomScopes returns a client with one selector, one with several values of a label, and two with random unions.
func randomScopes(r *rand.Rand) []*scopedClient {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	namespace := func() string {
		return pick(`namespace="shop-a"`, `namespace=~"shop-.*"`, `namespace!="bank"`, `namespace!~"shop-.*"`, `namespace=""`)
	}
	job := func() string { return pick(`job="node"`, `job="api"`, `job!="api"`) }
	env := func() string { return pick(`env="prod"`, `env=~"dev|"`, `env!=""`) }
	return []*scopedClient{
		{token: "one", selectors: []string{"{" + namespace() + "," + pick(job(), env()) + "}"}},
		{token: "values", selectors: []string{`{namespace="shop-b"}`, pick(`{namespace="bank"}`, `{namespace=""}`)}},
		{token: "two", selectors: []string{"{" + namespace() + "}", "{" + job() + "}"}},
		{token: "three", selectors: []string{"{" + namespace() + "," + env() + "}", "{" + job() + "," + env() + "}", `{namespace="bank",` + job() + "}"}},
	}
}

func startIsolation(t *testing.T, nodes int) *isolation {
	r := rand.New(rand.NewPCG(*isolationSeed, uint64(nodes)))
	w := &isolation{t: t, nodes: nodes, now: time.Now().Unix(), clients: randomScopes(r), file: &atomic.Pointer[string]{}}
	common := []string{"self-scrape-interval", "0", "dashboard-cache-life", "1h", "live-delay", "50ms", "promql-features", "promql-experimental-functions"}
	file := fmt.Sprintf("tokens:\n- {name: admin, sha256: '%x', role: admin}\n", sha256.Sum256([]byte(fixtureToken)))
	for _, c := range w.clients {
		t.Logf("the scope of %s is %s", c.token, c.selectors)
		file += fmt.Sprintf("- {name: %s, team: %[1]s, sha256: '%x', role: admin, scope: ['%s']}\n", c.token, sha256.Sum256([]byte(c.token)), strings.Join(c.selectors, "', '"))
		addr, _ := runServer(t, testConfig(t, t.TempDir(), common...))
		c.reference = "http://" + addr
	}
	w.file.Store(&file)
	w.startShared(common)

	for _, namespace := range []string{"shop-a", "shop-b", "bank", ""} {
		for _, job := range []string{"node", "api"} {
			for _, env := range []string{"prod", "dev", ""} {
				b := labels.NewBuilder(labels.FromStrings("id", fmt.Sprintf("sid%02d", len(w.series)), "job", job))
				w.series = append(w.series, b.Set("namespace", namespace).Set("env", env).Labels())
			}
		}
	}
	w.writeHistory(r)
	return w
}

// startShared starts the shared server. In a cluster, each node lacks some shards.
func (w *isolation) startShared(common []string) {
	var peers []string
	for i := 0; i < w.nodes && w.nodes > 1; i++ {
		peers = append(peers, fmt.Sprintf("n%d=%s", i, testport.Addr(w.t)))
	}
	configOf := func(i int) Config {
		flags := testFlags(w.t.TempDir(), common...)
		if w.nodes > 1 {
			maps.Copy(flags, map[string]string{"cluster-node": fmt.Sprint("n", i), "cluster-peers": strings.Join(peers, ","), "shards": "4", "consistency": "linearizable"})
		}
		return Config{Log: w.t.Output(), Settings: func() (*config.Config, error) { return config.Load([]byte(*w.file.Load()), flags) }}
	}
	ready := make(chan string, 2*w.nodes)
	for i := 1; i < w.nodes; i++ {
		c := configOf(i)
		c.OnReady = func(addr string) { ready <- addr }
		w.t.Cleanup(wiring.Background(func(ctx context.Context) {
			if err := Run(ctx, c); err != nil {
				w.t.Logf("n%d: %v", i, err)
				ready <- "" // requests to it fail
			}
		}))
	}
	addr, _ := runServer(w.t, configOf(0))
	w.url = "http://" + addr
	for w.urls = []string{w.url}; len(w.urls) < w.nodes; {
		w.urls = append(w.urls, "http://"+<-ready)
	}
}

// writeHistory stores an hour of samples. Each series also has a metric, metadata and a label name of its own.
func (w *isolation) writeHistory(r *rand.Rand) {
	samples := func(name, exemplar string, ls labels.Labels) (text string) {
		base := r.IntN(1000)
		for age := 3605; age > 0; age -= 60 {
			value := base + (3605-age)*(1+base%7)
			if name == "m" { // It changes during the last 10 minutes.
				value = base + map[bool]int{true: 5000 + 3*base}[age < 600]
			}
			text += fmt.Sprintf("%s%s %d %d", name, openMetricsLabels(ls), value, w.now-int64(age))
			if exemplar != "" && age < 60 {
				text += fmt.Sprintf(" # {trace_id=%q} 1 %d", exemplar, w.now-int64(age))
			}
			text += "\n"
		}
		return text
	}
	with := func(ls labels.Labels, name, value string) labels.Labels {
		return labels.NewBuilder(ls).Set(name, value).Labels()
	}
	w.write(func(ls labels.Labels) string {
		id := ls.Get("id")
		return "# TYPE m gauge\n# HELP m Shared.\n" + samples("m", "", ls) + "# TYPE c counter\n" + samples("c_total", id, ls) +
			fmt.Sprintf("# TYPE only_%s counter\n# HELP only_%[1]s Private.\n", id) + samples("only_"+id+"_total", "", with(ls, "label_"+id, "1")) +
			samples("pair", "", with(ls, "__replica__", "a")) + samples("pair", "", with(ls, "__replica__", "b")) +
			samples("target_info", "", with(with(ls, "instance", id), "data", id)) + samples("described", "", with(ls, "instance", id))
	})
}

func openMetricsLabels(ls labels.Labels) string { return strings.ReplaceAll(ls.String(), ", ", ",") }

// write stores OpenMetrics text for each series, on the shared server and on the reference servers that have the series.
func (w *isolation) write(text func(labels.Labels) string) {
	bodies := map[string]string{}
	for _, ls := range w.series {
		lines := text(ls)
		bodies[w.url] += lines
		for _, c := range w.clients {
			if c.sees(ls) {
				bodies[c.reference] += lines
			}
		}
	}
	for url, body := range bodies {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) { // A cluster may be electing leaders.
			status, response := w.send(url, fixtureToken, "POST", "/api/v1/import/prometheus", body+"# EOF\n")
			if status != http.StatusServiceUnavailable || time.Now().After(deadline) {
				require.Equal(w.t, http.StatusNoContent, status, response)
				break
			}
		}
	}
}

// open sends a request. The caller must close the response body.
func (w *isolation) open(url, token, method, target, body string) *http.Response {
	w.t.Helper()
	req, err := http.NewRequest(method, url+target, strings.NewReader(body))
	require.NoError(w.t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	res, err := (&http.Client{Timeout: 2 * time.Minute}).Do(req)
	require.NoError(w.t, err)
	return res
}

// send is like open, but returns the status and the body.
func (w *isolation) send(url, token, method, target, body string) (int, string) {
	w.t.Helper()
	res := w.open(url, token, method, target, body)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(w.t, err)
	return res.StatusCode, string(text)
}

// volatile matches the fields of a response that differ between any two requests.
var volatile = regexp.MustCompile(`"(seconds|uptime_seconds|[a-zA-Z]+Time)":[-+.e\d]+|^\{"timestamp":"[^"]*"|"requestId":"\w+"|"health":\{[^}]*\}`)

// same requires that each client gets the same response as from its reference server, with the given status unless
// that is 0. The other clients and an administrator send the request too, several times, so that all caches are warm.
func (w *isolation) same(status int, method, target, body string) {
	w.t.Helper()
	wantStatus, want := make([]int, len(w.clients)), make([]string, len(w.clients))
	for i, c := range w.clients {
		wantStatus[i], want[i] = w.send(c.reference, "", method, target, body)
	}
	for range 3 {
		w.send(w.url, fixtureToken, method, target, body)
		for i, c := range w.clients {
			gotStatus, got := w.send(w.url, c.token, method, target, body)
			require.Equal(w.t, volatile.ReplaceAllString(want[i], ""), volatile.ReplaceAllString(got, ""), "%s %s as %s", method, target, c.token)
			require.Equal(w.t, wantStatus[i], gotStatus, "%s %s as %s", method, target, c.token)
			require.True(w.t, status == 0 || status == gotStatus, "%s %s: status %d: %s", method, target, gotStatus, got)
		}
	}
}

// visible returns the sorted IDs of the series in the scope of a client.
func (w *isolation) visible(c *scopedClient) (ids []string) {
	for _, ls := range w.series {
		if c.sees(ls) {
			ids = append(ids, ls.Get("id"))
		}
	}
	return ids
}

// idsIn returns the sorted, distinct series IDs in a response.
func idsIn(text string) []string {
	return slices.Compact(slices.Sorted(slices.Values(seriesID.FindAllString(text, -1))))
}

func (w *isolation) requireForbidden(r *api.Route) {
	path, methods := regexp.MustCompile(`\{.*\}`).ReplaceAllString(r.Path, "x"), r.Methods
	if len(methods) == 0 { // the row of the methods that no other row lists
		methods = []string{"PATCH"}
	}
	for _, method := range methods {
		status, text := w.send(w.url, w.clients[0].token, method, path, "")
		require.Equal(w.t, http.StatusForbidden, status, "%s: %s", method, text)
		require.Contains(w.t, text, "restricted to a scope")
	}
}
