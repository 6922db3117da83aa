package waste

import (
	"context"
	_ "embed"
	"slices"

	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/ingest"
)

//go:embed openapi.yaml
var definitions string

// Routes returns the routes of metric costs, drops and the relabeling dry run. See [server.Feature].
func (s *Service) Routes() []api.Route {
	return slices.Concat(s.previewRoutes(), s.statusRoutes(), s.adminRoutes())
}

func (s *Service) previewRoutes() []api.Route {
	return api.Declare(api.SectionIngestion, definitions, []api.Route{
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/relabel/dry_run",
			Summary: "Show what write-relabel-configs does to a series",
			Role:    auth.Read,
			Params:  "series[]!", Strict: true,
			Response: ingest.RelabelPreview{},
			Data:     s.relabelDryRun,
		},
	})
}

func (s *Service) statusRoutes() []api.Route {
	return api.Declare(api.SectionStatus, definitions, []api.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/metric_usage",
			Summary: "List metrics and their query counts, least recently queried first",
			Role:    auth.Read,
			Params:  "limit", Strict: true,
			Response: metricUsageList{},
			Data:     s.metricUsage, ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/metric_costs",
			Summary: "Rank metrics by cost, with their use by queries, dashboards and rules",
			Role:    auth.Read,
			Params:  "cost unused selectable since filter limit", Strict: true,
			Response: metricCostList{},
			Data:     s.metricCosts, ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/drops",
			Summary: "List the dropped metrics and labels",
			Role:    auth.Read, Admission: api.QueuedSeparately,
			Strict:   true,
			Response: []Drop{},
			Data:     s.listDrops,
		},
	})
}

func (s *Service) adminRoutes() []api.Route {
	return api.Declare(api.SectionAdministration, definitions, []api.Route{
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/drops",
			Summary: "Drop a metric, a label of a metric, or a label of all metrics from new samples",
			Role:    auth.Admin, Group: "admin",
			Params: "metric label", Strict: true,
			Response: DropTarget{},
			Data:     s.serveAddDrop,
		},
		{
			Methods: []string{"DELETE"}, Path: "/api/v1/admin/drops",
			Summary: "Undo a drop",
			Role:    auth.Admin, Group: "admin",
			Params: "metric label", Strict: true,
			Response: DropTarget{},
			Data:     s.serveRemoveDrop,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/admin/drops/dry_run",
			Summary: "Preview a drop: its effect, the rules and panels whose results change, and colliding series",
			Role:    auth.Admin, Group: "admin",
			Params: "metric label", Strict: true,
			Response: dropPreview{},
			Data:     s.previewDrop, ReadsData: true,
		},
	})
}

// relabelDryRun shows what the rules and drops in effect do to the given series.
func (s *Service) relabelDryRun(_ context.Context, params api.Params) (any, error) {
	var rules []*relabel.Config
	if s.o.Relabeling != nil {
		rules = s.o.Relabeling()
	}
	v, err := ingest.PreviewRelabeling(rules, s.dropsInEffect(), params.All("series[]"))
	if err != nil {
		return nil, api.BadParam("series[]", err)
	}
	return v, nil
}
