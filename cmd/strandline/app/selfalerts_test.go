package app

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/wal/testport"
)

//tier:long
func TestExportedSelfAlertsAreNotDoubled(t *testing.T) {
	exported := string(rules.OwnFile)
	all := strings.Count(exported, "- alert:")
	edited := strings.Replace(exported, "for: 1m", "for: 7m", 1)
	const unrelated = `groups:
- {name: strandline, rules: [{alert: Custom, expr: up == 0}]}
- {name: staging, rules: [{alert: StrandlineNodeDown, expr: up == 0}]}
`
	// Version 0.4.0 has exported all alerts in one group.
	const outdated = "groups: [{name: strandline, rules: [{alert: StrandlineNodeDown, expr: up == 0}, {alert: StrandlineReadOnly, expr: strandline_read_only > 0}]}]"
	for name, c := range map[string]struct {
		file, setting     string
		builtIn, fromFile int
	}{
		"unchanged":              {file: exported, builtIn: all},
		"unchanged and enabled":  {file: exported, setting: "true", builtIn: all},
		"unchanged and disabled": {file: exported, setting: "false", fromFile: all},
		"edited":                 {file: edited, builtIn: all - 1, fromFile: 1},
		"edited and enabled":     {file: edited, setting: "true", builtIn: all, fromFile: 1},
		"outdated":               {file: outdated, builtIn: all - 2, fromFile: 2},
		"unrelated":              {file: unrelated, builtIn: all, fromFile: 2},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "rules.yml")
			require.NoError(t, os.WriteFile(file, []byte(c.file), 0o600))
			flags := []string{"alertmanagers", silentAlertmanager(t), "rule-files", file}
			if c.setting != "" {
				flags = append(flags, "self-alerts", c.setting)
			}
			addr, _ := runServer(t, testConfig(t, t.TempDir(), flags...))
			f := &fixture{t: t, url: "http://" + addr}
			f.await("/api/v1/rules", "StrandlineNodeDown")
			f.await("/api/v1/rules", "strandline-availability")
			var listed struct {
				Data struct {
					Groups []struct {
						File  string
						Rules []json.RawMessage
					}
				}
			}
			_, body := f.request("GET", "/api/v1/rules", "")
			require.NoError(t, json.Unmarshal([]byte(body), &listed))
			counts := map[string]int{}
			for _, g := range listed.Data.Groups {
				counts[g.File] += len(g.Rules)
			}
			require.Equal(t, c.builtIn, counts[selfAlertsFile])
			require.Equal(t, c.fromFile, counts[file])
		})
	}
}

//tier:long
func TestDefaultOfSelfAlerts(t *testing.T) {
	for name, c := range map[string]struct {
		flags          []string
		enabled, warns bool
	}{
		"new store":        {enabled: true},
		"older store":      {flags: []string{"data", olderStore(t)}, enabled: true},
		"disabled":         {flags: []string{"self-alerts", "false", "data", olderStore(t)}},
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
				require.Equal(t, c.warns, contains("/api/v1/notifications", "nobody is notified"))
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

//tier:long
func TestStandbyPagesUnlessSelfAlertsAreDisabled(t *testing.T) {
	t.Parallel()
	const alert = "StrandlinePrimaryUnreachable"
	p := newStandbyPair(t, "alertmanagers", silentAlertmanager(t), "self-scrape-interval", "0")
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
}
