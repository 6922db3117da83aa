package scraper

import (
	"net"
	"strings"

	"github.com/prometheus/common/model"
)

// kubernetesMeta is the prefix of the labels of Kubernetes discovery.
const kubernetesMeta = model.MetaLabelPrefix + "kubernetes_"

// podPort identifies a port of a pod behind a Service.
type podPort struct {
	namespace, service, pod model.LabelValue
	port                    string
}

// secondAddresses returns the endpoints at which the job would scrape a pod a second time, each with the pod's name.
// A dual-stack Service has EndpointSlices for both IP families. The family of the pod's primary address is used.
func (j *jobEndpoints) secondAddresses() map[endpoint]string {
	primary := map[podPort]bool{}
	secondary := map[endpoint]podPort{}
	for group, targets := range j.kept {
		if group.Labels[kubernetesMeta+"endpointslice_address_type"] == "" {
			continue
		}
		for _, t := range targets {
			discovered := group.Targets[t.index]
			host, port, err := net.SplitHostPort(string(discovered[model.AddressLabel]))
			podIP := string(discovered[kubernetesMeta+"pod_ip"])
			if err != nil || podIP == "" {
				continue
			}
			key := podPort{
				namespace: group.Labels[kubernetesMeta+"namespace"],
				service:   group.Labels[kubernetesMeta+"service_name"],
				pod:       discovered[kubernetesMeta+"pod_name"],
				port:      port,
			}
			switch {
			case isIPv6(host) == isIPv6(podIP):
				primary[key] = true
			case strings.Contains(t.endpoint.url, host): // Otherwise, relabeling has replaced the address.
				secondary[t.endpoint] = key
			}
		}
	}
	skipped := map[endpoint]string{}
	for e, key := range secondary {
		if primary[key] {
			skipped[e] = string(key.pod)
		}
	}
	return skipped
}

func isIPv6(address string) bool { return strings.Contains(address, ":") }
