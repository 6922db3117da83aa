package app

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

// TestIsolatedServerContactsNothing restarts a server that uses every external system, with the same settings.
//
//tier:long
func TestIsolatedServerContactsNothing(t *testing.T) {
	t.Run("standalone", func(t *testing.T) { testIsolatedServer(t) })
	t.Run("cluster", func(t *testing.T) {
		testIsolatedServer(t, "cluster-node", "n1", "cluster-peers", "n1="+testport.Addr(t))
	})
}

func testIsolatedServer(t *testing.T, extra ...string) {
	var contacted sync.Map // the first element of each requested path, and "kafka"
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		contacted.Store(strings.Split(r.URL.Path, "/")[1], true)
		w.WriteHeader(http.StatusServiceUnavailable) // the webhook stays queued
	}))
	defer receiver.Close()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "metrics"))
	require.NoError(t, err)
	defer broker.Close()
	broker.ControlKey(int16(kmsg.ApiVersions), func(kmsg.Request) (kmsg.Response, error, bool) {
		contacted.Store("kafka", true)
		return nil, nil, false
	})
	rules, bucket := filepath.Join(t.TempDir(), "rules.yml"), filepath.Join(t.TempDir(), "bucket")
	require.NoError(t, os.WriteFile(rules, []byte(fixtureRules), 0o600))
	require.NoError(t, os.Mkdir(bucket, 0o700))
	flags := testFlags(t.TempDir(), append(extra, "scrape", receiver.Listener.Addr().String(), "rule-files", rules, "alertmanagers", receiver.URL+"/alertmanager",
		"webhook-allow", "127.0.0.1/32", "kafka-brokers", broker.ListenAddrs()[0], "kafka-topics", "metrics=otlp",
		"object-store-url", "file://"+bucket, "object-store-backup-keep", "1d")...)
	var isolated atomic.Bool
	c := Config{Log: t.Output(), Settings: func() (*config.Config, error) {
		return config.Load(fmt.Appendf(nil, fixtureConfig+"isolated: %v\n", sha256.Sum256([]byte(fixtureToken)), isolated.Load()), flags)
	}}
	post := func(f *fixture, target, body string) int {
		res, _ := f.request("POST", target, body)
		return res.StatusCode
	}

	addr, stop := runServer(t, c)
	f := &fixture{t: t, url: "http://" + addr}
	require.Equal(t, 202, post(f, "/config/v1/rules/team", "{name: g, interval: 1s, rules: [{record: stored, expr: vector(1)}]}"))
	require.Equal(t, 201, post(f, "/api/v1/alerts/subscribe",
		fmt.Sprintf(`{"query": "vector(1)", "threshold": 0, "comparison": "gt", "interval": "1s", "notification_method": "webhook", "url": "%s/webhook"}`, receiver.URL)))
	f.await("/api/v1/query?query=stored", `"stored"`)
	for _, system := range []string{"alertmanager", "webhook", "kafka"} {
		require.Eventually(t, func() bool { _, ok := contacted.Load(system); return ok }, time.Minute, 50*time.Millisecond, system)
	}
	f.await("/api/v1/targets", "/metrics")
	require.NoError(t, stop())
	require.NoError(t, os.RemoveAll(bucket))
	require.NoError(t, os.Mkdir(bucket, 0o700))
	receiver.CloseClientConnections()
	contacted.Clear()

	isolated.Store(true)
	addr, stop = runServer(t, c)
	f.url = "http://" + addr
	lastEvaluation := func() string {
		_, body := f.request("GET", "/api/v1/query?query=timestamp(stored)", "")
		return body[strings.LastIndex(body, `,"`):]
	}
	before := lastEvaluation()
	time.Sleep(3 * time.Second) // several evaluation intervals
	require.Equal(t, before, lastEvaluation())
	_, targets := f.request("GET", "/api/v1/targets", "")
	require.NotContains(t, targets, "/metrics")
	for _, target := range []string{"/api/v1/notifications", "/api/v1/rules", "/api/v1/alerts"} {
		_, body := f.request("GET", target, "")
		require.Contains(t, body, "isolated is set", target)
	}
	if len(extra) > 0 {
		f.await("/api/v1/cluster/status", `"isolated":true`)
	}
	isolated.Store(false)
	res, body := f.request("POST", "/-/reload", "")
	require.NotEqual(t, 200, res.StatusCode)
	require.Contains(t, body, "isolated cannot be changed")
	require.NoError(t, stop())
	for system := range contacted.Range {
		t.Errorf("the isolated server has contacted %s", system)
	}
	objects, err := os.ReadDir(bucket)
	require.NoError(t, err)
	require.Empty(t, objects)
}
