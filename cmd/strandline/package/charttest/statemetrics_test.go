package charttest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testFindStateMetrics previews installations in a cluster that has kube-state-metrics in the namespace monitoring, and
// a workload with its label in the namespace impostor.
func testFindStateMetrics(t *testing.T, r *release) {
	r.kubectl(t, "apply", "-f", "testdata/stack/impostor.yaml")

	for values, want := range map[string]string{
		"mode=standalone":                             "kube-system, default, monitoring.",
		"kubernetes.namespaces={shop}":                "kube-system, default, shop, monitoring.",
		"kubernetes.stateMetricsNamespaces={shop}":    "shop.",
		"kubernetes.enforcedNamespaceLabel=namespace": "kube-system, default.",
	} {
		out, err := r.run("helm", "install", "preview", chart, "--namespace", "default", "--dry-run=server", "--set", values)
		require.NoError(t, err)

		_, notes, _ := strings.Cut(out, "\nNOTES:")
		require.Contains(t, notes, "kube-state-metrics is scraped only in these namespaces: "+want, values)
	}
}
