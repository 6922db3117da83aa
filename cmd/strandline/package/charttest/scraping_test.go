package charttest

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// testScraping checks that the chart's configuration and RBAC rules suffice for the built-in jobs and for operator objects.
func testScraping(t *testing.T, r *release) {
	for _, expr := range []string{
		`sum(up{job="kubelet",metrics_path="/metrics"}) == 5`,
		`sum(up{job="kubelet",metrics_path="/metrics/cadvisor"}) == 5`,
		`apiserver_request_total{job="apiserver"}`,
		`kube_pod_info{job="state",namespace="shop"}`,
		// The value of this counter is the time at which cAdvisor has measured it.
		`container_cpu_usage_seconds_total{container="app"} == timestamp(container_cpu_usage_seconds_total{container="app"})`,
		`up{job="state",namespace="kube-system",service="state",pod="kube-state-metrics"} == 1`,
		`from_prometheus_rule`,
	} {
		r.awaitResult(t, expr)
	}
	r.requireKubeletTokenIsLimited(t)
}

// requireKubeletTokenIsLimited checks that the only permission that kubelets receive from the release is that for their metrics.
func (r *release) requireKubeletTokenIsLimited(t *testing.T) {
	users := map[string]bool{}
	await(t, "a pod has scraped a kubelet", func() error {
		for _, address := range strings.Fields(r.kubectl(t, "-n", r.namespace, "get", "pods", "-o", "jsonpath={.items[*].status.podIP}")) {
			if user, ok := r.kubeletUsers.Load(address); ok {
				users[user.(string)] = true
			}
		}
		if len(users) == 0 {
			return errors.New("no request has arrived")
		}
		return nil
	})

	permissions := func(user string) (lines []string) {
		for line := range strings.Lines(r.kubectl(t, "-n", r.namespace, "auth", "can-i", "--list", "--as", user)) {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
		return lines
	}
	want := append(permissions("system:serviceaccount:"+r.namespace+":unbound"), "nodes/metrics [] [] [get]")
	for user := range users {
		require.ElementsMatch(t, want, permissions(user), "the permissions of %s", user)
	}
}

// testRules checks that the self-alerts can be evaluated although all pods have the same instance label.
func testRules(t *testing.T, r *release) {
	await(t, "all rules are healthy", func() error {
		var data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError string }
			}
		}
		if err := r.get(t.Context(), "/api/v1/rules", &data); err != nil {
			return err
		}
		if len(data.Groups) < 2 {
			return fmt.Errorf("the groups are %v", data.Groups)
		}
		for _, g := range data.Groups {
			for _, rule := range g.Rules {
				if rule.Health != "ok" {
					return fmt.Errorf("%+v", rule)
				}
			}
		}
		return nil
	})
}

func testSameTargetsAsPrometheus(t *testing.T, r *release) {
	text, err := os.ReadFile("testdata/values.yaml")
	require.NoError(t, err)
	var values struct{ PrometheusConfig any }
	require.NoError(t, yaml.Unmarshal(text, &values))
	text, err = yaml.Marshal(values.PrometheusConfig)
	require.NoError(t, err)
	text = []byte(strings.ReplaceAll(string(text), "/var/run/secrets/kubernetes.io/serviceaccount", r.dir))
	require.NoError(t, writeFile(r.path("prometheus.yml"), text))
	r.start(t, "prometheus", "--web.listen-address=127.0.0.1:25490")

	await(t, "both servers have the same targets", func() error {
		var ours, theirs targetList
		if err := r.get(t.Context(), "/api/v1/targets", &ours); err != nil {
			return err
		}
		if err := getJSON(t.Context(), "http://127.0.0.1:25490/api/v1/targets", "", &theirs); err != nil {
			return err
		}
		// Each host is a target, and kube-state-metrics is one as a pod and as an endpoint.
		if got, want := ours.compared(), theirs.compared(); len(want) != hostCount+2 || !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

type targetList struct {
	ActiveTargets []struct {
		ScrapePool, ScrapeURL string
		Labels                map[string]string
	}
}

func (l *targetList) compared() (targets []string) {
	for _, target := range l.ActiveTargets {
		if strings.HasPrefix(target.ScrapePool, "compared-") {
			targets = append(targets, fmt.Sprint(target))
		}
	}
	slices.Sort(targets)
	return targets
}
