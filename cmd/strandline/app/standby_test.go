package app

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

// standbyPair is two servers with authentication. first starts as the primary.
type standbyPair struct {
	first, second *standbySide
	link          struct {
		sync.RWMutex
		partitioned bool
	}
}

// partition interrupts or restores the link. It waits for the requests in flight.
func (p *standbyPair) partition(partitioned bool) {
	p.link.Lock()
	defer p.link.Unlock()
	p.link.partitioned = partitioned
}

type standbySide struct {
	*fixture
	name     string
	flags    map[string]string
	settings string
	stop     func() error
	markers  int
}

// newStandbyPair does not start the servers. extra has names and values of flags for both.
func newStandbyPair(t *testing.T, extra ...string) *standbyPair {
	p := &standbyPair{}
	secret := filepath.Join(t.TempDir(), "standby.token")
	require.NoError(t, os.WriteFile(secret, []byte("shared\n"), 0o600))
	newSide := func(name string) (_ *standbySide, peerURL string) {
		addr := testport.Addr(t)
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
		proxy.ErrorLog = log.New(io.Discard, "", 0)
		link := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p.link.RLock()
			defer p.link.RUnlock()
			if p.link.partitioned {
				http.Error(w, "partitioned", http.StatusBadGateway)
				return
			}
			proxy.ServeHTTP(w, r)
		}))
		t.Cleanup(link.Close)
		common := []string{"listen", addr, "standby-token-file", secret, "retention", "0", "self-scrape-interval", "0"}
		return &standbySide{
			fixture: &fixture{t: t, url: "http://" + addr},
			name:    name,
			flags:   testFlags(t.TempDir(), slices.Concat(common, extra)...),
			settings: fmt.Sprintf("tokens: [{name: test, sha256: \"%x\", role: admin}]\n", sha256.Sum256([]byte(fixtureToken))) +
				"write-relabel-configs: [{source_labels: [__name__, hops], regex: 'relabeled;(.*)', target_label: hops, replacement: '${1}x'}]\n",
		}, link.URL
	}
	var firstURL, secondURL string
	p.first, firstURL = newSide("first")
	p.second, secondURL = newSide("second")
	p.first.flags["standby-at"] = secondURL
	p.second.flags["standby-of"] = firstURL
	return p
}

func (s *standbySide) start() *standbySide {
	_, s.stop = runServer(s.t, Config{Log: s.t.Output(), Settings: func() (*config.Config, error) { return config.Load([]byte(s.settings), s.flags) }})
	return s
}

func (s *standbySide) must(status int, method, target, body string) string {
	s.t.Helper()
	res, text := s.request(method, target, body)
	require.Equal(s.t, status, res.StatusCode, "%s %s: %s", method, target, text)
	return text
}

func (s *standbySide) write(format string, args ...any) {
	s.t.Helper()
	s.must(http.StatusNoContent, "POST", "/api/v1/import", fmt.Sprintf(format, args...)+"\n")
}

func (s *standbySide) export(selector string) []string {
	s.t.Helper()
	return slices.Sorted(strings.Lines(s.must(http.StatusOK, "GET", "/api/v1/export?start=0&match[]="+url.QueryEscape(selector), "")))
}

// awaitCopy waits until the standby has the samples of all shards that s has stored so far.
func (s *standbySide) awaitCopy(to *standbySide) {
	s.t.Helper()
	to.await(standby.StatusPath, `"role":"standby"`)
	for range 2 { // The first markers can be in the same step as earlier samples.
		s.markers++
		for i := range 8 {
			s.write("marker{side=%q,n=\"%d\"} %d", s.name, i, s.markers)
		}
		to.await("/api/v1/query?query="+url.QueryEscape(fmt.Sprintf("count(marker{side=%q} == %d)", s.name, s.markers)), `"8"]`)
	}
}

// awaitDeletions is like awaitCopy, but includes the deletions and the samples that wait for them.
func (s *standbySide) awaitDeletions(to *standbySide) {
	s.t.Helper()
	began := time.Now()
	s.awaitCopy(to)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		elapsed := time.Since(began).Seconds()
		text := s.must(http.StatusOK, "GET", standby.StatusPath, "")
		var response struct{ Data standby.Status }
		require.NoError(s.t, json.Unmarshal([]byte(text), &response))
		if lag := response.Data.LagSeconds; lag != nil && *lag < elapsed-1 {
			return
		}
		require.True(s.t, time.Now().Before(deadline), "the standby is still behind: %s", text)
	}
}

