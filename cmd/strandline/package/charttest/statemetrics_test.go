package charttest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// previewUpgrade returns the output of an upgrade that watches only one namespace, without applying it.
func (r *release) previewUpgrade(t *testing.T, namespace string) string {
	out, err := r.run("helm", "upgrade", r.name, chart, "--namespace", r.namespace, "--reuse-values", "--dry-run=server", "--set", "kubernetes.namespaces={"+namespace+"}")
	require.NoError(t, err)
	return out
}

// renameScrapeJob renames a job in the installed prometheus.yml.
func (r *release) renameScrapeJob(t *testing.T, from, to string) {
	name := r.kubectl(t, "-n", r.namespace, "get", "statefulset", r.name, "-o", `jsonpath={.spec.template.spec.volumes[?(@.name=="config")].secret.secretName}`)
	secrets := r.client.CoreV1().Secrets(r.namespace)
	secret, err := secrets.Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	before, after, found := strings.Cut(string(secret.Data["prometheus.yml"]), "job_name: "+from+"\n")
	require.True(t, found, "there is no job %s", from)
	secret.Data["prometheus.yml"] = []byte(before + "job_name: " + to + "\n" + after)
	require.NoError(t, secrets.Delete(t.Context(), name, metav1.DeleteOptions{})) // it is immutable
	secret.ObjectMeta = metav1.ObjectMeta{Name: name, Labels: secret.Labels, Annotations: secret.Annotations}
	_, err = secrets.Create(t.Context(), secret, metav1.CreateOptions{})
	require.NoError(t, err)
}

// testInheritStateMetrics previews upgrades from the configuration of earlier charts, which searched all namespaces.
func testInheritStateMetrics(t *testing.T, r *release) {
	const job, earlierJob = "kubernetes/kube-state-metrics", "kube-state-metrics"
	r.awaitNodes(t, 3)
	r.renameScrapeJob(t, job, earlierJob)
	defer r.renameScrapeJob(t, earlierJob, job)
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
