package kube

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExplainNoTargets(t *testing.T) {
	const service = "{selector: {matchLabels: {app: web}}, endpoints: [{port: typo, relabelings: [{targetLabel: a}, {action: drop, sourceLabels: [" + meta + "own]}]}]}"
	for _, test := range []struct{ kind, spec, droppedBy, want string }{
		{kindServiceMonitor, service, "absent", "endpoints[0] matches no target: discovery has found nothing in namespace shop"},
		{kindServiceMonitor, service, "service_labelpresent_app", "no Service with endpoints in namespace shop matches the selector"},
		{kindServiceMonitor, service, "endpointslice_port_name", `the selected Services have no port named "typo" (found: a, b)`},
		{kindServiceMonitor, service, "pod_phase", "all selected pods have terminated"},
		{kindServiceMonitor, service, "own", "the relabeling rule at index 1 drops"},
		{kindPodMonitor, "podMetricsEndpoints: [{port: typo}]", "pod_container_port_name", `podMetricsEndpoints[0] matches no target: the selected pods have no container port named "typo"`},
		{kindPodMonitor, "podMetricsEndpoints: [{portNumber: 81}]", "pod_container_port_number", "declare no container port 81"},
		{kindProbe, "{prober: {url: a}, targets: {ingress: {namespaceSelector: {any: true}, selector: {matchLabels: {a: b}}}}}", "ingress_labelpresent_a", "no Ingress matches the selector"},
	} {
		o := translate(t, test.kind, test.spec, false)
		require.NoError(t, o.Err)
		rule := slices.IndexFunc(o.jobs[0].Relabelings, func(r relabeling) bool { return slices.Contains(r.SourceLabels, meta+test.droppedBy) })
		require.Contains(t, o.ExplainNoTargets(0, rule, []string{"a", "b"}), test.want, "explanation for the rule on %s", test.droppedBy)
	}
}