//tier:long
func TestStandbyReceivesEverything(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "external-labels", "region=eu", "max-series-per-metric", "50")
	a := p.first.start()
	const halfHour = 1_600_002_000_000
	downsampled := func(name string) {
		a.write(`{"metric":{"__name__":%q},"values":[1,5],"timestamps":[%d,%d],"downsampled":{"dropped":[3,0],"excess":[6,0],"before":%d}}`,
			name, halfHour, halfHour+240_000, halfHour+1_800_000)
	}
	a.write(`history{region="eu"} 1 1500000000000`)
	downsampled("downsampled_history")
	a.write(`{"metric":{"__name__":"deltas"},"values":[3],"timestamps":[1500000000000],"temporality":"delta"}`)
	a.must(http.StatusAccepted, "POST", "/config/v1/rules/test", "{name: removed, rules: [{alert: A, expr: none}]}")
	require.NoError(t, a.stop())
	a.start()
	b := p.second
	b.flags["max-series-per-metric"] = "10"
	b.start()
	a.awaitCopy(b)
	b.await("/api/v1/rules", "removed")
	b.await("/api/v1/metadata", "deltas")

	for _, request := range [][3]string{
		{"POST", "/api/v1/import", "m 1\n"},
		{"POST", "/api/v1/admin/tsdb/delete_series?match[]=history"},
		{"POST", "/api/v1/admin/drops?metric=junk"},
		{"DELETE", "/config/v1/rules/test"},
		{"PUT", "/api/v1/dashboards/test", `{"title": "Test", "rows": [{"panels": [{"type": "graph", "queries": [{"expr": "m"}]}]}]}`},
	} {
		require.Contains(t, b.must(http.StatusServiceUnavailable, request[0], request[1], request[2]), "is a standby")
	}
	b.must(http.StatusForbidden, "POST", "/api/v1/standby/write", "")

	downsampled("downsampled_import")
	a.write("relabeled 1")
	a.write("corrected 1 1700000000000")
	for i := range 50 {
		a.write(`pods{pod="%d"} 1`, i)
	}
	a.awaitCopy(b)
	p.partition(true)
	a.write("corrected 2 1700000001000")
	a.must(http.StatusNoContent, "POST", "/api/v1/admin/tsdb/delete_series?match[]=corrected", "")
	a.write("corrected 3 1700000002000")
	a.must(http.StatusAccepted, "DELETE", "/config/v1/rules/test", "")
	a.must(http.StatusOK, "PUT", "/api/v1/dashboards/test", `{"title": "Mirrored", "rows": [{"panels": [{"type": "graph", "queries": [{"expr": "m"}]}]}]}`)
	p.partition(false)
	a.awaitDeletions(b)

	require.Equal(t, a.export(`{__name__=~".+"}`), b.export(`{__name__=~".+"}`))
	require.Len(t, b.export("pods"), 50)
	require.Contains(t, b.export("corrected")[0], `"values":[3]`)
	require.Contains(t, b.export("downsampled_history")[0], `"dropped":[3,0]`)
	b.await("/api/v1/dashboards/test", "Mirrored")
	b.await("/api/v1/rules", `"groups":[]`)
}

