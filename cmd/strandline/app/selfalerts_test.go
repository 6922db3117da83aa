package app

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules"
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
	for name, c := range map[string]struct {
		file, setting     string
		builtIn, fromFile int
	}{
		"unchanged":              {file: exported, builtIn: all},
		"unchanged and enabled":  {file: exported, setting: "true", builtIn: all},
		"unchanged and disabled": {file: exported, setting: "false", fromFile: all},
		"edited":                 {file: edited, builtIn: all - 1, fromFile: 1},
		"edited and enabled":     {file: edited, setting: "true", builtIn: all, fromFile: 1},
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
