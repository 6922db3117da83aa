package charttest

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	stackValues    = "testdata/stack/values.yaml"
	stackObjects   = "testdata/stack/stack.yaml"
	stackNamespace = "monitoring"
	// teamPool is the job of a ScrapeConfig that refers to a Secret, and must work before and after the replacement.
	teamPool = "scrapeConfig/monitoring/team"
)

// testStack installs the released chart, upgrades it to run next to objects like those of kube-prometheus-stack, and then
// replaces them. Each rollout takes most of a minute, so there are only three.
func testStack(t *testing.T, c *controlPlane) {
	t.Parallel()
	stack := startStack(t, c)
	receiver := startReceiver(t)
	r := &release{kubelet: startKubelet(t, c, "replacement"), name: "strandline"}
	r.createSecret(t, certificateSecret, r.newCertificates(t))
	require.NoError(t, r.deploy(*releasedPackage+"/chart", "--values", stackValues, "--set", "image.tag=released"))
	secret, err := r.client.CoreV1().Secrets(r.namespace).Get(t.Context(), "strandline-tokens", metav1.GetOptions{})
	require.NoError(t, err)
	r.tokens = secret.Data
	r.write(t)

	r.runInOrder(t, []step{
		{"find kube-state-metrics", testFindStateMetrics},
		{"upgrade from the release", testUpgradeFromRelease},
		{"next to the stack", testNextToStack},
		{"replace the stack", testReplaceStack},
		{"alerts reach the receiver", func(t *testing.T, r *release) { testNotifications(t, r, stack, receiver) }},
		{"rotate tokens", testRotateTokens},
		{"rotate the CA", testRotateCA},
	})
}

// startStack creates the objects of the stack and of its users, and returns the kubelet of their namespace.
func startStack(t *testing.T, c *controlPlane) *kubelet {
	await(t, "the objects are created", func() error { // the service accounts must exist first
		_, err := c.run("kubectl", "apply", "-f", "testdata/stack/cluster.yaml", "-f", stackObjects)
		return err
	})
	k := startKubelet(t, c, stackNamespace)
	metricsURL := &authorizationv1.NonResourceAttributes{Verb: "get", Path: "/metrics"}
	server := newServer(t, "10.88.0.22", 25453, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		if r.URL.Path == "/metrics" && !c.isAllowed(r, &authorizationv1.SubjectAccessReviewSpec{NonResourceAttributes: metricsURL}) {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	server.StartTLS()
	k.createSecret(t, "stack-admission", map[string][]byte{"ca": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})})
	return k
}

// deploy installs or upgrades the release. Unlike helm, it adds no values.
func (r *release) deploy(chartDir string, args ...string) error {
	_, err := r.run("helm", append([]string{"upgrade", "--install", r.name, chartDir, "--namespace", r.namespace, "--timeout", patience.String()}, args...)...)
	return err
}

func testUpgradeFromRelease(t *testing.T, r *release) {
	claims := func() string {
		return r.kubectl(t, "-n", r.namespace, "get", "pvc", "-o", "jsonpath={.items[*].metadata.uid}")
	}
	before := claims()
	require.NoError(t, r.deploy(chart, "--reuse-values", "--dry-run=server"), "the chart must work without its new defaults")
	withoutDefaults := []string{"--reuse-values", "--dry-run=server", "--set", "monitoring.enabled=true,monitoring.nodeExporter=null"}
	require.ErrorContains(t, r.deploy(chart, withoutDefaults...), "--reset-then-reuse-values")

	require.NoError(t, r.deploy(chart, "--reuse-values"), "the chart must work with the released server")
	r.awaitNodes(t, 3)
	r.awaitResult(t, `count(last_over_time(kube_pod_info{job="kube-state-metrics",pod="crashing"}[15s]))`)

	require.NoError(t, r.deploy(chart, "--reset-then-reuse-values", "--values", chart+"/values-next-to-stack.yaml", "--set", "image.tag=new"))
	r.awaitNodes(t, 3)
	require.Equal(t, before, claims(), "the volumes after the upgrade")
	require.Equal(t, "0", r.retentionBytes(t), "an upgrade must not add a size limit")
	notes, err := r.run("helm", "get", "notes", r.name, "--namespace", r.namespace)
	require.NoError(t, err)
	require.Contains(t, notes, "kube-state-metrics is scraped only in these namespaces: kube-system, replacement, monitoring.")
}