//tier:long
func TestStandbyTakesOverAlerts(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "rule-interval", "1s", "alert-resend-delay", "1s")
	requests := map[*standbySide]*atomic.Int64{}
	for _, s := range []*standbySide{p.first, p.second} {
		count := new(atomic.Int64)
		outside := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if isProbe := r.ContentLength == int64(len("[]")); !isProbe {
				count.Add(1)
			}
		}))
		t.Cleanup(outside.Close)
		file := filepath.Join(t.TempDir(), "prometheus.yml")
		const text = "scrape_configs: [{job_name: a, scrape_interval: 1s, static_configs: [{targets: [%q]}]}]\nremote_write: [{url: %q}]\n"
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, text, outside.Listener.Addr(), outside.URL), 0o600))
		s.flags["config.file"] = file
		s.flags["remote-write"] = "true"
		s.flags["alertmanagers"] = outside.URL
		requests[s] = count
	}
	b := p.second.start()
	require.Contains(t, b.must(http.StatusConflict, "POST", standby.PromotePath, ""), "has not received the history")
	a := p.first.start()
	a.must(http.StatusAccepted, "POST", "/config/v1/rules/test", "{name: g, rules: [{alert: A, expr: 'count(up)', for: 3s}]}")
	a.await("/api/v1/alerts", `"state":"firing"`)
	a.must(http.StatusOK, "PUT", "/api/v1/dashboards/test", `{"title": "Later", "rows": [{"panels": [{"type": "graph", "queries": [{"expr": "m"}]}]}]}`)
	b.await("/api/v1/dashboards/test", "Later")
	a.awaitCopy(b)
	require.Zero(t, requests[b].Load(), "a standby neither scrapes, notifies nor forwards")
	b.await("/metrics", "strandline_standby_peer_unreachable 0")
	require.NoError(t, a.stop())
	b.await("/metrics", "strandline_standby_peer_unreachable 1")
	b.await(standby.StatusPath, "the primary is unreachable")
	b.await("/api/v1/notifications", "the primary is unreachable")

	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
	promoted := time.Now().Unix() + 1
	b.await("/api/v1/alerts", `"state":"firing"`)
	for _, name := range []string{"up", "ALERTS"} {
		b.await(fmt.Sprintf("/api/v1/query?query=timestamp(%s)>%d", name, promoted), `"value"`)
	}
	pending := `/api/v1/query?query=count_over_time(ALERTS{alertstate="pending"}[1h])&time=` + fmt.Sprint(promoted+600)
	afterPromotion := b.must(http.StatusOK, "GET", pending, "")

	p.partition(true)
	a.flags["isolated"] = "true"
	a.start()
	require.Equal(t, a.must(http.StatusOK, "GET", pending, ""), afterPromotion, "the alert was not pending again")
	require.NoError(t, a.stop())
	p.partition(false)

	a.flags["isolated"] = "false"
	a.flags["remote-write"] = "false"
	before := requests[a].Load()
	a.start()
	b.awaitCopy(a)
	require.Equal(t, before, requests[a].Load(), "a former primary neither scrapes nor notifies")
}

//tier:long
func TestStandbyMergesAfterPartition(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	a := p.first.start()
	b := p.second.start()
	a.write("kept 1 1700000000000")
	a.write("overwritten 1 1600000000000")
	a.awaitCopy(b)
	a.awaitCopy(b) // Meanwhile, the cursors of the standby skip these samples.
	p.partition(true)
	a.write("overwritten 2 1600000000000")
	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")

	now := time.Now().UnixMilli()
	a.write("secret 1 %d", now)
	a.write("result 0 %d\nresult 7 %d", now, now+1)
	b.write("result 12 %d", now)
	a.write("corrected 0 1700000000000")
	b.write("corrected 12 1700000000000")
	b.must(http.StatusNoContent, "POST", "/api/v1/admin/tsdb/delete_series?match[]=secret", "")
	a.must(http.StatusNoContent, "POST", "/api/v1/admin/tsdb/delete_series?match[]=kept", "")
	a.must(http.StatusOK, "PUT", "/api/v1/dashboards/only", `{"title": "Former", "rows": [{"panels": [{"type": "graph", "queries": [{"expr": "m"}]}]}]}`)
	a.must(http.StatusOK, "PUT", "/api/v1/dashboards/both", `{"title": "Former", "rows": [{"panels": [{"type": "graph", "queries": [{"expr": "m"}]}]}]}`)
	b.must(http.StatusOK, "PUT", "/api/v1/dashboards/both", `{"title": "Promoted", "rows": [{"panels": [{"type": "graph", "queries": [{"expr": "m"}]}]}]}`)
	p.partition(false)
	b.awaitDeletions(a)

	for _, s := range []*standbySide{a, b} {
		require.Contains(t, s.export("result")[0], `"values":[12,7]`)
		require.Contains(t, s.export("corrected")[0], `"values":[12]`)
		require.Empty(t, s.export("secret"))
		s.await("/api/v1/export?start=0&match[]=overwritten", `"values":[1]`)
		s.await("/api/v1/dashboards/only", "Former")
		s.await("/api/v1/dashboards/both", "Promoted")
		s.await("/api/v1/notifications", "a failover has discarded")
	}
	require.Len(t, b.export("kept"), 1, "a former primary deletes nothing")

	// An empty server at the address of the primary must not empty the standby.
	require.NoError(t, b.stop())
	b.flags["data"] = filepath.Join(b.flags["data"], "empty")
	b.flags["standby-at"] = b.flags["standby-of"]
	delete(b.flags, "standby-of")
	b.start()
	for _, s := range []*standbySide{a, b} {
		s.await(standby.StatusPath, "the standby has the data of another primary")
	}
	a.await(standby.StatusPath, "run `strandline promote` on this side")
	b.await(standby.StatusPath, "run `strandline promote` on the other side")
	require.Contains(t, a.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", ""), "completeUntil")
	a.awaitCopy(b)
	require.Equal(t, a.export("result"), b.export("result"))
	b.await("/api/v1/dashboards/both", "Promoted")
}

//tier:long
func TestStandbyWithSwappedSettings(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	production := p.second
	peerURL := production.flags["standby-of"]
	delete(production.flags, "standby-of")
	production.start()
	production.write("history 1 1700000000000")
	require.NoError(t, production.stop())

	production.flags["standby-of"] = peerURL
	production.start()
	empty := p.first.start()
	production.await(standby.StatusPath, "already has samples")
	production.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
	production.awaitCopy(empty)
	require.Len(t, empty.export("history"), 1)
}

//tier:long
func TestStandbyReportsRejectedSamples(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "max-future", "1h")
	p.first.flags["max-future"] = "24h"
	a := p.first.start()
	b := p.second.start()
	a.awaitCopy(b)
	a.write("forecast 1\nforecast 2 %d", time.Now().Add(12*time.Hour).UnixMilli())
	a.await(standby.StatusPath, "the other side lacks samples between")
	b.await(standby.StatusPath, "this side lacks samples between")
}

