package kube

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/util/strutil"
	"go.yaml.in/yaml/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// The kinds of objects.
const (
	kindServiceMonitor = "ServiceMonitor"
	kindPodMonitor     = "PodMonitor"
	kindProbe          = "Probe"
	kindScrapeConfig   = "ScrapeConfig"
	kindRule           = "PrometheusRule"
	kindBuiltIn        = "BuiltInJob" // not a Kubernetes object; see BuiltIn
)

// meta is the prefix of the labels of Kubernetes discovery.
const meta = "__meta_kubernetes_"

// ID identifies an object.
type ID struct{ Kind, Namespace, Name string }

// String returns the ID as the operator spells it in job names, such as serviceMonitor/default/web.
func (id ID) String() string {
	return strings.ToLower(id.Kind[:1]) + id.Kind[1:] + "/" + strings.TrimPrefix(id.Namespace+"/", "/") + id.Name
}

// Object is a translated object. At most one of its jobs, Rules and Err is set.
type Object struct {
	ID
	Rules    string // a rule file
	Err      error
	Warnings []string
	// EnforcedLabel is set if the object is confined to its namespace. It is the name of the label that all its series
	// must have. The jobs set it, but the caller must confine the rules.
	EnforcedLabel string
	// LastValid is the version that was last passed to Watcher.MarkValid, if the object has been edited since.
	LastValid *Object
	jobs      []job  // see ScrapeConfigs
	spec      []byte // nil for a built-in job
}

// Equal reports whether two objects have the same ID and translation.
func (o Object) Equal(other Object) bool {
	if (o.LastValid == nil) != (other.LastValid == nil) || o.LastValid != nil && !o.LastValid.Equal(*other.LastValid) {
		return false
	}
	return o.ID == other.ID && reflect.DeepEqual(o.jobs, other.jobs) && o.Rules == other.Rules && o.EnforcedLabel == other.EnforcedLabel &&
		fmt.Sprint(o.Err) == fmt.Sprint(other.Err) && slices.Equal(o.Warnings, other.Warnings)
}

// translator translates one object. It keeps the first error, so that the steps need not return one.
type translator struct {
	ID
	kubeconfig string
	trusted    bool // the object may use the cluster's CA and a token for metrics
	// enforcedLabel is empty unless the object is confined to its namespace; see confine.go.
	enforcedLabel string
	// read returns the data of a Secret or a ConfigMap.
	read func(ID) (map[string]string, error)

	err      error
	warnings []string
}

func (t *translator) failf(format string, args ...any) {
	if t.err == nil {
		t.err = fmt.Errorf(format, args...)
	}
}

// warnf adds a warning, unless another endpoint of the object has caused the same one.
func (t *translator) warnf(format string, args ...any) {
	if warning := fmt.Sprintf(format, args...); !slices.Contains(t.warnings, warning) {
		t.warnings = append(t.warnings, warning)
	}
}

// translate translates the JSON spec of the object.
func (t *translator) translate(spec []byte) Object {
	o := Object{ID: t.ID, EnforcedLabel: t.enforcedLabel}
	switch t.Kind {
	case kindServiceMonitor:
		o.jobs = translateWith(t, spec, t.serviceMonitor)
	case kindPodMonitor:
		o.jobs = translateWith(t, spec, t.podMonitor)
	case kindProbe:
		o.jobs = translateWith(t, spec, t.probe)
	case kindScrapeConfig:
		o.jobs = translateWith(t, spec, t.scrapeConfigObject)
	default:
		o.Rules = translateWith(t, spec, t.rules)
	}
	if t.err != nil {
		return Object{ID: t.ID, Err: t.err}
	}
	for i := range o.jobs {
		t.confineJob(&o.jobs[i])
	}
	o.Warnings = t.warnings
	return o
}

func translateWith[In, Out any](t *translator, spec []byte, convert func(*In) Out) (out Out) {
	var in In
	if err := decode(spec, &in); err != nil {
		t.failf("%w", err)
		return out
	}
	return convert(&in)
}

