package charttest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func output(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).CombinedOutput()
	return string(out), err
}

func render(values string) (string, error) {
	return output("helm", "template", "x", chart, "--kube-version", "1.34.0", "--set", values)
}

func TestValues(t *testing.T) {
	needTools(t)
	const alerts = "self-alerts: true"
	// A leading ! marks text that must be absent.
	for values, wants := range map[string][]string{
		"mode=cluster":                                                                      {"name: x-strandline-rollout", "kind: NetworkPolicy", "file: /etc/strandline-tokens/admin", "!" + alerts, "!kind: Ingress", "![secrets"},
		"mode=standalone":                                                                   {"replicas: 1", "!cluster-", "!kind: Job", "!kind: PodDisruptionBudget", "!tls.key"},
		"alertmanagers={http://am:9093}":                                                    {alerts},
		"mode=standalone,replicas=1":                                                        {"replicas: 1", "!affinity:", "!topologySpreadConstraints:"},
		"fullnameOverride=db":                                                               {"serviceName: db-nodes", "!x-strandline"},
		"openshift=true":                                                                    {"runAsNonRoot: true", "!65532"},
		"serviceAccount.name=mine":                                                          {`serviceAccountName: "mine"`, `kind: ServiceAccount, name: "mine"`, "kind: ServiceAccount\nmetadata:\n  name: \"mine\""},
		"serviceAccount.name=mine,serviceAccount.create=false":                              {`serviceAccountName: "mine"`, "!metadata:\n  name: \"mine\""},
		"affinity.nodeAffinity.a=b":                                                         {"nodeAffinity:\n          a: b", `affinity: {nodeAffinity: {"a":"b"}}`, "topologyKey: kubernetes.io/hostname"},
		"affinity.podAntiAffinity.a=b":                                                      {"podAntiAffinity:\n          a: b", "!kubernetes.io/hostname"},
		"topologySpreadConstraints[0].topologyKey=rack":                                     {"app.kubernetes.io/name: x-strandline\n        topologyKey: rack", "!ScheduleAnyway"},
		"prometheusConfig.alerting.alertmanagers[0].scheme=http":                            {alerts},
		"alertmanagers={http://am:9093},selfAlerts=false":                                   {"self-alerts: false"},
		"rollout.hooks=false,rollout.podAnnotations.inject=no":                              {"argocd.argoproj.io/hook: Sync", "!helm.sh/hook", `inject: "no"`},
		"config.retention=null,prometheusConfig.alerting=null,enabled=true":                 {"!retention:"},
		"config.hosts={m.example}":                                                          {"hosts:\n    - m.example\n    - x-strandline\n"},
		"auth.enabled=false":                                                                {"!tokens:\n", "hosts:\n    - x-strandline\n    - x-strandline.default\n"},
		"auth.enabled=false,ingress.enabled=true,ingress.host=m.example":                    {"- x-strandline.default.svc.cluster.local\n    - m.example\n"},
		"auth.enabled=false,ingress.enabled=true,ingress.host=*.example":                    {"!- '*.example'"},
		"auth.enabled=true":                                                                 {"!hosts:", "!cluster-insecure"},
		"config.tokens[0].name=ci":                                                          {"name: ci", "name: admin"},
		"certificates.provider=cert-manager":                                                {"isCA: true", "secretName: x-strandline-cert-manager-tls", "!tls.key:"},
		"certificates.provider=cert-manager,certificates.issuerRef.name=mine":               {`issuerRef: {"name":"mine"}`, "!kind: Issuer"},
		"ingress.enabled=true,ingress.host=m.example,ingress.tlsSecret=c":                   {"kind: Ingress", "external-url: https://m.example"},
		"objectStore.url=s3://b/p,objectStore.backupKeep=14d,objectStore.existingSecret=s3": {"object-store-backup-keep: 14d", `secretRef: {name: "s3"}`},
		"kubernetes.secretNamespaces={shop}":                                                {`namespace: "shop"`, "resources: [secrets, configmaps]"},
		"networkPolicy.from[0].ipBlock.cidr=192.0.2.0/24":                                   {"cidr: 192.0.2.0/24"},
	} {
		out, err := render(values)
		require.NoError(t, err, out)
		for _, want := range wants {
			text, absent := strings.CutPrefix(want, "!")
			require.Equal(t, !absent, strings.Contains(out, text), "%s: %q", values, want)
		}
	}
}

func TestScalingKeepsPodTemplate(t *testing.T) {
	needTools(t)
	var statefulSets []string
	for _, replicas := range []string{"3", "12"} {
		out, err := render("replicas=" + replicas)
		require.NoError(t, err, out)
		require.Contains(t, out, "data:\n  replicas: \""+replicas+"\"")
		out, err = output("helm", "template", "x", chart, "--kube-version", "1.34.0", "--set", "replicas="+replicas, "--show-only", "templates/nodes.yaml")
		require.NoError(t, err, out)
		statefulSets = append(statefulSets, strings.Replace(out, "replicas: "+replicas, "", 1))
	}
	require.Equal(t, statefulSets[0], statefulSets[1])
}

