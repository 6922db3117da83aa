package app

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
)

func TestEmbeddedFilesContinueUntilReplaced(t *testing.T) {
	const rule = "groups: [{name: g, rules: [{record: %s, expr: vector(1)}]}]"
	dir := t.TempDir()
	db, err := engine.Open(dir, &engine.Options{Shards: 1})
	require.NoError(t, err)
	require.NoError(t, wiring.SaveFiles(t.Context(), db, fstest.MapFS{"rules/old.yml": {Data: fmt.Appendf(nil, rule, "outdated")}}))
	require.NoError(t, wiring.SaveFiles(t.Context(), db, fstest.MapFS{
		"rules/sub/a.yml":     {Data: fmt.Appendf(nil, rule, "saved_rule")},
		"dashboards/shop.yml": {Data: []byte(dashboardFile("saved_dashboard"))},
		"slo.yml":             {Data: []byte("slo: [{name: checkout, target: 99, good: saved_good, total: all}]")},
	}))
	require.NoError(t, db.Close())

	ruleFile := filepath.Join(t.TempDir(), "own.yml")
	require.NoError(t, os.WriteFile(ruleFile, fmt.Appendf(nil, rule, "own_rule"), 0o600))
	own := fmt.Sprintf("rule-files: %s\nslo: [{name: checkout, target: 99, good: own_good, total: all}]", ruleFile)

	for _, c := range []struct {
		file string
		want []string
	}{
		{"", []string{"saved_rule", "saved_good", "saved_dashboard"}},
		{own, []string{"own_rule", "own_good", "saved_dashboard"}},
		{"embedded-files: false", nil},
	} {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		require.NoError(t, err)
		s := startEmbedded(t, Config{Log: log, Settings: func() (*config.Config, error) {
			return config.Load([]byte(c.file), map[string]string{"data": dir, "self-scrape-interval": "0"})
		}})
		require.EventuallyWithT(t, func(t *assert.CollectT) { // The rule groups start in the background.
			var listed string
			for _, path := range []string{"rules", "slo", "dashboards"} {
				listed += serveRequest(s.Handler(""), "GET", "/api/v1/"+path, "").Body.String()
			}
			for _, name := range []string{"outdated", "saved_rule", "saved_good", "saved_dashboard", "own_rule", "own_good"} {
				require.Equal(t, slices.Contains(c.want, name), strings.Contains(listed, name), "%s with %q", name, c.file)
			}
		}, time.Minute, 10*time.Millisecond)
		require.NoError(t, s.Close())

		require.NoError(t, log.Close())
		logged, err := os.ReadFile(log.Name())
		require.NoError(t, err)
		for _, message := range []string{"a group in rule-files replaces", "a configured SLO replaces"} {
			require.Equal(t, c.file == own, strings.Contains(string(logged), message), "%s with %q", message, c.file)
		}
	}
}
