package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
)

// Kubernetes has the settings for monitoring a Kubernetes cluster.
type Kubernetes struct {
	Objects                       bool     // watch the objects of the Prometheus operator
	Namespaces, TrustedNamespaces []string // no Namespaces means all
	Selector                      string
	Scrape                        []string // names of built-in jobs
	KubeletInsecureTLS            bool
	Kubeconfig                    string // empty for the service account of the pod
	EnforcedNamespaceLabel        string // empty if objects are not confined to their namespace
}

// Enabled reports whether the settings add any jobs or rules.
func (k *Kubernetes) Enabled() bool { return k.Objects || len(k.Scrape) > 0 }

func kubernetes() []Setting {
	return []Setting{
		{Name: "kubernetes-objects", Type: "bool", Default: "false", Switch: true, Help: "Watch the ServiceMonitor, PodMonitor, Probe, ScrapeConfig and PrometheusRule objects of the Kubernetes cluster, and run their scrape jobs and rules.", set: boolean(func(c *Config) *bool { return &c.Kubernetes.Objects })},
		{Name: "kubernetes-namespaces", Type: "list", List: true, Help: "Namespaces in which `kubernetes-objects` watches objects. The default is all namespaces.", set: texts(func(c *Config) *[]string { return &c.Kubernetes.Namespaces }, checkNamespace)},
		{Name: "kubernetes-selector", Type: "string", Help: "Label selector for the objects that `kubernetes-objects` watches, such as `release=monitoring`. The default is all objects.", set: text(func(c *Config) *string { return &c.Kubernetes.Selector }, true)},
		{Name: "kubernetes-trusted-namespaces", Type: "list", List: true, Help: "Namespaces whose objects may use the cluster's CA certificate and a token for the metrics of Kubernetes components, and are not confined by `kubernetes-enforced-namespace-label`. The built-in job for kube-state-metrics also scrapes it there.", set: texts(func(c *Config) *[]string { return &c.Kubernetes.TrustedNamespaces }, checkNamespace)},
		{Name: "kubernetes-enforced-namespace-label", Type: "string", Help: "Label that confines Kubernetes objects to their own namespace, usually `namespace`. Their series and alerts get this label, and their rules read only series that have it. If empty, objects can read and write any series.", set: enforcedNamespaceLabel},
		{Name: "kubernetes-scrape", Type: "list", List: true, Help: "Kubernetes components to scrape with built-in jobs: kubelet, cadvisor, apiserver and kube-state-metrics. They skip the endpoints that a Kubernetes object scrapes.", set: texts(func(c *Config) *[]string { return &c.Kubernetes.Scrape }, checkComponent)},
		{Name: "kubernetes-kubelet-insecure-tls", Type: "bool", Default: "false", Switch: true, Help: "Do not verify the certificates of kubelets in the jobs of `kubernetes-scrape`. Required if they are self-signed, which is the default of kubeadm. The kubelets then receive the token in /var/run/secrets/strandline/kubelet/token instead of the server's own.", set: boolean(func(c *Config) *bool { return &c.Kubernetes.KubeletInsecureTLS })},
		{Name: "kubernetes-kubeconfig", Type: "path", Help: "Kubeconfig file with which `kubernetes-objects` and `kubernetes-scrape` connect to the API server. The default is the service account of the pod.", set: file(func(c *Config) *string { return &c.Kubernetes.Kubeconfig }, true)},
	}
}

var namespaceName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

func checkNamespace(s string) error {
	if !namespaceName.MatchString(s) {
		return fmt.Errorf("%q is not a valid namespace name", s)
	}
	return nil
}

func enforcedNamespaceLabel(c *Config, s string) error {
	if s != "" && (!model.LegacyValidation.IsValidLabelName(s) || strings.HasPrefix(s, model.ReservedLabelPrefix)) {
		return fmt.Errorf("%q must be a label name that does not start with __, such as namespace", s)
	}
	c.Kubernetes.EnforcedNamespaceLabel = s
	return nil
}

func checkComponent(s string) error {
	if !slices.Contains([]string{"kubelet", "cadvisor", "apiserver", "kube-state-metrics"}, s) {
		return fmt.Errorf("%q must be kubelet, cadvisor, apiserver or kube-state-metrics", s)
	}
	return nil
}