// awaitSingleScrapes waits until the scrape pools have exactly the given numbers of targets, all of them are up, and each
// exporter's series exist once.
func (r *release) awaitSingleScrapes(t *testing.T, want map[string]int) {
	t.Helper()
	await(t, "each endpoint is scraped once", func() error {
		var data struct {
			ActiveTargets []struct{ ScrapePool, ScrapeURL, Health, LastError string }
		}
		if err := r.get(t.Context(), "/api/v1/targets", &data); err != nil {
			return err
		}
		got := map[string]int{}
		for _, target := range data.ActiveTargets {
			if target.Health != "up" {
				return fmt.Errorf("%+v", target)
			}
			got[target.ScrapePool]++
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the pools have the targets %v, want %v", got, want)
		}
		return nil
	})
	// The stale markers for a job that ends with a restart are written later, so only the last two scrapes count.
	r.awaitResult(t, `count(last_over_time(kubelet_running_pods[25s])) == 1`)
	r.awaitResult(t, `count(last_over_time(container_memory_working_set_bytes{container="app"}[25s])) == 1`)
	r.awaitResult(t, `sum(last_over_time(kube_pod_container_resource_requests{pod="crashing",resource="cpu"}[25s])) == 3`)
	r.awaitResult(t, fmt.Sprint(`count(last_over_time(node_exporter_build_info[25s])) == `, linuxHosts))
}

func testNextToStack(t *testing.T, r *release) {
	r.awaitSingleScrapes(t, map[string]int{
		"serviceMonitor/monitoring/stack-kubelet/0":            hostCount,
		"serviceMonitor/monitoring/stack-kubelet/1":            hostCount,
		"serviceMonitor/monitoring/stack-kube-scheduler/0":     1,
		"serviceMonitor/monitoring/stack-operator/0":           1,
		"serviceMonitor/monitoring/stack-kube-state-metrics/0": 1,
		"serviceMonitor/monitoring/stack-node-exporter/0":      linuxHosts,
		"kubernetes/kube-state-metrics":                        1, // the one in kube-system, which no selected object covers
		teamPool:                                               1,
	})
	r.requireKubeletTokenIsLimited(t)
	r.awaitResult(t, `ALERTS{alertname="StackWatchdog",alertstate="firing"}`)
	r.awaitResult(t, `absent(ALERTS{alertname="KubeSchedulerDown"})`)
	var data struct{ ActiveAlertmanagers []any }
	await(t, "the Alertmanagers are listed", func() error { return r.get(t.Context(), "/api/v1/alertmanagers", &data) })
	require.Empty(t, data.ActiveAlertmanagers, "the stack's alerts must not be sent a second time")
	r.requireDataSource(t, stackNamespace)
}

// requireDataSource checks that Grafana's sidecar would find a data source with the read token in a namespace.
func (r *release) requireDataSource(t *testing.T, namespace string) {
	secrets, err := r.client.CoreV1().Secrets(namespace).List(t.Context(), metav1.ListOptions{LabelSelector: "grafana_datasource=1"})
	require.NoError(t, err)
	require.Len(t, secrets.Items, 1)
	text := string(secrets.Items[0].Data["strandline-replacement-datasource.yaml"])
	require.Contains(t, text, "url: http://strandline.replacement:9595\n")
	require.Contains(t, text, "httpHeaderValue1: Bearer "+string(r.tokens["read"])+"\n")
}

