package kube

import (
	"context"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

// ObjectStatus is the status of a ServiceMonitor, PodMonitor, Probe, ScrapeConfig or PrometheusRule, or of a built-in job.
type ObjectStatus struct {
	Kind      string   `json:"kind"`
	Namespace string   `json:"namespace"` // empty for a built-in job
	Name      string   `json:"name"`
	Error     string   `json:"error,omitempty"`    // why the current version of the object is not used
	Reason    string   `json:"reason,omitempty"`   // the class of Error, as in strandline_kubernetes_object_invalid
	Warnings  []string `json:"warnings,omitempty"` // about fields that have no effect or are probably mistakes, and targets that are not scraped
}

// StatusAPI serves the status of the watched objects.
type StatusAPI struct {
	// Objects returns the objects without credentials. It is called concurrently.
	Objects func() []ObjectStatus
}

// Routes returns the route of the status. See [server.Feature].
func (a *StatusAPI) Routes() []api.Route {
	return api.Declare(api.SectionScraping, "", []api.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/kubernetes/objects",
			Summary: "List the watched Kubernetes objects and their errors",
			Role:    auth.Read, Admission: api.QueuedSeparately,
			Response: []ObjectStatus{},
			Data:     a.serveObjects,
		},
	})
}

func (a *StatusAPI) serveObjects(context.Context, api.Params) (any, error) {
	return append([]ObjectStatus{}, a.Objects()...), nil
}
