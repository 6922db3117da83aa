package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func runCheckConfig(args ...string) (output string, err error) {
	var out strings.Builder
	root := newRoot()
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(append([]string{"check", "config"}, args...))
	err = root.Execute()
	return out.String(), err
}

func TestPrometheusFlagsNameTheirEquivalent(t *testing.T) {
	serve, page := newServe(), read(t, "manual/scraping.md")
	for name, advice := range prometheusFlags() {
		require.ErrorContains(t, serve.FlagErrorFunc()(serve, serve.ParseFlags([]string{"--" + name + "=1"})), "--"+name+" is a Prometheus flag: "+advice)
		require.True(t, strings.Contains(page, "`--"+name+"`"), "the manual does not list --%s", name)
		for _, m := range regexp.MustCompile(`--([a-z-]+)`).FindAllStringSubmatch(advice, -1) {
			require.NotNil(t, serve.Flag(m[1]), advice)
		}
	}
	_, err := runCheckConfig("--web.listen-address", ":9090")
	require.ErrorContains(t, err, "use --listen")
	root := newRoot()
	root.SetArgs([]string{"--config.file=prometheus.yml"})
	require.ErrorContains(t, root.Execute(), "strandline serve --config.file")
	_, err = runCheckConfig("--nonsense")
	require.EqualError(t, err, "unknown flag: --nonsense")
}

func TestCheckPrometheusFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yml")
	require.NoError(t, os.WriteFile(file, []byte("rule_files: ['*.rules']\nremote_read: []"), 0o600))
	out, err := runCheckConfig("--config.file", file)
	require.NoError(t, err)
	require.Regexp(t, "^warning: .*remote_read is not supported.*\nwarning: .*no file matches.*\n.*prometheus.yml: ok\n$", out)

	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.rules"), []byte("groups: [{name: g, rules: [{record: r, expr: 'sum('}]}]"), 0o600))
	_, err = runCheckConfig("--config.file", file)
	require.ErrorContains(t, err, "a.rules:1:")
	_, err = runCheckConfig()
	require.ErrorContains(t, err, "--config.file")
}
