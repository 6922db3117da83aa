package charttest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// chartWithNotes returns a copy of the chart that has its notes in notes.yaml, because `helm template` omits NOTES.txt.
func chartWithNotes(t *testing.T) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(chart)))
	const manifest = `notes: {{ include (print .Template.BasePath "/NOTES.txt") . | quote }}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "templates", "notes.yaml"), []byte(manifest), 0o600))
	return dir
}

func TestWarningsInNotes(t *testing.T) {
	needTools(t)
	dir := chartWithNotes(t)
	const (
		unrouted = "discards the alerts that match no route"
		stack    = "excludes all rules and monitors of kube-prometheus-stack"
		zones    = "pods have no zone label"
		pager    = `--set=monitoring.enabled=true --set-json=monitoring.alertmanager.config.receivers=` +
			`[{"name":"default"},{"name":"pager","webhook_configs":[{"url":"http://pager.example"}]}]`
	)
	for _, c := range []struct{ version, flags, want string }{
		{"1.34.0", pager, unrouted},
		{"1.34.0", pager + " --set=monitoring.alertmanager.config.route.receiver=pager", ""},
		{"1.34.0", "--values=" + chart + "/values-replace-stack.yaml", stack},
		{"1.34.2-eks-1", "--set=replicas=5", zones},
		{"1.35.0-eks-1", "--set=replicas=5", ""},
	} {
		args := []string{"template", "x", dir, "--show-only", "templates/notes.yaml", "--kube-version", c.version}
		out, err := output("helm", append(args, strings.Fields(c.flags)...)...)
		require.NoError(t, err, out)
		for _, warning := range []string{unrouted, stack, zones} {
			require.Equal(t, warning == c.want, strings.Contains(out, warning), "%s %s: %q in %s", c.version, c.flags, warning, out)
		}
	}
}

func TestHistoryInNotes(t *testing.T) {
	needTools(t)
	dir := chartWithNotes(t)
	const existing = "has no such limit"
	// A leading ! marks text that must be absent.
	for flags, wants := range map[string][]string{
		"--set=mode=standalone":                                  {"100Gi hold 15 to 90 days", "80% full", "!" + existing},
		"--set=replicas=6,persistence.size=1Ti":                  {"1Ti hold 308 to 1851 days"},
		"--is-upgrade":                                           {existing},
		"--set=restore.from=s3://b":                              {existing},
		"--is-upgrade --set=persistence.retentionPercent=50":     {"100Gi hold 9 to 56 days", "!" + existing},
		"--set=persistence.retentionPercent=0":                   {"!days"},
		"--set=config.retention-bytes=1TiB":                      {"!days"},
		"--set=objectStore.url=s3://b,objectStore.tierAfter=60d": {"!days"},
	} {
		args := []string{"template", "x", dir, "--show-only", "templates/notes.yaml", "--kube-version", "1.34.0"}
		out, err := output("helm", append(args, strings.Fields(flags)...)...)
		require.NoError(t, err, out)

		for _, want := range wants {
			text, absent := strings.CutPrefix(want, "!")
			require.Equal(t, !absent, strings.Contains(out, text), "%s: %q in %s", flags, want, out)
		}
	}
}
