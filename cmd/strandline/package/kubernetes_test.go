package dist

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/dashboards"
)

// manifests reads the objects for Kubernetes, each strictly into its type.
func manifests(t *testing.T) (nodes appsv1.StatefulSet, services map[string]corev1.Service, budget policyv1.PodDisruptionBudget) {
	t.Helper()
	var kustomization struct{ Resources []string }
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join("kubernetes", name))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	if err := yaml.Unmarshal(read("kustomization.yaml"), &kustomization); err != nil {
		t.Fatal(err)
	}
	strict := serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
	services = map[string]corev1.Service{}
	for _, file := range kustomization.Resources {
		for _, doc := range bytes.Split(read(file), []byte("\n---\n")) {
			var kind struct{ Kind string }
			if err := yaml.Unmarshal(doc, &kind); err != nil {
				t.Fatal(err)
			}
			var err error
			switch kind.Kind {
			case "StatefulSet":
				err = yaml.UnmarshalStrict(doc, &nodes)
			case "Service":
				var s corev1.Service
				err = yaml.UnmarshalStrict(doc, &s)
				services[s.Name] = s
			case "PodDisruptionBudget":
				err = yaml.UnmarshalStrict(doc, &budget)
			default:
				_, _, err = strict.Decode(doc, nil, nil)
			}
			if err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
	return nodes, services, budget
}

// TestKubernetesManifests: they are what Kubernetes knows, name each other right, and give the
// server settings that it takes.
func TestKubernetesManifests(t *testing.T) {
	nodes, services, budget := manifests(t)
	if budget.Spec.MaxUnavailable.IntValue() != 1 || !maps.Equal(budget.Spec.Selector.MatchLabels, nodes.Spec.Template.Labels) {
		t.Error("the budget does not keep a majority")
	}
	among, ok := services[nodes.Spec.ServiceName]
	if !ok || !among.Spec.PublishNotReadyAddresses || among.Spec.ClusterIP != corev1.ClusterIPNone {
		t.Errorf("the nodes can't find each other by the service %q", nodes.Spec.ServiceName)
	}
	if nodes.Spec.PodManagementPolicy != appsv1.ParallelPodManagement {
		t.Error("a node would wait for one that waits for it")
	}
	if nodes.Spec.UpdateStrategy.Type != appsv1.OnDeleteStatefulSetStrategyType {
		t.Error("a rolling update would stop healthy pods while another one is down")
	}
	pod := nodes.Spec.Template
	for name, s := range services {
		for k, v := range s.Spec.Selector {
			if pod.Labels[k] != v {
				t.Errorf("service %s finds no pod", name)
			}
		}
	}
	text, err := os.ReadFile("kubernetes/strandline.yml")
	if err != nil {
		t.Fatal(err)
	}
	tokens := t.TempDir()
	for _, role := range []string{"admin", "read", "write"} {
		if err := os.WriteFile(filepath.Join(tokens, role), []byte(role), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text = bytes.ReplaceAll(text, []byte("/etc/strandline-tokens"), []byte(tokens))
	flags := map[string]string{}
	for _, arg := range pod.Spec.Containers[0].Args[1:] {
		name, value, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		flags[name] = strings.NewReplacer("$(POD_NAME)", "strandline-0", "$(POD_NAMESPACE)", "metrics", "$(ZONE)", "eu-1a").Replace(value)
	}
	delete(flags, "config")
	c, err := config.Load(text, flags)
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Tokens) != 3 || c.SelfAlerts {
		t.Errorf("got %d tokens and self-alerts %v, want 3 tokens and no alerts without an Alertmanager", len(c.Tokens), c.SelfAlerts)
	}
	if n := strings.Count(c.ClusterPeers, "."+nodes.Spec.ServiceName+":9701"); n != int(*nodes.Spec.Replicas) {
		t.Errorf("%d of %d nodes are in %s", n, *nodes.Spec.Replicas, c.ClusterPeers)
	}
	if spread := pod.Spec.TopologySpreadConstraints; c.ClusterZone != "eu-1a" || len(spread) != 1 || spread[0].TopologyKey != corev1.LabelTopologyZone {
		t.Errorf("cluster-zone is %q, and the pods are spread by %v", c.ClusterZone, spread)
	}
	mounted := false
	for _, m := range pod.Spec.Containers[0].VolumeMounts {
		mounted = mounted || m.MountPath == c.Data && m.Name == nodes.Spec.VolumeClaimTemplates[0].Name
	}
	if !mounted {
		t.Errorf("%s does not outlive a pod", c.Data)
	}
}

func TestKubernetesDashboards(t *testing.T) {
	files, err := filepath.Glob("chart/dashboards/*.yaml")
	if err != nil || len(files) != 5 {
		t.Fatalf("found %v: %v", files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		d, err := dashboards.Parse(file, text)
		if err == nil {
			err = d.CheckQueries(parser.NewParser(parser.Options{}))
		}
		if err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}
