package app

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

// fakeAlertmanager keeps the last state of each alert, and silences.
type fakeAlertmanager struct {
	mu       sync.Mutex
	alerts   map[string]receivedAlert // by labels
	silences []fakeSilence
}

type receivedAlert struct {
	Labels, Annotations labels.Labels
	EndsAt              time.Time
	GeneratorURL        string
}

type fakeSilence struct {
	ID       string `json:"id"`
	Comment  string `json:"comment"`
	Status   struct{ State string }
	Matchers []struct {
		Name    string `json:"name"`
		Value   string `json:"value"`
		IsRegex bool   `json:"isRegex"`
	} `json:"matchers"`
}

func (s *fakeSilence) mutes(alert labels.Labels) bool {
	for _, m := range s.Matchers {
		kind := labels.MatchEqual
		if m.IsRegex {
			kind = labels.MatchRegexp
		}
		if !labels.MustNewMatcher(kind, m.Name, m.Value).Matches(alert.Get(m.Name)) {
			return false
		}
	}
	return s.Status.State == "active"
}

func (am *fakeAlertmanager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	am.mu.Lock()
	defer am.mu.Unlock()
	var response any = struct{}{}
	switch r.Method + " " + r.URL.Path {
	case "POST /api/v2/alerts":
		var list []receivedAlert
		_ = json.NewDecoder(r.Body).Decode(&list) // A test then misses the alerts.
		for _, a := range list {
			am.alerts[a.Labels.String()] = a
		}
	case "POST /api/v2/silences":
		var s fakeSilence
		_ = json.NewDecoder(r.Body).Decode(&s)
		s.ID = s.Comment
		s.Status.State = "active"
		am.silences = append(am.silences, s)
		response = map[string]string{"silenceID": s.ID}
	case "GET /api/v2/silences":
		response = am.silences
	case "GET /api/v2/alerts":
		response = []string{}
	default:
		am.silences = slices.DeleteFunc(am.silences, func(s fakeSilence) bool { return r.URL.Path == "/api/v2/silence/"+s.ID })
	}
	_ = json.NewEncoder(w).Encode(response)
}

// notified returns the sorted labels of the alerts that fire, are not silenced, and have an annotation "from" with a value.
func (am *fakeAlertmanager) notified(from string) (list []string) {
	am.mu.Lock()
	defer am.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(am.alerts)) {
		a := am.alerts[key]
		muted := slices.ContainsFunc(am.silences, func(s fakeSilence) bool { return s.mutes(a.Labels) })
		if a.EndsAt.After(time.Now()) && !muted && a.Annotations.Get("from") == from {
			list = append(list, key)
		}
	}
	return list
}

// company is a server or a cluster with teams. Each token is its own secret.
type company struct {
	t     *testing.T
	am    *fakeAlertmanager
	urls  []string
	files []*atomic.Pointer[string]
}

// token returns an entry of tokens. more has further keys.
func token(name, role, more string) string {
	return fmt.Sprintf("- {name: %s, sha256: '%x', role: %s, %s}\n", name, sha256.Sum256([]byte(name)), role, more)
}

// startCompany starts one node for each configuration file, which must end within the list of tokens.
func startCompany(t *testing.T, files ...string) *company {
	c := &company{t: t, am: &fakeAlertmanager{alerts: map[string]receivedAlert{}}, urls: make([]string, len(files))}
	am := httptest.NewServer(c.am)
	t.Cleanup(am.Close)
	var peers []string
	for i := range files {
		peers = append(peers, fmt.Sprintf("n%d=%s", i, testport.Addr(t)))
	}
	var started sync.WaitGroup
	for i, text := range files {
		flags := testFlags(t.TempDir(), "self-scrape-interval", "0", "rule-interval", "1s", "alertmanagers", am.URL, "webhook-allow", "127.0.0.0/8")
		if len(files) > 1 {
			maps.Copy(flags, map[string]string{"cluster-node": fmt.Sprint("n", i), "cluster-peers": strings.Join(peers, ","), "shards": "2", "consistency": "linearizable"})
		}
		file := &atomic.Pointer[string]{}
		file.Store(&text)
		c.files = append(c.files, file)
		started.Add(1)
		ready := sync.OnceFunc(started.Done)
		node := Config{Log: t.Output(), Settings: func() (*config.Config, error) {
			text := *file.Load()
			if text != "" {
				text += token("admin", "admin", "")
			}
			return config.Load([]byte(text), flags)
		}}
		node.OnReady = func(addr string) {
			c.urls[i] = "http://" + addr
			ready()
		}
		t.Cleanup(wiring.Background(func(ctx context.Context) {
			defer ready()
			if err := Run(ctx, node); err != nil {
				t.Errorf("n%d: %v", i, err)
			}
		}))
	}
	started.Wait()
	require.False(t, t.Failed(), "all nodes must start")
	return c
}

func (c *company) reload(node int, file string) {
	c.files[node].Store(&file)
	c.as("admin").on(node).expect(200, "POST", "/-/reload", "")
}

// refuseReload requires that a reload fails, and returns the error.
func (c *company) refuseReload(node int, file string) string {
	c.files[node].Store(&file)
	return c.as("admin").on(node).expect(500, "POST", "/-/reload", "")
}

