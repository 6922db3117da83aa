package charttest

import (
	"encoding/base64"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func TestAlertRules(t *testing.T) {
	needTools(t)
	out, err := output("promtool", "test", "rules", "testdata/alerts.yaml", "testdata/gaps.yaml")
	require.NoError(t, err, out)
}

func TestContinuedAlertsCannotStartToFire(t *testing.T) {
	needTools(t)
	out, err := render("monitoring.enabled=true,monitoring.alerts.overrides.JobFailed.expr=-up")
	require.NoError(t, err, out)
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations map[string]string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(renderedFiles(t, out)["alerts.yml"]), &file))
	require.NotEmpty(t, file.Groups)
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			require.Equal(t, strings.Contains(r.Expr, "ALERTS"), r.Annotations["strandline_no_data"] == "{{ eq $value -1.0 }}", r.Alert)
		}
	}
}

// renderedFiles returns the files of all rendered Secrets by name.
func renderedFiles(t *testing.T, manifest string) map[string]string {
	files := map[string]string{}
	for text := range strings.SplitSeq(manifest, "\n---\n") {
		var object struct {
			Kind       string
			Data       map[string]string
			StringData map[string]string `yaml:"stringData"`
		}
		require.NoError(t, yaml.Unmarshal([]byte(text), &object), text)
		if object.Kind != "Secret" {
			continue
		}
		maps.Copy(files, object.StringData)
		for name, encoded := range object.Data {
			data, err := base64.StdEncoding.DecodeString(encoded)
			require.NoError(t, err, name)
			files[name] = string(data)
		}
	}
	return files
}

func TestMonitoringValues(t *testing.T) {
	needTools(t)
	const on = "monitoring.enabled=true,"
	// A leading ! marks text that must be absent from the objects and their files.
	for values, wants := range map[string][]string{
		"monitoring.enabled=false": {"!DaemonSet\nmetadata", "!alerts.yml", "!grafana_datasource", "!retention-bytes", "\n- kube-state-metrics\n"},
		on + "mode=standalone": {"self-alerts: true", "job_name: node-exporter", "alert: Watchdog", "- name: watchdog", "!\n- kube-state-metrics\n",
			"- x-strandline-alertmanager-1.x-strandline-alertmanager:9093", "grafana_datasource"},
		on + "monitoring.kubeStateMetrics.enabled=false,monitoring.nodeExporter.enabled=false,monitoring.alertmanager.enabled=false": {
			"alert: Watchdog", "\n- kube-state-metrics\n", "!job_name:", "!self-alerts", "!quay.io", "!registry.k8s.io"},
		on + "monitoring.alertmanager.replicas=1,monitoring.alerts.enabled=false,grafanaDataSource.enabled=false": {
			"- --cluster.listen-address=\n", "!--cluster.peer=", "!alerts.yml", "!grafana_datasource"},
		on + "monitoring.alerts.disabled={Watchdog},monitoring.alerts.overrides.JobFailed.for=7m,monitoring.alerts.overrides.JobFailed.labels.team=a": {
			"!alert: Watchdog", "for: 7m\n    labels:\n      severity: warning\n      team: a\n"},
		on + "monitoring.alertmanager.config.route.routes[0].match.alertname=Watchdog":              {"!name: watchdog"},
		on + "auth.existingSecret=s,grafanaDataSource.tokenVariable=TOKEN,config.hosts={m.example}": {"Bearer ${TOKEN}", "- x-strandline.default\n"},
		on + "auth.enabled=false":                                      {"grafana_datasource", "!Bearer"},
		"persistence.retentionPercent=80":                              {"retention-bytes: 81920MiB"},
		"persistence.retentionPercent=50,persistence.size=1.5T":        {"retention-bytes: 715255MiB"},
		"persistence.retentionPercent=0":                               {"retention-bytes: 0MiB"},
		"persistence.retentionPercent=80,config.retention-bytes=1TiB":  {"retention-bytes: 1TiB"},
		"config.kubernetes-scrape={kubelet}":                           {"kubernetes-scrape:\n- kubelet\n- kube-state-metrics\n"},
		"config.kubernetes-scrape=kubelet,kubernetes.scrape={kubelet}": {"!kube-state-metrics\n"},
		"kubernetes.stateMetricsNamespaces={a}":                        {"job_name: kubernetes/kube-state-metrics", "names:\n      - a\n", "!\n- kube-state-metrics\n"},
		"image.tag=old,kubernetes.namespaces={a}":                      {"names:\n      - kube-system\n      - default\n      - a\n", "!\n- kube-state-metrics\n"},
		"image.tag=old": {"names:\n      - kube-system\n      - default\n"},
		"kubernetes.enforcedNamespaceLabel=namespace": {"kubernetes-enforced-namespace-label: namespace"},
	} {
		out, err := render(values)
		require.NoError(t, err, out)
		for _, text := range renderedFiles(t, out) {
			out += "\n" + text
		}
		for _, want := range wants {
			text, absent := strings.CutPrefix(want, "!")
			require.Equal(t, !absent, strings.Contains(out, text), "%s: %q", values, want)
		}
	}
}

