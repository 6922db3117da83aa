package charttest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestLifecycle runs four releases concurrently, because they mostly wait. A client writes to each of them.
func TestLifecycle(t *testing.T) {
	needTools(t)
	c := startControlPlane(t)
	startTargets(t, c)

	out := c.kubectl(t, "apply", "--kustomize", "../kubernetes", "--dry-run=server", "--validate=strict")
	require.NotContains(t, out, "Warning", "the plain manifests must meet the restricted Pod Security level")

	t.Run("scaling", func(t *testing.T) {
		runSteps(t, c, "scaling", onlyKubelets, []step{
			{"install", testInstall},
			{"optional objects", testOptionalObjects},
			{"rendered again without lookup", testRenderedAgain},
			{"same targets as Prometheus", testSameTargetsAsPrometheus},
			{"degraded reads", testDegradedReads},
			{"scale up", testScaleUp},
			{"lose volumes", testLoseVolumes},
			{"change all addresses", testChangeAllAddresses},
			{"scale down", testScaleDown},
			{"rules", testRules},
			{"removed node", testRemovedNode},
		})
	})
	t.Run("upgrades", func(t *testing.T) {
		runSteps(t, c, "metrics", "mode=standalone,"+onlyKubelets, []step{
			{"standalone to cluster", testConvert},
			{"scraping", testScraping},
			{"dashboards", testDashboards},
			{"dashboard values", testDashboardValues},
			{"upgrade with one pod down", testUpgradeWithOnePodDown},
			{"access settings", testAccessSettings},
			{"invalid configuration", testInvalidConfiguration},
			{"uninstall", func(t *testing.T, r *release) { r.uninstall(t) }},
			{"released manifests", testReleasedManifests},
		})
	})
	t.Run("kube-prometheus-stack", func(t *testing.T) { testStack(t, c) })
	t.Run("restore", func(t *testing.T) { testRestore(t, c) })
}

// onlyKubelets omits the API server's metrics, which are expensive.
const onlyKubelets = "kubernetes.scrape={kubelet}"

type step struct {
	name string
	run  func(*testing.T, *release)
}

// runSteps installs a release with some values, and runs the steps in order until one fails.
func runSteps(t *testing.T, c *controlPlane, namespace, values string, steps []step) {
	t.Parallel()
	r := &release{kubelet: startKubelet(t, c, namespace), name: "strandline"}
	r.install(t, "--set", values)
	r.write(t)
	r.runInOrder(t, steps)
}

func (r *release) runInOrder(t *testing.T, steps []step) {
	for _, s := range steps {
		if !t.Run(s.name, func(t *testing.T) { s.run(t, r) }) {
			return
		}
	}
}

func testInstall(t *testing.T, r *release) {
	r.awaitNodes(t, 3)
	_, err := request(t.Context(), http.MethodGet, r.endpoints(r.name)[0]+"/api/v1/query?query=up", "", "")
	require.ErrorContains(t, err, "401")
	notes, err := r.run("helm", "get", "notes", r.name, "--namespace", r.namespace)
	require.NoError(t, err)
	require.Contains(t, notes, "volumes of 100Gi hold 15 to 90 days of samples")
	await(t, "the size limit is recorded", func() error {
		if r.retentionBytes(t) == "0" {
			return errors.New("there is no limit")
		}
		return nil
	})
	require.NotContains(t, notes, "kube-state-metrics", "this release does not scrape it")
}

// retentionBytes returns the size limit that is in effect.
func (r *release) retentionBytes(t *testing.T) string {
	var flags map[string]string
	await(t, "the settings are listed", func() error { return r.get(t.Context(), "/api/v1/status/flags", &flags) })
	require.Equal(t, "80", flags["retention-disk-percent"])
	return flags["retention-bytes"]
}

// applyRendered renders the chart without access to the API server, as Argo CD does, and validates it with a dry run.
func (r *release) applyRendered(t *testing.T, name, values string) (string, error) {
	text, err := r.run("helm", "template", name, chart, "--namespace", r.namespace, "--kube-version", "1.34.0", "--set", "rollout.hooks=false", "--set", values)
	require.NoError(t, err)
	require.NoError(t, writeFile(r.path("rendered.yaml"), []byte(text)))
	return r.run("kubectl", "apply", "--filename", r.path("rendered.yaml"), "--dry-run=server", "--validate=strict")
}

