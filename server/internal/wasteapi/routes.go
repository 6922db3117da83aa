package wasteapi

import (
	_ "embed"
	"slices"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

//go:embed openapi.yaml
var definitions string

// Routes returns the routes of metric costs, drops and the relabeling dry run. See [server.Feature].
func (h *Handlers) Routes() []routing.Route {
	return slices.Concat(h.previewRoutes(), h.statusRoutes(), h.adminRoutes())
}

func (h *Handlers) previewRoutes() []routing.Route {
	return routing.Declare(routing.Ingestion, definitions, []routing.Route{
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/relabel/dry_run",
			Summary: "Show what write-relabel-configs does to a series",
			Role:    auth.Read,
			Params:  "series[]!", Strict: true,
			Response: RelabelPreview{},
			Data:     h.relabelDryRun,
		},
	})
}

func (h *Handlers) statusRoutes() []routing.Route {
	return routing.Declare(routing.Status, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/metric_usage",
			Summary: "List metrics and their query counts, least recently queried first",
			Role:    auth.Read,
			Params:  "limit", Strict: true,
			Response: metricUsageList{},
			Data:     h.metricUsage, ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/metric_costs",
			Summary: "Rank metrics by cost, with their use by queries, dashboards and rules",
			Role:    auth.Read,
			Params:  "cost unused selectable since filter limit", Strict: true,
			Response: metricCostList{},
			Data:     h.metricCosts, ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/drops",
			Summary: "List the dropped metrics and labels",
			Role:    auth.Read, Admission: routing.QueuedSeparately,
			Strict:   true,
			Response: []Drop{},
			Data:     h.listDrops,
		},
	})
}

func (h *Handlers) adminRoutes() []routing.Route {
	return routing.Declare(routing.Administration, definitions, []routing.Route{
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/drops",
			Summary: "Drop a metric, a label of a metric, or a label of all metrics from new samples",
			Role:    auth.Admin, Group: "admin",
			Params: "metric label", Strict: true,
			Response: DropTarget{},
			Data:     h.addDrop,
		},
		{
			Methods: []string{"DELETE"}, Path: "/api/v1/admin/drops",
			Summary: "Undo a drop",
			Role:    auth.Admin, Group: "admin",
			Params: "metric label", Strict: true,
			Response: DropTarget{},
			Data:     h.removeDrop,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/admin/drops/dry_run",
			Summary: "Preview a drop: its effect, the rules and panels whose results change, and colliding series",
			Role:    auth.Admin, Group: "admin",
			Params: "metric label", Strict: true,
			Response: dropPreview{},
			Data:     h.previewDrop, ReadsData: true,
		},
	})
}
