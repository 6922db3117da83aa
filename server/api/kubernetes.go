package api

import "context"

// KubernetesObject is the status of a ServiceMonitor, PodMonitor, Probe or PrometheusRule, or of a built-in job.
type KubernetesObject struct {
	Kind      string   `json:"kind"`
	Namespace string   `json:"namespace"` // empty for a built-in job
	Name      string   `json:"name"`
	Error     string   `json:"error,omitempty"`    // why the object is not used
	Reason    string   `json:"reason,omitempty"`   // the class of Error, as in strandline_kubernetes_object_invalid
	Warnings  []string `json:"warnings,omitempty"` // about fields that have no effect or are probably mistakes
}

func (a *API) kubernetesObjects(context.Context, *form) (*answer, error) {
	var list []KubernetesObject
	if a.opts.KubernetesObjects != nil {
		list = a.opts.KubernetesObjects()
	}
	return reflected(nonNil(list)), nil
}