//tier:long
func TestStandbyReportsSamplesBeyondItsRetention(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "retention", "1h")
	const rule = "retention-rules: [{match: kept, keep: 30d}]\n"
	p.first.settings += rule
	a := p.first.start()
	a.write("kept 1 %d\nkept 2", time.Now().Add(-24*time.Hour).UnixMilli())
	b := p.second.start()
	a.await(standby.StatusPath, "the other side lacks samples between")
	b.await(standby.StatusPath, "this side lacks samples between")

	require.NoError(t, b.stop())
	b.settings += rule
	b.start()
	a.must(http.StatusOK, "POST", forward.ResendPath, "")
	b.await("/api/v1/export?start=0&match[]=kept", `"values":[1,2]`)
	b.await(standby.StatusPath, `"problems":[]`)
}

//tier:long
func TestStandbyReportsDiscardedBlock(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "shards", "1")
	a := p.first.start()
	b := p.second.start()
	a.write("history 1 1700000000000")
	a.awaitCopy(b)
	// The lag is known once the saved cursors name the peer. Before that, a loss restarts the initial copy and leaves no gap.
	a.await(standby.StatusPath, `"lagSeconds":`)
	for _, sides := range [][2]*standbySide{{b, a}, {a, b}} {
		corrupt, intact := sides[0], sides[1]
		require.NoError(t, corrupt.stop())
		blocks, err := filepath.Glob(filepath.Join(corrupt.flags["data"], "shards", "*", "*.blk"))
		require.NoError(t, err)
		require.NotEmpty(t, blocks)
		for _, block := range blocks {
			require.NoError(t, os.Remove(block))
		}
		_, err = engine.Recover(t.Context(), corrupt.flags["data"], &engine.Options{}, func([]engine.Finding) bool { return true })
		require.NoError(t, err)
		corrupt.start()
		require.Empty(t, corrupt.export("history"))
		intact.await(standby.StatusPath, "the other side lacks samples between 2023-11-14T22:13:20Z")
		corrupt.await(standby.StatusPath, "this side lacks samples between 2023-11-14T22:13:20Z")

		intact.must(http.StatusOK, "POST", forward.ResendPath, "")
		corrupt.await("/api/v1/export?start=0&match[]=history", "history")
		corrupt.await(standby.StatusPath, `"problems":[]`)
	}
}