// testReplaceStack follows the steps of the manual. The same upgrade switches to a Secret with tokens that can be rotated.
func testReplaceStack(t *testing.T, r *release) {
	args := []string{"--reset-then-reuse-values", "--values", chart + "/values-replace-stack.yaml", "--values", "testdata/stack/replacement.yaml"}
	r.createSecret(t, tokenSecret, map[string][]byte{"admin": []byte("another-admin-token"), "read": r.tokens["read"]})
	require.ErrorContains(t, r.deploy(chart, args...), "must have the same admin token")
	r.updateSecret(t, tokenSecret, r.tokens)
	require.ErrorContains(t, r.deploy(chart, slices.Concat(args, []string{"--set", "monitoring.nodeExporter.namespace=" + r.namespace})...),
		"enforces the Pod Security level restricted")
	setPartOf := func(name string) {
		r.kubectl(t, "-n", stackNamespace, "label", "prometheusrule", "stack", "--overwrite", "app.kubernetes.io/part-of="+name)
	}
	setPartOf("renamed")
	require.ErrorContains(t, r.deploy(chart, args...), "add renamed to the list in the selector")
	setPartOf("kube-prometheus-stack")
	require.NoError(t, r.deploy(chart, args...))

	pools := map[string]int{"kubernetes/kubelet": hostCount, "kubernetes/cadvisor": hostCount, "kube-state-metrics": 1, "node-exporter": linuxHosts,
		"alertmanager": 2, teamPool: 1}
	r.awaitSingleScrapes(t, pools)
	// With this lookback, the series of the stack's jobs disappear only if they have stale markers.
	// The query omits the series that can end during the test for other reasons, such as those of rollout pods.
	const stackSeries = `{__name__=~"up|kubelet_running_pods|container_memory_working_set_bytes|node_exporter_build_info|kube_node_info",service=~"stack-.+"}`
	await(t, "the series of the stack's jobs have ended", func() error {
		var data struct{ Result []any }
		err := r.get(t.Context(), "/api/v1/query?lookback_delta=1h&query="+url.QueryEscape(stackSeries), &data)
		if err == nil && len(data.Result) > 0 {
			err = fmt.Errorf("%d remain, such as %v", len(data.Result), data.Result[0])
		}
		return err
	})

	r.kubectl(t, "delete", "-f", stackObjects, "--wait=false", "--ignore-not-found") // Endpoints are also deleted with their Service
	r.awaitSingleScrapes(t, pools)
	r.awaitResult(t, `node_memory_MemTotal_bytes{job="node-exporter",node="host-1",instance="10.88.0.11:9100"}`)
	r.awaitResult(t, `last_over_time(from_team_rule[15s])`)
	r.awaitNodes(t, 3)
	r.requireDataSource(t, stackNamespace)

	manifest, err := r.run("helm", "get", "manifest", r.name, "--namespace", r.namespace)
	require.NoError(t, err)
	require.Contains(t, manifest, "\n  name: strandline-tokens\n", "Helm 3 can roll back only if the generated Secret stays in the release")
}

// webhookReceiver records the firing alerts that Alertmanager sends.
type webhookReceiver struct {
	mu struct {
		sync.Mutex
		annotations map[string]map[string]string // by the path of the request, the name of the alert and its pod
	}
}

func startReceiver(t *testing.T) *webhookReceiver {
	receiver := &webhookReceiver{}
	receiver.mu.annotations = map[string]map[string]string{}
	newServer(t, "10.88.0.21", 25452, func(w http.ResponseWriter, r *http.Request) {
		var message struct {
			Alerts []struct {
				Status              string
				Labels, Annotations map[string]string
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		receiver.mu.Lock()
		defer receiver.mu.Unlock()
		for _, a := range message.Alerts {
			if a.Status == "firing" {
				receiver.mu.annotations[r.URL.Path+"/"+a.Labels["alertname"]+"/"+a.Labels["pod"]] = a.Annotations
			}
		}
	}).Start()
	return receiver
}

// awaitAlert returns the annotations of an alert once it has arrived.
func (w *webhookReceiver) awaitAlert(t *testing.T, key string) (annotations map[string]string) {
	t.Helper()
	await(t, "the receiver has "+key, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		annotations = w.mu.annotations[key]
		if annotations == nil {
			return fmt.Errorf("it has %v", slices.Sorted(maps.Keys(w.mu.annotations)))
		}
		return nil
	})
	return annotations
}

func testNotifications(t *testing.T, r *release, stack *kubelet, receiver *webhookReceiver) {
	annotations := receiver.awaitAlert(t, "/pager/PodCrashLooping/crashing")
	require.Equal(t, "Container app of pod monitoring/crashing keeps crashing.", annotations["summary"])
	require.Equal(t, "https://metrics.example/manual?page=runbooks&at=podcrashlooping", annotations["runbook_url"])
	starts, _ := stack.container("crashing")
	require.Greater(t, starts, 1, "the liveness probe must restart the container")
	receiver.awaitAlert(t, "/heartbeat/Watchdog/")
	r.awaitResult(t, `min(alertmanager_cluster_members) == 2`)
	testRules(t, r)
}