// member sends requests to one node of a company.
type member struct {
	*company
	token, tenant string
	node          int
	userAgent     string
}

func (c *company) as(token string) member { return member{company: c, token: token} }

func (m member) on(node int) member {
	m.node = node
	return m
}

func (m member) in(tenant string) member {
	m.tenant = tenant
	return m
}

func (m member) send(method, target, body string) (int, string) {
	m.t.Helper()
	req, err := http.NewRequest(method, m.urls[m.node]+target, strings.NewReader(body))
	require.NoError(m.t, err)
	req.Header.Set("Authorization", "Bearer "+m.token)
	req.Header.Set("User-Agent", m.userAgent)
	if m.tenant != "" {
		req.Header.Set("X-Scope-OrgID", m.tenant)
	}
	res, err := http.DefaultClient.Do(req)
	require.NoError(m.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(m.t, err)
	return res.StatusCode, string(text)
}

// expect requires a status and returns the body. It retries while a cluster is electing leaders.
func (m member) expect(want int, method, target, body string) (text string) {
	m.t.Helper()
	var status int
	m.until(method+" "+target, func() (bool, any) {
		status, text = m.send(method, target, body)
		return status == want || status != http.StatusServiceUnavailable, text
	})
	require.Equal(m.t, want, status, "%s %s as %s: %s", method, target, m.token, text)
	return text
}

func (m member) get(target string) string {
	m.t.Helper()
	return m.expect(200, "GET", target, "")
}

// until calls check until it returns true. Its other result describes the current state.
func (c *company) until(what string, check func() (bool, any)) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		done, state := check()
		if done {
			return
		}
		require.True(c.t, time.Now().Before(deadline), "timed out waiting for %s: %v", what, state)
	}
}

func (m member) await(target, want string) (text string) {
	m.t.Helper()
	m.until(want+" in "+target, func() (bool, any) {
		text = m.get(target)
		return strings.Contains(text, want), text
	})
	return text
}

// write stores samples in the text format.
func (m member) write(lines ...string) {
	m.t.Helper()
	m.expect(204, "POST", "/api/v1/import/prometheus", strings.Join(lines, "\n")+"\n")
}

// save stores a group in the namespace ns.
func (m member) save(status int, group, rules string) string {
	m.t.Helper()
	return m.expect(status, "POST", "/config/v1/rules/ns", fmt.Sprintf("{name: %s, rules: [%s]}", group, rules))
}

// query returns the sorted labels and values of the result of an instant query.
func (m member) query(expr string) (list []string) {
	m.t.Helper()
	var response struct {
		Data struct {
			Result []struct {
				Metric labels.Labels
				Value  [2]any
			}
		}
	}
	require.NoError(m.t, json.Unmarshal([]byte(m.get("/api/v1/query?query="+url.QueryEscape(expr))), &response))
	for _, s := range response.Data.Result {
		list = append(list, fmt.Sprint(s.Metric, " ", s.Value[1]))
	}
	slices.Sort(list)
	return list
}

func (m member) awaitResult(expr string, want ...string) {
	m.t.Helper()
	m.until(fmt.Sprint(expr, " to be ", want), func() (bool, any) {
		got := m.query(expr)
		return slices.Equal(got, want), got
	})
}

func (c *company) awaitNotified(from string, want ...string) {
	c.t.Helper()
	c.until(fmt.Sprint("the alerts ", want), func() (bool, any) {
		got := c.am.notified(from)
		return slices.Equal(got, want), got
	})
}

// awaitDelivery waits until Alertmanager has received every active alert. No rule may have a pending period.
func (c *company) awaitDelivery() {
	c.t.Helper()
	var response struct {
		Data struct{ Alerts []receivedAlert }
	}
	require.NoError(c.t, json.Unmarshal([]byte(c.as("admin").get("/api/v1/alerts")), &response))
	for _, alert := range response.Data.Alerts {
		c.until("the delivery of an alert", func() (bool, any) {
			c.am.mu.Lock()
			defer c.am.mu.Unlock()
			_, received := c.am.alerts[alert.Labels.String()]
			return received, alert.Labels
		})
	}
}

// listedGroup is a group in /api/v1/rules, without what differs between evaluations, except for LastEvaluation.
type listedGroup struct {
	Name           string
	LastEvaluation time.Time
	Rules          []struct {
		Name, Query, Health, LastError, State string
		Alerts                                []struct{ Labels, Annotations map[string]string }
	}
}

func (m member) groups() []listedGroup {
	m.t.Helper()
	var response struct {
		Data struct{ Groups []listedGroup }
	}
	require.NoError(m.t, json.Unmarshal([]byte(m.get("/api/v1/rules")), &response))
	return response.Data.Groups
}

// awaitEvaluations waits until every group, except those of SLOs, has begun and finished n more evaluations.
func (c *company) awaitEvaluations(n int) {
	c.t.Helper()
	for range n {
		since := time.Now()
		c.until("an evaluation of every group", func() (bool, any) {
			groups := c.as("admin").groups()
			return !slices.ContainsFunc(groups, func(g listedGroup) bool { return g.LastEvaluation.Before(since) && !strings.HasPrefix(g.Name, "slo: ") }), groups
		})
	}
}