//tier:long
func TestStandbyTakesOverForwarding(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "remote-write", "true")
	addr := testport.Addr(t)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "remote_write: [{url: 'http://%s/api/v1/write'}]", addr), 0o600))
	p.first.flags["config.file"] = file
	p.second.flags["config.file"] = file
	started := time.Now()
	a := p.first.start()
	b := p.second.start()
	a.awaitCopy(b)
	a.write("unsent 1 %d", started.Add(-10*time.Second).UnixMilli())
	a.awaitCopy(b)
	b.await(standby.StatusPath, "lagSeconds")
	require.NoError(t, a.stop())

	runServer(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) {
		return config.Load(nil, testFlags(filepath.Join(filepath.Dir(file), "data"), "listen", addr))
	}})
	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
	receiver := &fixture{t: t, url: "http://" + addr}
	receiver.await("/api/v1/export?start=0&match[]=unsent", "unsent")
}

//tier:long
func TestStandbyGetsDeletionMadeWithoutTheSetting(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	a := p.first.start()
	b := p.second.start()
	a.write("secret 1")
	a.awaitCopy(b)
	restart := func(standbyURL string) {
		require.NoError(t, a.stop())
		a.flags["standby-at"] = standbyURL
		a.start()
	}
	standbyURL := a.flags["standby-at"]
	restart("")
	a.must(http.StatusNoContent, "POST", "/api/v1/admin/tsdb/delete_series?match[]=secret", "")
	restart(standbyURL)
	a.awaitDeletions(b)
	require.Empty(t, b.export("secret"))
}

//tier:long
func TestStandbyRejectsAnotherStoreWithData(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	a := p.first.start()
	b := p.second.start()
	a.awaitCopy(b)
	require.NoError(t, a.stop())
	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")

	// This store has samples, but no peer.
	p.partition(true)
	a.flags["data"] = filepath.Join(a.flags["data"], "other")
	a.start()
	a.write("deleted 1")
	p.partition(false)
	a.await(standby.StatusPath, `"role":"standby"`)
	require.Empty(t, b.export("deleted"))
	a.await("/api/v1/notifications", "could bring back deleted data")
}

// checkpoint returns the counter that a side reports to its peer.
func (s *standbySide) checkpoint() int {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), "POST", s.url+"/api/v1/standby/exchange", strings.NewReader(`{"from":{"version":1,"acceptsLost":true}}`))
	require.NoError(s.t, err)
	req.Header.Set("Authorization", "Bearer shared")
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	require.NoError(s.t, err)
	defer res.Body.Close()
	require.Equal(s.t, http.StatusOK, res.StatusCode)
	var response struct{ Data struct{ Checkpoint int } }
	require.NoError(s.t, json.NewDecoder(res.Body).Decode(&response))
	return response.Data.Checkpoint
}

//tier:long
func TestStandbyRejectsSnapshotOfFormerPrimary(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	a := p.first.start()
	b := p.second.start()
	a.awaitCopy(b)
	p.partition(true)
	a.write("deleted 1") // stays in the backlog of the snapshot
	require.NoError(t, a.stop())
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(a.flags["data"])))

	p.partition(false)
	detectable := a.start().checkpoint() + 2
	a.must(http.StatusNoContent, "POST", "/api/v1/admin/tsdb/delete_series?match[]=deleted", "")
	a.awaitDeletions(b)
	for deadline := time.Now().Add(time.Minute); b.checkpoint() < detectable; time.Sleep(100 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "the checkpoint does not advance")
	}
	require.NoError(t, a.stop())
	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")

	a.flags["data"] = snapshot
	a.start()
	a.await("/api/v1/notifications", "this side has returned to an earlier state")
	b.await("/api/v1/notifications", "the other side has returned to an earlier state")
	a.await(standby.StatusPath, `"role":"demoted"`)
	require.NotEmpty(t, a.export("deleted"))
	require.Empty(t, b.export("deleted"))
	require.NoError(t, a.stop())

	a.flags["data"] = filepath.Join(snapshot, "empty")
	b.awaitCopy(a.start())
}

//tier:long
func TestSendersLeaveFormerPrimary(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	b := p.second.start()
	a := p.first.start()
	check := func(primary, other *standbySide) {
		primary.await("/-/primary", "ready\n")
		other.must(http.StatusServiceUnavailable, "GET", "/-/primary", "")
		for side, status := range map[*standbySide]int{primary: http.StatusNoContent, other: http.StatusServiceUnavailable} {
			res, _ := side.request("POST", "/api/v1/import", "m 1\n")
			require.Equal(t, status, res.StatusCode)
			require.Equal(t, side == other, res.Close)
		}
	}
	check(a, b)
	a.awaitCopy(b)
	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
	check(b, a)
}

