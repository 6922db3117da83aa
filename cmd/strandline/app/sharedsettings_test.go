package app

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/server/config"
)

// loadWithFiles loads settings from a new directory with the given names and contents of files.
func loadWithFiles(t *testing.T, yaml string, files ...string) *settings {
	t.Helper()
	dir := t.TempDir()
	for file := range slices.Chunk(files, 2) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file[0]), []byte(file[1]), 0o600))
	}
	s, err := loadSettings(&Config{Settings: func() (*config.Config, error) { return config.Load([]byte(strings.ReplaceAll(yaml, "DIR", dir)), nil) }})
	require.NoError(t, err)
	return s
}

func sharedWithFiles(t *testing.T, yaml string, files ...string) map[string]cluster.Setting {
	t.Helper()
	s := loadWithFiles(t, yaml, files...)
	return sharedSettings(s, s.Config, nil)
}

// A node that is ready first compares its scopes with those of nodes whose features have not started yet.
func TestScopesArePublishedWhenTheNodeJoins(t *testing.T) {
	scopeAtJoin := func(scope string) string {
		loaded := loadWithFiles(t, "data: DIR\ncluster-node: n1\ncluster-peers: n1=127.0.0.1:1\ntokens:\n"+token("grafana", "read", scope))
		host := Config{Log: t.Output()}
		host.ensureDefaults()
		env := newEnvironment(loaded, host)
		env.createPool()
		front := newCore(env, coreOptions(env))
		require.NoError(t, front.newServer(nil))

		o, err := runningClusterOptions(env, front.Core, loaded)
		require.NoError(t, err)
		return o.Settings["teams"].Items[`user or token "grafana"`]
	}

	const shop = `scope: ['{namespace="shop"}']`
	require.NotEmpty(t, scopeAtJoin(shop))
	require.Equal(t, scopeAtJoin(shop), scopeAtJoin(shop))
	require.NotEqual(t, scopeAtJoin(shop), scopeAtJoin(""))
}

func TestRuleFilesAreComparedByContents(t *testing.T) {
	const a, b = "{name: a, rules: [{record: r, expr: sum(up)}]}", "{name: b, rules: [{alert: A, expr: up == 0, for: 1m, labels: {k: v}, annotations: {s: t}}]}"
	load := func(files ...string) cluster.Setting {
		return sharedWithFiles(t, "rule-files: DIR/*", files...)["rule-files"]
	}
	want := load("1.yml", "groups: ["+a+", "+b+"]")
	require.Equal(t, "2 rule groups", want.Summary)
	require.True(t, want.EnablesLeaderTask)
	require.Equal(t, want, load("x.yml", "groups: ["+b+"]", "y.yml", "# comment\ngroups:\n- name: a\n  interval: 60s\n  rules:\n  - {expr: sum ( up ), record: r}"))
	for old, changed := range map[string]string{"== 0": "== 1", "1m": "2m", "k: v": "k: w", "s: t": "s: u", "alert: A": "alert: B",
		"rules:": "limit: 1, rules:", "for:": "keep_firing_for: 1m, for:", "name: b": "name: b, query_offset: 1m"} {
		got := load("1.yml", "groups: ["+a+", "+strings.Replace(b, old, changed, 1)+"]")
		require.NotEqual(t, want.Digest, got.Digest, changed)
		require.NotEqual(t, want.Items["b"], got.Items["b"], changed)
		require.Equal(t, want.Items["a"], got.Items["a"], changed)
	}
	require.False(t, load().EnablesLeaderTask, "the pattern matches no file")
	require.Equal(t, load(), sharedWithFiles(t, "self-alerts: true\nslo: [{name: a, target: 99, good: g, total: t}]")["rule-files"],
		"generated rules depend on the release")
}

func TestScrapeConfigIsComparedByContents(t *testing.T) {
	const job = "{job_name: a, basic_auth: {username: u, password: hunter2}, file_sd_configs: [{files: [a.json]}]}"
	load := func(more, text string, files ...string) cluster.Setting {
		return sharedWithFiles(t, "scrape-config: DIR/main.yml\n"+more, append(files, "main.yml", text)...)["scrape-config"]
	}
	want := load("", "scrape_configs: ["+job+"]")
	require.Equal(t, "1 job", want.Summary)
	require.Equal(t, want, load("scrape: a:1", "scrape_config_files: [jobs.yml]", "jobs.yml", "scrape_configs:\n- "+job))
	require.NotEqual(t, want.Digest, load("", "global: {scrape_interval: 5s}\nscrape_configs: ["+job+"]").Digest)
	require.NotEqual(t, want.Digest, load("", "scrape_configs: ["+strings.Replace(job, "hunter2", "hunter3", 1)+"]").Digest)
}

func TestSharedSettingsAreThoseInEffect(t *testing.T) {
	initial := loadWithFiles(t, "rule-interval: 1m\nmax-future: 1h")
	got := sharedSettings(loadWithFiles(t, "rule-interval: 2m\nmax-future: 2h"), initial.Config, nil)
	require.Equal(t, "2m", got["rule-interval"].Summary)
	require.Equal(t, "1h", got["max-future"].Summary, "it requires a restart")
}

func TestManualListsSharedSettings(t *testing.T) {
	page, err := os.ReadFile("../manual/cluster.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "## Settings that must be equal")
	section, _, _ = strings.Cut(section, "\n## ")
	for name := range sharedWithFiles(t, "") {
		require.True(t, strings.Contains(section, "`"+name+"`"), "add %s to the settings that must be equal in cluster.md", name)
	}
}
