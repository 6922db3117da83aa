package workload

import (
	"fmt"
	"strings"
)

// podIdentity contains the values from which the labels of a pod's series are derived.
type podIdentity struct {
	namespace, name, uid   string
	workload, workloadType string
	owner, ownerKind       string
	node                   int
}

func (c *kubernetes) newIdentity(slot int) podIdentity {
	namespaces := strings.Fields(`monitoring payments checkout catalog search identity notifications analytics shipping inventory
		recommendations ingress-nginx kube-system billing support media data-platform ml-serving storefront partner-api`)
	roles := strings.Fields("store api worker gateway frontend scheduler consumer indexer cache exporter")
	r, n := &c.rnd, slot/podsPerWorkload
	id := podIdentity{namespace: namespaces[n%len(namespaces)], node: int(r.next() % uint64(c.Pods/podsPerNode))}
	id.workload = id.namespace + "-" + roles[n/len(namespaces)%len(roles)]
	id.uid = newUID(r)
	if n%(len(namespaces)+1) == 0 {
		id.workloadType = "statefulset"
		id.ownerKind = "StatefulSet"
		id.owner = id.workload
		id.name = fmt.Sprintf("%s-%d", id.owner, slot%podsPerWorkload)
		return id
	}
	template := rng(n)
	id.workloadType = "deployment"
	id.ownerKind = "ReplicaSet"
	id.owner = fmt.Sprintf("%s-%010x", id.workload, template.next()>>24)
	const alphabet = "bcdfghjklmnpqrstvwxz2456789" // of the names that Kubernetes generates
	id.name = id.owner + "-"
	for range 5 {
		id.name += string(alphabet[r.next()%uint64(len(alphabet))])
	}
	return id
}

func newUID(r *rng) string {
	return fmt.Sprintf("%08x-%04x-4%03x-a%03x-%012x", r.next()>>32, r.next()>>48, r.next()>>52, r.next()>>52, r.next()>>16)
}

func (id podIdentity) nodeIP() string { return fmt.Sprintf("10.0.%d.%d", 100+id.node%3, 10+id.node) }

func (id podIdentity) nodeName() string {
	return "ip-" + strings.ReplaceAll(id.nodeIP(), ".", "-") + ".eu-west-1.compute.internal"
}

// podLabels returns the labels that all series of the pod have, including Prometheus' external labels.
func (id podIdentity) podLabels() [][2]string {
	return [][2]string{{"cluster", "prod-eu-west-1"}, {"prometheus", "monitoring/k8s"}, {"namespace", id.namespace}, {"pod", id.name}}
}

// cadvisorLabels returns the labels of a container's cgroup, or of the pod's if container is empty.
func (id podIdentity) cadvisorLabels(container string, r *rng) [][2]string {
	labels := append(id.podLabels(), [][2]string{
		{"endpoint", "https-metrics"}, {"instance", id.nodeIP() + ":10250"}, {"job", "kubelet"},
		{"metrics_path", "/metrics/cadvisor"}, {"node", id.nodeName()}, {"service", "kubelet"},
	}...)
	cgroup := "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod" + strings.ReplaceAll(id.uid, "-", "_") + ".slice"
	if container == "" {
		return append(labels, [2]string{"id", cgroup})
	}
	name := fmt.Sprintf("%016x%016x%016x%016x", r.next(), r.next(), r.next(), r.next())
	return append(labels, [][2]string{
		{"container", container}, {"id", cgroup + "/cri-containerd-" + name + ".scope"}, {"name", name},
		{"image", "123456789012.dkr.ecr.eu-west-1.amazonaws.com/" + container + ":v1.24.3"},
	}...)
}
