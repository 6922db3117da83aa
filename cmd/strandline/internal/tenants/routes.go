package tenants

import (
	"context"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

// Routes returns the route of the usage report. See [server.Feature].
func (s *Service) Routes() []api.Route {
	return api.Declare(api.SectionStatus, "", []api.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/usage",
			Summary: "Get the series, sample rate and disk space of each tenant and team",
			Role:    auth.Read, Admission: api.QueuedSeparately,
			Strict:   true,
			Response: []Usage{},
			Data:     s.serveUsage,
		},
	})
}

func (s *Service) serveUsage(ctx context.Context, _ api.Params) (any, error) {
	rows, warnings := s.Report(ctx)
	return api.Result{Data: rows, Warnings: warnings}, nil
}