// rules returns a rule file.
func (t *translator) rules(r *prometheusRule) string {
	for _, g := range r.Groups {
		if g.PartialResponseStrategy != "" {
			t.warnf("group %q: partial_response_strategy has no effect, because it is an option of Thanos", g.Name)
		}
	}
	text, err := yaml.Marshal(r)
	if err != nil {
		t.failf("%w", err)
	}
	return string(text)
}

// discover returns the discovery configuration of a job. Only equal configurations share their watches, so
// it has no label selector, and its namespaces are sorted. No namespaces means all.
func (t *translator) discover(role kubernetes.Role, namespaces []string, attachNode bool) discovery.Configs {
	return discovery.Configs{t.kubernetesConfig(role, namespaces, attachNode)}
}

func (t *translator) kubernetesConfig(role kubernetes.Role, namespaces []string, attachNode bool) *kubernetes.SDConfig {
	c := kubernetes.DefaultSDConfig
	c.Role = role
	c.KubeConfig = t.kubeconfig
	c.AttachMetadata.Node = attachNode
	c.NamespaceDiscovery.Names = slices.Compact(slices.Sorted(slices.Values(namespaces)))
	return &c
}

// namespaces returns the namespaces in which the object selects targets, or nil for all.
func (t *translator) namespaces(s *selection) []string {
	names := s.NamespaceSelector.MatchNames
	if s.NamespaceSelector.Any {
		return t.confineNamespaces(nil)
	} else if len(names) == 0 {
		return []string{t.Namespace}
	}
	t.checkNamespaces("namespaceSelector.matchNames", names)
	return t.confineNamespaces(names)
}

func (t *translator) checkNamespaces(field string, names []string) {
	for _, name := range names {
		if len(validation.IsDNS1123Label(name)) > 0 {
			t.failf("%s: %q is not a valid namespace name", field, name)
		}
	}
}

// selectTargets returns the first rules of a job: they save its name where the operator does, and keep the
// targets whose service, pod or ingress matches the selector.
func (t *translator) selectTargets(role string, selector *metav1.LabelSelector) []relabeling {
	if _, err := metav1.LabelSelectorAsSelector(selector); err != nil {
		t.failf("selector: %w", err)
	}
	var requirements []metav1.LabelSelectorRequirement
	for _, key := range slices.Sorted(maps.Keys(selector.MatchLabels)) {
		requirements = append(requirements, metav1.LabelSelectorRequirement{Key: key, Operator: metav1.LabelSelectorOpIn, Values: []string{selector.MatchLabels[key]}})
	}
	rules := []relabeling{copyLabel("job", "__tmp_prometheus_job_name")}
	for _, r := range append(requirements, selector.MatchExpressions...) {
		name := strutil.SanitizeLabelName(r.Key)
		rule := keep(meta+role+"_labelpresent_"+name, "true")
		if len(r.Values) > 0 {
			rule.SourceLabels = append(rule.SourceLabels, meta+role+"_label_"+name)
			rule.Regex += ";(" + anyOf(r.Values) + ")"
		}
		if r.Operator == metav1.LabelSelectorOpNotIn || r.Operator == metav1.LabelSelectorOpDoesNotExist {
			rule.Action = "drop"
		}
		rules = append(rules, rule)
	}
	return rules
}

// anyOf returns a regular expression that matches exactly the given values.
func anyOf(values []string) string {
	quoted := make([]string, len(values))
	for i, value := range values {
		quoted[i] = regexp.QuoteMeta(value)
	}
	return strings.Join(quoted, "|")
}

func keep(label, regex string) relabeling {
	return relabeling{Action: "keep", SourceLabels: []string{label}, Regex: regex}
}

func setLabel(name, value string) relabeling {
	return relabeling{TargetLabel: name, Replacement: &value}
}

// copyLabel copies a label, unless it is empty.
func copyLabel(from, to string) relabeling {
	return relabeling{SourceLabels: []string{from}, Regex: "(.+)", TargetLabel: to}
}
