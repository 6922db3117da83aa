package kube

import (
	"context"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

// StatusAPI serves the status of the watched objects.
type StatusAPI struct {
	// Objects returns the objects without credentials. It is called concurrently.
	Objects func() []api.KubernetesObject
}

// Routes returns the route of the status. See [server.Feature].
func (a *StatusAPI) Routes() []api.Route {
	return api.Declare(api.SectionScraping, "", []api.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/kubernetes/objects",
			Summary: "List the watched Kubernetes objects and their errors",
			Role:    auth.Read, Admission: api.QueuedSeparately,
			Response: []api.KubernetesObject{},
			Data:     a.serveObjects,
		},
	})
}

func (a *StatusAPI) serveObjects(context.Context, api.Params) (any, error) {
	return append([]api.KubernetesObject{}, a.Objects()...), nil
}