// Rules that were written for another installation can use the metrics of any default resource.
func TestStateMetricsResources(t *testing.T) {
	needTools(t)
	out, err := render("monitoring.enabled=true")
	require.NoError(t, err, out)
	_, rest, found := strings.Cut(out, "- --resources=")
	require.True(t, found, "kube-state-metrics must have the flag --resources")
	resources, _, _ := strings.Cut(rest, "\n")
	require.ElementsMatch(t, strings.Fields(`certificatesigningrequests cronjobs daemonsets deployments endpoints
		horizontalpodautoscalers ingresses jobs leases limitranges mutatingwebhookconfigurations namespaces networkpolicies nodes
		persistentvolumeclaims persistentvolumes poddisruptionbudgets pods replicasets replicationcontrollers resourcequotas
		services statefulsets storageclasses validatingwebhookconfigurations volumeattachments`),
		strings.Split(resources, ","), "the default resources of kube-state-metrics, without Secrets and ConfigMaps")
}

func TestInvalidMonitoringValues(t *testing.T) {
	needTools(t)
	for values, want := range map[string]string{
		"monitoring.alerts.disabled={Typo}":                                      `unknown alert "Typo"`,
		"monitoring.alerts.overrides.Typo.for=1m":                                `unknown alert "Typo"`,
		"monitoring.alertmanager.config.receivers[0].name=pager":                 `uses the receiver "default"`,
		"monitoring.alertmanager.config.route.routes[0].routes[0].receiver=typo": `uses the receiver "typo"`,
		"prometheusConfig.remote_write[0].url=http://example.invalid":            "set config.remote-write=true",
		"prometheusConfig.scrape_configs[0].job_name=node-exporter":              "has a job named node-exporter",
		"existingConfigMap=c":              "cannot be combined with existingConfigMap",
		"auth.existingSecret=s":            "set grafanaDataSource.tokenVariable",
		"persistence.retentionPercent=100": "retentionPercent",
		"persistence.retentionPercent=80,objectStore.url=s3://b,objectStore.tierAfter=60d": "also counts and deletes the blocks in the bucket",
	} {
		out, err := render("monitoring.enabled=true," + values)
		require.Error(t, err, values)
		require.Contains(t, out, want)
	}
}

// TestMonitoringFiles checks that Alertmanager's tool accepts its file, and that the server accepts the rendered rules.
func TestMonitoringFiles(t *testing.T) {
	needTools(t)
	out, err := render("monitoring.enabled=true")
	require.NoError(t, err, out)
	files, dir := renderedFiles(t, out), t.TempDir()
	for name, command := range map[string][]string{"alertmanager.yml": {"amtool", "check-config"}, "alerts.yml": {*binary, "check", "rules"}} {
		require.NotEmpty(t, files[name], name)
		path := filepath.Join(dir, name)
		require.NoError(t, writeFile(path, []byte(files[name])))
		result, err := output(command[0], append(command[1:], path)...)
		require.NoError(t, err, result)
	}
	require.Contains(t, files["x-strandline-default-datasource.yaml"], "Bearer "+files["read"]+"\n", "the data source must have the generated token")
}
