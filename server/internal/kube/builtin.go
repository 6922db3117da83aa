package kube

import (
	"slices"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/discovery/kubernetes"

	"github.com/strandline-db/strandline/server/config"
)

// BuiltIn returns the jobs that kubernetes-scrape selects. Their targets have the labels that they have
// in kube-prometheus, where the kubelets are behind a Service that the operator maintains.
func BuiltIn(c *config.Kubernetes) (objects []Object) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(c.Scrape))) {
		t := &translator{ID: ID{Kind: kindBuiltIn, Name: name}, kubeconfig: c.Kubeconfig}
		j := job{Name: "kubernetes/" + name}
		switch name {
		case "apiserver":
			t.apiServerJob(&j)
		case "kube-state-metrics":
			t.stateMetricsJob(&j, c)
		default:
			t.kubeletJob(&j, c.KubeletInsecureTLS)
		}
		if name == "cadvisor" {
			j.Path = "/metrics/cadvisor"
			// cAdvisor measures on its own schedule, so rates are right only with its timestamps. The series of a
			// deleted container must still become stale immediately.
			j.HonorTimestamps = new(true)
			j.TrackTimestampsStaleness = true
		}
		objects = append(objects, Object{ID: t.ID, jobs: []job{j}})
	}
	return objects
}

// IsBuiltIn reports whether BuiltIn has returned the object.
func (o Object) IsBuiltIn() bool { return o.Kind == kindBuiltIn }

func (t *translator) apiServerJob(j *job) {
	j.Scheme = "https"
	j.Client = commonconfig.HTTPClientConfig{BearerTokenFile: tokenFile, TLSConfig: commonconfig.TLSConfig{CAFile: caFile, ServerName: "kubernetes"}}
	j.Discovery = t.discover(kubernetes.RoleEndpointSlice, []string{"default"}, false)
	j.Requirement = "endpoint of the Service kubernetes"
	j.Relabelings = []relabeling{keep(meta+"service_name", "kubernetes"), keep(meta+"endpointslice_port_name", "https"),
		setLabel("job", "apiserver"), setLabel("namespace", "default"), setLabel("service", "kubernetes"), setLabel("endpoint", "https")}
}

func (t *translator) kubeletJob(j *job, insecureTLS bool) {
	j.Scheme = "https"
	j.Client = commonconfig.HTTPClientConfig{BearerTokenFile: tokenFile, TLSConfig: commonconfig.TLSConfig{CAFile: caFile}}
	if insecureTLS {
		// Anyone who intercepts the connection receives the token, so it must not be the server's own.
		j.Client = commonconfig.HTTPClientConfig{BearerTokenFile: kubeletTokenFile, TLSConfig: commonconfig.TLSConfig{InsecureSkipVerify: true}}
	}

	j.HonorLabels = true // the namespace of a series is that of its pod
	j.Discovery = t.discover(kubernetes.RoleNode, nil, false)
	j.Requirement = "node with an address"
	j.Relabelings = []relabeling{copyLabel(meta+"node_name", "node"), copyLabel("__address__", "instance"), copyLabel("__metrics_path__", "metrics_path"),
		setLabel("job", "kubelet"), setLabel("namespace", "kube-system"), setLabel("service", "kubelet"), setLabel("endpoint", "https-metrics")}
}