//tier:long
func TestStandbyReportsDifferingSettings(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	p.first.flags["external-labels"] = "site=east"
	same := p.first.settings
	p.first.settings = strings.Replace(same, "tokens: [", "tokens: [{name: sender, role: write, sha256: "+strings.Repeat("a", 64)+"}, ", 1)
	a := p.first.start()
	b := p.second.start()
	a.await(standby.StatusPath, "2 tokens on the other side; 3 tokens on this side (differing: sender)")
	b.await(standby.StatusPath, "3 tokens on the other side; 2 tokens on this side (differing: sender)")

	require.NoError(t, a.stop())
	require.Contains(t, b.must(http.StatusOK, "GET", standby.StatusPath, ""), "differing: sender")
	a.settings = same
	a.start()
	b.await(standby.StatusPath, `"problems":[]`)
}

//tier:long
func TestStandbyOmitsResultsFromAfterItsPromotion(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "rule-interval", "1s")
	var formerFails atomic.Bool
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if side, _, _ := r.BasicAuth(); side == p.first.name && formerFails.Load() {
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	t.Cleanup(target.Close)
	for _, s := range []*standbySide{p.first, p.second} {
		s.flags["scrape-config"] = filepath.Join(t.TempDir(), "jobs.yml")
		const text = "scrape_configs: [{job_name: a, scrape_interval: 1s, basic_auth: {username: %s}, static_configs: [{targets: [%q]}]}]"
		require.NoError(t, os.WriteFile(s.flags["scrape-config"], fmt.Appendf(nil, text, s.name, target.Listener.Addr()), 0o600))
	}
	a := p.first.start()
	b := p.second.start()
	a.must(http.StatusAccepted, "POST", "/config/v1/rules/test", "{name: g, rules: [{record: failed, expr: 'up == 0'}, {alert: Down, expr: 'up == 0'}]}")
	b.await("/api/v1/rules", "Down")
	a.awaitCopy(b)
	p.partition(true)
	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
	b.await("/api/v1/targets", `"health":"up"`)
	b.await(fmt.Sprintf("/api/v1/query?query=timestamp(up)>%d", time.Now().Unix()+1), `"value"`)

	formerFails.Store(true)
	a.await("/api/v1/query?query=failed", `"value"`)
	a.await("/api/v1/query?query=ALERTS", `"value"`)
	a.write(`up{job="a",instance="%s",prometheus="sender"} 7`, target.Listener.Addr())
	p.partition(false)
	b.awaitDeletions(a)

	failures := "/api/v1/query?query=" + url.QueryEscape(`min_over_time(up[1h]) == 0 or count(last_over_time({__name__=~"failed|ALERTS"}[1h]))`)
	require.Contains(t, b.must(http.StatusOK, "GET", failures, ""), `"result":[]`)
	a.await(failures, `"result":[]`)
	scrapes := fmt.Sprintf("/api/v1/query?time=%d&query=", time.Now().Unix()) + url.QueryEscape(`count_over_time(up{job="a",prometheus=""}[1h])`)
	for deadline := time.Now().Add(time.Minute); a.must(http.StatusOK, "GET", scrapes, "") != b.must(http.StatusOK, "GET", scrapes, ""); {
		require.True(t, time.Now().Before(deadline), "the former primary lacks scrapes of the promoted side")
		time.Sleep(100 * time.Millisecond)
	}
	for _, s := range []*standbySide{b, a} {
		s.await("/api/v1/export?start=0&match[]="+url.QueryEscape(`up{prometheus="sender"}`), `"values":[7]`)
	}
}

//tier:long
func TestStandbyEndsOwnMetricsOfFormerPrimary(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t, "self-scrape-interval", "1s")
	a := p.first.start()
	b := p.second.start()
	ownMetrics := func(s *standbySide) string {
		return "/api/v1/query?query=" + url.QueryEscape(fmt.Sprintf(`count({job="strandline",instance=%q})`, s.flags["listen"]))
	}
	b.await(ownMetrics(a), `"value"`)
	b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
	a.await(standby.StatusPath, `"role":"standby"`)
	require.Contains(t, b.must(http.StatusOK, "GET", ownMetrics(a), ""), `"result":[]`)
	require.Contains(t, b.must(http.StatusOK, "GET", ownMetrics(b), ""), `"value"`)
}
