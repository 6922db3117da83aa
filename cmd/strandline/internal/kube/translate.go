package kube

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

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

// Object is a translated object. Exactly one of Jobs, Rules and Err is set.
type Object struct {
	ID
	Jobs     string // a YAML list of scrape_configs, which can contain credentials
	Rules    string // a rule file
	Err      error
	Warnings []string
}

// Equal reports whether two objects have the same ID and translation.
func (o Object) Equal(other Object) bool {
	return o.ID == other.ID && o.Jobs == other.Jobs && o.Rules == other.Rules &&
		fmt.Sprint(o.Err) == fmt.Sprint(other.Err) && slices.Equal(o.Warnings, other.Warnings)
}

// section is a YAML mapping in Prometheus' configuration.
type section map[string]any

// compact removes the empty strings, which Prometheus does not always accept in place of a missing key.
func (s section) compact() section {
	maps.DeleteFunc(s, func(_ string, value any) bool { return value == "" })
	return s
}

// job is a scrape_config.
type job struct {
	Name            string `yaml:"job_name"`
	jobOptions      `yaml:",inline"`
	endpointOptions `yaml:",inline"`
	BodySizeLimit   string       `yaml:"body_size_limit,omitempty"`
	Kubernetes      []section    `yaml:"kubernetes_sd_configs,omitempty"`
	Static          []section    `yaml:"static_configs,omitempty"`
	Relabelings     []relabeling `yaml:"relabel_configs"`
	Client          section      `yaml:",inline"`
}

// translator translates one object. It keeps the first error, so that the steps need not return one.
type translator struct {
	ID
	kubeconfig string
	trusted    bool // the object may use the files of the service account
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

// translate translates the JSON spec of the object.
func (t *translator) translate(spec []byte) Object {
	switch t.Kind {
	case kindServiceMonitor:
		return translateWith(t, spec, t.serviceMonitor)
	case kindPodMonitor:
		return translateWith(t, spec, t.podMonitor)
	case kindProbe:
		return translateWith(t, spec, t.probe)
	}
	return translateWith(t, spec, t.rules)
}

func translateWith[In, Out any](t *translator, spec []byte, convert func(*In) Out) Object {
	var in In
	if err := decode(spec, &in); err != nil {
		return Object{ID: t.ID, Err: err}
	}
	return t.result(convert(&in))
}

// result encodes the jobs or rules of the object, unless a step has failed.
func (t *translator) result(value any) Object {
	text, err := yaml.Marshal(value)
	switch {
	case t.err != nil:
		return Object{ID: t.ID, Err: t.err}
	case err != nil:
		return Object{ID: t.ID, Err: err}
	case t.Kind == kindRule:
		return Object{ID: t.ID, Rules: string(text), Warnings: t.warnings}
	}
	return Object{ID: t.ID, Jobs: string(text), Warnings: t.warnings}
}

func (t *translator) rules(r *prometheusRule) *prometheusRule {
	for _, g := range r.Groups {
		if g.PartialResponseStrategy != "" {
			t.warnings = append(t.warnings, fmt.Sprintf("group %q: partial_response_strategy has no effect, because it is an option of Thanos", g.Name))
		}
	}
	return r
}

// discover returns the discovery configuration of a job. Only equal configurations share their watches, so
// it has no label selector, and its namespaces are sorted. No namespaces means all.
func (t *translator) discover(role string, namespaces []string, attachNode bool) []section {
	return []section{{"role": role, "kubeconfig_file": t.kubeconfig, "attach_metadata": section{"node": attachNode},
		"namespaces": section{"names": slices.Compact(slices.Sorted(slices.Values(namespaces)))}}}
}

// namespaces returns the namespaces in which the object selects targets, or nil for all.
func (t *translator) namespaces(s *selection) []string {
	names := s.NamespaceSelector.MatchNames
	if s.NamespaceSelector.Any {
		return nil
	} else if len(names) == 0 {
		return []string{t.Namespace}
	}
	for _, name := range names {
		if len(validation.IsDNS1123Label(name)) > 0 {
			t.failf("namespaceSelector.matchNames: %q is not a valid namespace name", name)
		}
	}
	return names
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
