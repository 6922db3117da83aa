package app

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/testport"
)

// olderStore returns a data directory that has the defaults of version 0.5.0.
func olderStore(t *testing.T) string {
	dir := t.TempDir()
	_, stop := runServer(t, testConfig(t, dir, "max-feature-level", "9"))
	require.NoError(t, stop())
	return dir
}

func silentAlertmanager(t *testing.T) string {
	alertmanager := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(alertmanager.Close)
	return alertmanager.URL
}

//tier:long
func TestDefaultOfSelfAlerts(t *testing.T) {
	for name, c := range map[string]struct {
		flags          []string
		enabled, warns bool
	}{
		"new store":        {enabled: true},
		"older store":      {flags: []string{"data", olderStore(t)}, warns: true},
		"disabled":         {flags: []string{"self-alerts", "false"}},
		"no Alertmanager":  {flags: []string{"alertmanagers", ""}},
		"no self-scraping": {flags: []string{"self-scrape-interval", "0"}, warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			flags := append([]string{"alertmanagers", silentAlertmanager(t)}, c.flags...)
			addr, _ := runServer(t, testConfig(t, t.TempDir(), flags...))
			f := &fixture{t: t, url: "http://" + addr}
			contains := func(path, text string) bool {
				_, body := f.request("GET", path, "")
				return strings.Contains(body, text)
			}
			for range 2 {
				if c.enabled {
					f.await("/api/v1/rules", "StrandlineNodeDown")
				} else {
					require.False(t, contains("/api/v1/rules", "StrandlineNodeDown"))
				}
				require.Equal(t, c.enabled, contains("/api/v1/status/flags", `"self-alerts":"true"`))
				require.Equal(t, c.warns, contains("/api/v1/notifications", "self-alerts is not set"))
				res, _ := f.request("POST", "/-/reload", "")
				require.Equal(t, http.StatusOK, res.StatusCode)
			}
		})
	}
}

func TestNewClusterEnablesSelfAlerts(t *testing.T) {
	addr, _ := runServer(t, testConfig(t, t.TempDir(), "alertmanagers", silentAlertmanager(t), "cluster-node", "n1", "cluster-peers", "n1="+testport.Addr(t)))
	f := &fixture{t: t, url: "http://" + addr}
	f.await("/api/v1/status/flags", `"self-alerts":"true"`)
	f.await("/api/v1/rules", "StrandlineNodeDown")
}

func TestUndecidedSelfAlertsAreNotCompared(t *testing.T) {
	const alertmanager = "alertmanagers: http://127.0.0.1:9093\n"
	require.NotContains(t, sharedWithFiles(t, alertmanager), "self-alerts")
	require.Contains(t, sharedWithFiles(t, alertmanager+"self-alerts: false"), "self-alerts")
}

func TestWarningAboutOldDefaults(t *testing.T) {
	const kafka = "kafka-brokers: 127.0.0.1:9092\nkafka-topics: {metrics: otlp}\n"
	store := hooktest.NewStore()
	createAt := func(level int) {
		require.NoError(t, store.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{engine.CreationRecord(level)}}))
	}
	warnings := func(file string) string {
		c, err := config.Load([]byte(file), nil)
		require.NoError(t, err)
		var log strings.Builder
		warnAboutOldDefaults(slog.New(slog.NewTextHandler(&log, nil)), store, c)
		return log.String()
	}
	require.Empty(t, warnings(kafka), "created by an older version")
	createAt(newDefaultsLevel)
	require.Empty(t, warnings(kafka+"max-feature-level: 9"), "limited after its creation")
	createAt(9)
	require.Contains(t, warnings(""), "set otlp-identify-resources")
	require.NotContains(t, warnings(""), "kafka-group")
	require.Contains(t, warnings(kafka), "set kafka-group")
	require.Empty(t, warnings(kafka+"kafka-group: strandline\notlp-identify-resources: false"))
}

//tier:long
func TestStandbyPagesUnlessSelfAlertsAreDisabled(t *testing.T) {
	t.Parallel()
	for name, interval := range map[string]string{"older store": "1h", "no self-scraping": "0"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const alert = "StrandlinePrimaryUnreachable"
			p := newStandbyPair(t, "alertmanagers", silentAlertmanager(t), "self-scrape-interval", interval)
			p.first.flags["data"] = olderStore(t)
			b := p.second.start()
			b.await("/api/v1/rules", alert)
			a := p.first.start()
			b.await("/api/v1/status/flags", `"self-alerts":"false"`)
			for _, s := range []*standbySide{a, b} {
				s.await(standby.StatusPath, `"problems":[]`)
			}
			require.Contains(t, a.must(http.StatusOK, "GET", "/api/v1/rules", ""), `"groups":[]`)

			require.NoError(t, a.stop())
			require.NoError(t, b.stop())
			b.start()
			b.await("/api/v1/alerts", alert)

			b.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
			b.await("/api/v1/rules", `"groups":[]`)
		})
	}
}