func testOptionalObjects(t *testing.T, r *release) {
	out, err := r.applyRendered(t, "optional", "ingress.enabled=true,ingress.host=m.example,ingress.tlsSecret=c,ingress.className=c,"+
		"objectStore.url=s3://b/p,objectStore.existingSecret=s3,networkPolicy.from[0].podSelector.matchLabels.a=b,service.type=NodePort,"+
		"kubernetes.secretNamespaces={default},rollout.podLabels.a=b,rollout.podAnnotations.a=b,podAnnotations.a=b,persistence.storageClass=fast")
	require.NoError(t, err)
	require.NotContains(t, out, "Warning")
	require.Contains(t, out, "ingress.networking.k8s.io/optional-strandline created")
}

// testRenderedAgain checks that newly generated tokens and certificates cannot replace those in use.
func testRenderedAgain(t *testing.T, r *release) {
	_, err := r.applyRendered(t, r.name, "replicas=3")
	for _, secret := range []string{"strandline-tokens", "strandline-generated-tls"} {
		require.ErrorContains(t, err, fmt.Sprintf("%q is invalid: data: Forbidden: field is immutable", secret))
	}
}

// awaitLog waits until the output of a pod or Job contains text.
func (r *release) awaitLog(t *testing.T, name, text string) {
	t.Helper()
	await(t, name+" logs "+text, func() error {
		log, err := os.ReadFile(r.logPath(r.namespace, name))
		if err == nil && !strings.Contains(string(log), text) {
			err = fmt.Errorf("its log is %s", log)
		}
		return err
	})
}

// helmInBackground is helmUntil, but returns a function that waits for the result.
func (r *release) helmInBackground(ctx context.Context, args ...string) func() error {
	done := make(chan error, 1)
	go func() { done <- r.helmUntil(ctx, args...) }()
	return func() error { return <-done }
}

func testUpgradeWithOnePodDown(t *testing.T, r *release) {
	r.takeStops()
	r.setDown(true, "strandline-0")
	r.checkLedger(t, 2)
	wait := r.helmInBackground(t.Context(), "--set", "config.query-timeout=3m,"+onlyKubelets, "--values", "testdata/access.yaml")
	r.awaitLog(t, "strandline-rollout", "cannot restart pod strandline-2 yet: pod strandline-0 is not available")
	r.checkLedger(t, 2)
	require.Empty(t, r.takeStops())

	r.setDown(false, "strandline-0")
	require.NoError(t, wait())
	require.ElementsMatch(t, []stop{{"strandline-2", 2}, {"strandline-1", 2}}, r.takeStops())
	r.awaitNodes(t, 3)
	for _, base := range r.endpoints(r.name) {
		var flags map[string]string
		require.NoError(t, getJSON(t.Context(), base+"/api/v1/status/flags", string(r.tokens["read"]), &flags))
		require.Equal(t, "3m", flags["query-timeout"])
	}
}

// testAccessSettings uses the credentials that the upgrade has added.
func testAccessSettings(t *testing.T, r *release) {
	jwt := strings.TrimSpace(r.kubectl(t, "-n", r.namespace, "create", "token", "default", "--audience", "strandline"))
	for token, want := range map[string][]string{"token-of-the-shop-team": {"1"}, jwt: {"2", "3"}} {
		for _, base := range r.endpoints(r.name) {
			var got []string
			await(t, base+" accepts the token", func() error { return getJSON(t.Context(), base+"/api/v1/label/n/values", token, &got) })
			require.Equal(t, want, got)
		}
	}
}

func testDegradedReads(t *testing.T, r *release) {
	survivor, written := r.endpoints("strandline-0.strandline-nodes")[0], r.acknowledged()
	r.requireSamples(t, survivor, "linearizable", written)
	r.setDown(true, "strandline-1", "strandline-2")
	await(t, "the survivor passes a probe without a quorum", func() error {
		if _, degraded := r.container("strandline-0"); !degraded || len(r.endpoints(r.name)) != 1 {
			return fmt.Errorf("the endpoints are %v", r.endpoints(r.name))
		}
		return nil
	})
	require.Equal(t, []string{survivor}, r.endpoints(r.name))
	r.requireSamples(t, survivor, "stale", written)
	r.setDown(false, "strandline-1", "strandline-2")
	r.awaitNodes(t, 3)
}

func testScaleUp(t *testing.T, r *release) {
	require.NoError(t, r.helm("--set", "replicas=5"))
	r.awaitNodes(t, 5)
	require.Empty(t, r.takeStops(), "scaling must not restart pods")
}