// TestMetadataOfAllObjects checks the common labels, and that a numeric namespace remains a string.
func TestMetadataOfAllObjects(t *testing.T) {
	needTools(t)
	out, err := output("helm", "template", "x", chart, "--kube-version", "1.34.0", "--namespace", "1234",
		"--set-string", "kubernetes.secretNamespaces={5678}",
		"--set", "monitoring.enabled=true,commonLabels.owner=sre,ingress.enabled=true,ingress.host=m.example,certificates.provider=cert-manager")
	require.NoError(t, err, out)
	require.NotRegexp(t, `namespace: \d`, out, "namespaces must be quoted")
	for text := range strings.SplitSeq(out, "\n---\n") {
		var object struct {
			Kind     string
			Metadata struct {
				Name   string
				Labels map[string]string
			}
		}
		require.NoError(t, yaml.Unmarshal([]byte(text), &object), text)
		require.Equal(t, "sre", object.Metadata.Labels["owner"], "common label of %s %s", object.Kind, object.Metadata.Name)
	}
}

func TestInvalidValues(t *testing.T) {
	needTools(t)
	for values, want := range map[string]string{
		"replicas=2":        "replicas",
		"replicas=33":       "replicas",
		"config=null":       "missing property 'config'",
		"auth.enabled=null": "missing property 'enabled'",
		"auth.enabled=false,config.oidc-providers[0].issuer=i": "require auth.enabled",
		"config.tls-client-ca=ca.crt":                          "config.tls-client-ca cannot be set",
		"replica=3":                                            "replica",
		"ingress.enabled=true":                                 "ingress.host is required",
		"certificates.provider=existing":                       "certificates.existingSecret is required",
		"objectStore.tierAfter=60d":                            "require objectStore.url",
		"config.kubernetes-trusted-namespaces={a}":             "use kubernetes.trustedNamespaces",
		"config.listen=:80":                                    "config.listen cannot be set",
	} {
		out, err := render(values)
		require.Error(t, err, values)
		require.Contains(t, out, want)
	}
}

// TestRenderedConfiguration checks that the server accepts the files, and that only a Secret contains them.
func TestRenderedConfiguration(t *testing.T) {
	needTools(t)
	dir := t.TempDir()
	values := filepath.Join(dir, "values.yaml")
	require.NoError(t, writeFile(values, []byte(`
auth: {enabled: false}
kubernetes: {scrape: [], objects: false}
config: {max-series: 20000000} # Helm reads this as a float
alertmanagers: [http://127.0.0.1:9093]
ingress: {enabled: true, host: m.example, tlsSecret: c}
objectStore: {url: s3://bucket/p, endpoint: http://127.0.0.1:9000, region: r, backupKeep: 14d, tierAfter: 60d}
prometheusConfig:
  scrape_configs: [{job_name: j, sample_limit: 3000000, basic_auth: {username: u, password: hunter2}}]
`)))
	out, err := output("../manifests.sh", dir, "--values", values)
	require.NoError(t, err, out)
	out, err = output(*binary, "check", "config", filepath.Join(dir, "strandline.yml"), "--config.file", filepath.Join(dir, "prometheus.yml"),
		"--dashboards", chart+"/dashboards", "--cluster-node=a", "--cluster-peers=a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3")
	require.NoError(t, err, out)

	out, err = output("helm", "template", "x", chart, "--kube-version", "1.34.0", "--values", values)
	require.NoError(t, err, out)
	for object := range strings.SplitSeq(out, "\n---\n") {
		if strings.Contains(object, "hunter2") {
			require.Contains(t, object, "\nkind: Secret\n")
		}
	}
}

func TestManifestsAreGenerated(t *testing.T) {
	needTools(t)
	dir := t.TempDir()
	out, err := output("../manifests.sh", dir)
	require.NoError(t, err, out)
	out, err = output("diff", "--unified", "--exclude=kustomization.yaml", "../kubernetes", dir)
	require.NoError(t, err, "run `make manifests`:\n%s", out)
}

func TestPackagedChart(t *testing.T) {
	needTools(t)
	var archives [2][]byte
	for i := range archives {
		dir := t.TempDir()
		out, err := output("../chart.sh", dir, "1.2.3-rc.4")
		require.NoError(t, err, out)
		file := filepath.Join(dir, "strandline-1.2.3-rc.4.tgz")
		archives[i], err = os.ReadFile(file)
		require.NoError(t, err)
		out, err = output("helm", "lint", "--strict", "--kube-version", "1.34.0", file)
		require.NoError(t, err, out)
		out, err = output("helm", "template", file, "--kube-version", "1.34.0")
		require.NoError(t, err, out)
		require.Contains(t, out, `image: "strandline:1.2.3-rc.4"`)
	}
	require.Equal(t, archives[0], archives[1])
}
