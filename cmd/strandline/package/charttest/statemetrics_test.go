package charttest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// previewUpgrade returns the output of an upgrade that watches only one namespace, without applying it.
func (r *release) previewUpgrade(t *testing.T, namespace string) string {
	out, err := r.run("helm", "upgrade", r.name, chart, "--namespace", r.namespace, "--reuse-values", "--dry-run=server", "--set", "kubernetes.namespaces={"+namespace+"}")
	require.NoError(t, err)
	return out
}

// testInheritStateMetrics requires the released chart, which searches all namespaces.
func testInheritStateMetrics(t *testing.T, r *release) {
	notes := func(namespace string) string {
		_, text, _ := strings.Cut(r.previewUpgrade(t, namespace), "\nNOTES:")
		return text
	}
	r.kubectl(t, "apply", "-f", "testdata/stack/impostor.yaml")
	text := notes("shop")
	require.Contains(t, text, "only in these namespaces: kube-system, replacement, shop, monitoring.", "only the real kube-state-metrics must be kept")
	require.Contains(t, text, "no longer scraped in these namespaces: impostor.")

	text = notes("impostor")
	require.Contains(t, text, "only in these namespaces: kube-system, replacement, impostor, monitoring.", "an impostor must not displace it")
	require.NotContains(t, text, "no longer scraped")

	text, err := r.run("helm", "upgrade", r.name, chart, "--namespace", r.namespace, "--reset-then-reuse-values", "--dry-run=server",
		"--set", "kubernetes.enforcedNamespaceLabel=namespace")
	require.NoError(t, err)
	require.Contains(t, text, "no longer scraped in these namespaces: impostor, monitoring.", "confinement inherits nothing, so it must warn")
}

// requireInheritanceIsChecked checks that an upgrade keeps only the inherited namespaces that still have a real kube-state-metrics.
func (r *release) requireInheritanceIsChecked(t *testing.T) {
	const annotation = "strandline/state-metrics-namespaces"
	r.kubectl(t, "-n", r.namespace, "annotate", "statefulset", r.name, annotation+"=impostor,monitoring,uninstalled")
	defer r.kubectl(t, "-n", r.namespace, "annotate", "statefulset", r.name, annotation+"-")
	out := r.previewUpgrade(t, "shop")
	require.Contains(t, out, annotation+`: "monitoring"}`)
	require.Contains(t, out, "no longer scraped in these namespaces: impostor, uninstalled.")
}