// replacePods kills and deletes pods. Their replacements start only when all of them are gone.
func (r *release) replacePods(t *testing.T, names ...string) {
	r.setDown(true, names...)
	defer r.setDown(false, names...)
	pods := r.client.CoreV1().Pods(r.namespace)
	for _, name := range names { // kubectl can wait forever for a pod whose name is reused
		old, err := pods.Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		require.NoError(t, pods.Delete(t.Context(), name, metav1.DeleteOptions{}))
		await(t, name+" is replaced", func() error {
			pod, err := pods.Get(t.Context(), name, metav1.GetOptions{})
			if err == nil && pod.UID == old.UID {
				err = errors.New("it is still terminating")
			}
			return err
		})
	}
}

func testLoseVolumes(t *testing.T, r *release) {
	for _, pod := range []string{"strandline-0", "strandline-4"} { // one has bootstrapped the cluster, and one has joined it
		r.kubectl(t, "-n", r.namespace, "delete", "pvc", "data-"+pod, "--wait=false")
		r.replacePods(t, pod)
		r.awaitNodes(t, 5)
	}
}

func testChangeAllAddresses(t *testing.T, r *release) {
	before := r.endpoints(r.name)
	r.replacePods(t, "strandline-0", "strandline-1", "strandline-2", "strandline-3", "strandline-4")
	r.awaitNodes(t, 5)
	for _, base := range r.endpoints(r.name) {
		require.False(t, slices.Contains(before, base))
	}
}

func testScaleDown(t *testing.T, r *release) {
	require.ErrorContains(t, r.helm("--set", "replicas=3,rollout.hooks=false"), "lowering replicas requires rollout.hooks=true")
	require.NoError(t, r.helm("--set", "replicas=3"))
	r.awaitNodes(t, 3)
	await(t, "the volumes of the removed nodes are deleted", func() error {
		claims, err := r.run("kubectl", "-n", r.namespace, "get", "pvc", "-o", "jsonpath={.items[*].metadata.name}")
		if err == nil && claims != "data-strandline-0 data-strandline-1 data-strandline-2" {
			err = fmt.Errorf("the claims are %s", claims)
		}
		return err
	})
}

// testRemovedNode adds a node whose name was used before, removes it while its pod exists, and scales down.
func testRemovedNode(t *testing.T, r *release) {
	require.NoError(t, r.helm("--set", "replicas=4"))
	r.awaitNodes(t, 4)
	for _, action := range []string{"drain", "remove"} {
		await(t, "the cluster accepts "+action, func() error {
			_, err := request(t.Context(), http.MethodPost, r.endpoints("strandline-0.strandline-nodes")[0]+"/api/v1/admin/cluster/"+action+"?node=strandline-3",
				string(r.tokens["admin"]), "")
			if err != nil && strings.Contains(err.Error(), "there is no node") { // an attempt that timed out has succeeded
				return nil
			}
			return err
		})
	}
	r.awaitLog(t, "strandline-3", "removed from the cluster and is idle")
	r.awaitNodes(t, 3)
	starts, _ := r.container("strandline-3")
	require.Equal(t, 2, starts)
	require.NoError(t, r.helm("--set", "replicas=3"))
}

// testInvalidConfiguration checks that a pod that cannot start stops the rollout, and that a rollback repairs it.
func testInvalidConfiguration(t *testing.T, r *release) {
	r.takeStops()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	wait := r.helmInBackground(ctx, "--set", "config.no-such-setting=1")
	var stops []stop
	await(t, "a pod is stopped", func() error { // The health of the nodes determines which one.
		stops = r.takeStops()
		if len(stops) == 0 {
			return errors.New("all pods are running")
		}
		return nil
	})
	stopped, other := stops[0].pod, "strandline-0"
	if stopped == other {
		other = "strandline-1"
	}
	r.awaitLog(t, stopped, "no-such-setting")
	r.checkLedger(t, 2)
	interrupt()
	require.Error(t, wait())
	require.Equal(t, []stop{{stopped, 2}}, append(stops, r.takeStops()...))
	// The other pods need their configuration again if their host restarts.
	r.kubectl(t, "-n", r.namespace, "get", "secret",
		r.kubectl(t, "-n", r.namespace, "get", "pod", other, "-o", `jsonpath={.spec.volumes[?(@.name=="config")].secret.secretName}`))

	_, err := r.run("helm", "rollback", r.name, "--namespace", r.namespace, "--timeout", patience.String())
	require.NoError(t, err)
	r.awaitNodes(t, 3)
}

func testConvert(t *testing.T, r *release) {
	r.checkLedger(t, 1)
	require.ErrorContains(t, r.helm("--set", "mode=cluster"), "mode cannot be changed by an upgrade")
	require.ErrorContains(t, r.helm("--set", "fullnameOverride=renamed"), "an upgrade cannot change the name")
	r.uninstall(t)
	r.install(t)
	r.awaitNodes(t, 3)
}
