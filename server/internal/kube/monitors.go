package kube

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/util/strutil"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func (t *translator) serviceMonitor(m *serviceMonitor) (jobs []job) {
	for i, e := range m.Endpoints {
		role, prefix := kubernetes.RoleEndpointSlice, meta+"endpointslice_"
		if t.usesEndpoints(m, e.Relabelings) {
			role, prefix = kubernetes.RoleEndpoint, meta+"endpoint_"
		}
		rules := t.selectTargets("service", &m.Selector)
		if e.Port != "" {
			rules = append(rules, keep(prefix+"port_name", e.Port))
		} else {
			rules = append(rules, keepTargetPort(e.TargetPort)...)
		}
		rules = append(rules, copyLabel(meta+"service_name", "service"),
			relabeling{SourceLabels: []string{prefix + "address_target_kind", prefix + "address_target_name"}, Regex: "Node;(.*)", TargetLabel: "node"})
		rules = slices.Concat(rules, podRules(&e.endpoint), copyLabels("service", m.TargetLabels), copyLabels("pod", m.PodTargetLabels),
			[]relabeling{copyLabel(meta+"service_name", "job")}, jobLabel("service", m.JobLabel))
		j := t.monitorJob(&m.monitor, &e.endpoint, i, role, rules)
		if t.file("bearerTokenFile", e.BearerTokenFile, tokenFile) != "" {
			j.Client.BearerTokenFile = monitorTokenFile(&m.Selector)
			if m.NamespaceSelector.Any {
				t.warnf("endpoints[%d] sends a token to a matching Service in any namespace; "+
					"list the namespaces in namespaceSelector.matchNames", i)
			}
		}
		jobs = append(jobs, j)
	}
	return jobs
}

// usesEndpoints reports whether a job needs the deprecated Endpoints API instead of EndpointSlices. It is
// the operator's default, so existing rules can depend on its labels.
func (t *translator) usesEndpoints(m *serviceMonitor, rules []relabeling) bool {
	switch m.ServiceDiscoveryRole {
	case "Endpoints":
		return true
	case "EndpointSlice":
		return false
	case "":
	default:
		t.failf("serviceDiscoveryRole %q must be Endpoints or EndpointSlice", m.ServiceDiscoveryRole)
	}
	return slices.ContainsFunc(rules, func(r relabeling) bool {
		text := strings.Join(r.SourceLabels, " ") + " " + r.Regex
		return strings.Contains(text, meta+"endpoint_") || strings.Contains(text, meta+"endpoints_")
	})
}

func (t *translator) podMonitor(m *podMonitor) (jobs []job) {
	for i, e := range m.Endpoints {
		rules := t.selectTargets("pod", &m.Selector)
		switch {
		case e.Port != "":
			rules = append(rules, keep(meta+"pod_container_port_name", e.Port))
		case e.PortNumber != 0:
			rules = append(rules, keep(meta+"pod_container_port_number", strconv.Itoa(int(e.PortNumber))))
		default:
			rules = append(rules, keepTargetPort(e.TargetPort)...)
		}
		rules = slices.Concat(rules, podRules(&e.endpoint), copyLabels("pod", m.PodTargetLabels),
			[]relabeling{setLabel("job", t.Namespace+"/"+t.Name)}, jobLabel("pod", m.JobLabel))
		jobs = append(jobs, t.monitorJob(&m.monitor, &e.endpoint, i, kubernetes.RolePod, rules))
	}
	return jobs
}

// monitorJob returns the job of an endpoint. The endpoint's own relabeling follows the given rules.
func (t *translator) monitorJob(m *monitor, e *endpoint, index int, role kubernetes.Role, rules []relabeling) job {
	if e.Port != "" {
		rules = append(rules, setLabel("endpoint", e.Port))
	} else if e.TargetPort != nil && e.TargetPort.String() != "" {
		rules = append(rules, setLabel("endpoint", e.TargetPort.String()))
	}
	j := job{
		Name: fmt.Sprintf("%s/%d", t.ID, index), jobOptions: m.jobOptions, endpointOptions: e.endpointOptions, BodySizeLimit: m.BodySizeLimit,
		Discovery: t.discover(role, t.namespaces(&m.selection), m.AttachMetadata.Node),
		Client:    t.client(&e.credentials, &e.proxy),
	}
	j.setRelabelings(rules, e.Relabelings)
	return j
}

func keepTargetPort(port *intstr.IntOrString) []relabeling {
	switch {
	case port != nil && port.StrVal != "":
		return []relabeling{keep(meta+"pod_container_port_name", port.StrVal)}
	case port != nil && port.IntVal != 0:
		return []relabeling{keep(meta+"pod_container_port_number", port.String())}
	}
	return nil
}

// podRules drop the pods that have terminated, and add the labels that identify a container.
func podRules(e *endpoint) (rules []relabeling) {
	if e.FilterRunning == nil || *e.FilterRunning {
		rules = append(rules, relabeling{Action: "drop", SourceLabels: []string{meta + "pod_phase"}, Regex: "Failed|Succeeded"})
	}
	return append(rules, copyLabel(meta+"namespace", "namespace"), copyLabel(meta+"pod_name", "pod"), copyLabel(meta+"pod_container_name", "container"))
}

// copyLabels copies Kubernetes labels of the service or the pod to the target.
func copyLabels(role string, keys []string) (rules []relabeling) {
	for _, key := range keys {
		name := strutil.SanitizeLabelName(key)
		rules = append(rules, copyLabel(meta+role+"_label_"+name, name))
	}
	return rules
}

// jobLabel replaces the job label with a Kubernetes label of the service or the pod, if that exists.
func jobLabel(role, key string) []relabeling {
	if key == "" {
		return nil
	}
	return []relabeling{copyLabel(meta+role+"_label_"+strutil.SanitizeLabelName(key), "job")}
}
