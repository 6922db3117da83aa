package kube

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (t *translator) probe(p *probe) []job {
	j := job{Name: t.String(), jobOptions: p.jobOptions, Client: t.client(&p.credentials, &p.Prober.proxy),
		endpointOptions: endpointOptions{requestOptions: p.requestOptions, Path: cmp.Or(p.Prober.Path, "/probe"), Scheme: p.Prober.Scheme, Params: map[string][]string{}}}
	for _, param := range p.Params {
		j.Params[param.Name] = param.Values
	}
	if p.Module != "" {
		j.Params["module"] = []string{p.Module}
	}
	if p.Prober.URL == "" {
		t.failf("prober.url is required")
	} else if strings.Contains(p.Prober.URL, "/") { // discovered targets would be skipped with only a log message
		t.failf("prober.url %q must be host:port; use prober.scheme and prober.path for the other parts of a URL", p.Prober.URL)
	}

	var rules, own []relabeling
	switch static, ingress := p.Targets.StaticConfig, p.Targets.Ingress; {
	case static != nil:
		if ingress != nil {
			t.warnf("targets.ingress has no effect, because targets.staticConfig takes precedence")
		}
		labels := map[string]string{"namespace": t.Namespace}
		maps.Copy(labels, static.Labels)
		j.Discovery = discovery.Configs{discovery.StaticConfig{t.targetGroup("targets.staticConfig.labels", "0", static.Static, labels)}}
		own = static.Relabelings
		rules = append(t.selectTargets("", &metav1.LabelSelector{}), copyLabel("__address__", "__param_target"))
	case ingress != nil:
		j.Discovery = t.discover(kubernetes.RoleIngress, t.namespaces(&ingress.selection), false)
		own = ingress.Relabelings
		rules = append(t.selectTargets("ingress", &ingress.Selector),
			relabeling{SourceLabels: []string{meta + "ingress_scheme", "__address__", meta + "ingress_path"}, Regex: "(.+);(.+);(.+)",
				TargetLabel: "__param_target", Replacement: new("${1}://${2}${3}")},
			copyLabel(meta+"namespace", "namespace"), copyLabel(meta+"ingress_name", "ingress"), copyLabel("__address__", "__tmp_ingress_address"))
	default:
		t.failf("targets.staticConfig or targets.ingress is required")
	}
	if p.JobName != "" {
		rules = append(rules, setLabel("job", p.JobName))
	}
	rules = append(rules, copyLabel("__param_target", "instance"), setLabel("__address__", p.Prober.URL))
	j.setRelabelings(rules, own)
	return []job{j}
}

// targetGroup returns a group of static targets. field is the path of their labels in the spec.
func (t *translator) targetGroup(field, source string, addresses []string, labels map[string]string) *targetgroup.Group {
	group := &targetgroup.Group{Source: source, Labels: model.LabelSet{}}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if err := checkLabelName(name); err != nil {
			t.failf("%s: %w", field, err)
		}
		group.Labels[model.LabelName(name)] = model.LabelValue(labels[name])
	}
	for _, address := range addresses {
		group.Targets = append(group.Targets, model.LabelSet{model.AddressLabel: model.LabelValue(address)})
	}
	return group
}
