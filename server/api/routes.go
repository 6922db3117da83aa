package api

import (
	"slices"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

// Routes returns the routes of the Prometheus API. See [server.Feature].
func (a *API) Routes() []Route {
	return slices.Concat(a.queryRoutes(), a.statusRoutes(), a.adminRoutes(), a.scrapeRoutes())
}

func (a *API) queryRoutes() []Route {
	const (
		evaluation = "timeout limit lookback_delta stats trace format nocache rule_view"
		search     = "search[] match[] start end limit batch_size sort_by sort_dir include_score case_sensitive fuzz_threshold fuzz_alg"
	)
	return routing.Declare(routing.Queries, "", []Route{
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/query",
			Summary: "Evaluate an instant query",
			Role:    auth.Read, Scoped: true, Group: "query", Admission: routing.QueuedByHandler,
			Params:   "query! time " + evaluation,
			Response: routing.Schema{Name: "QueryResult"}, OrCSV: true,
			Data: answered(a.query), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/query_range",
			Summary: "Evaluate a range query",
			Role:    auth.Read, Scoped: true, Group: "query_range", Admission: routing.QueuedByHandler,
			Params:   "query! start! end! step! " + evaluation,
			Response: routing.Schema{Name: "QueryResult"}, OrCSV: true,
			Data: answered(a.queryRange), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/query_exemplars",
			Summary: "Query exemplars",
			Role:    auth.Read, Scoped: true,
			Params:   "query! start end",
			Response: routing.Schema{Name: "Exemplars"},
			Data:     answered(a.exemplars), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/format_query",
			Summary: "Format an expression",
			Role:    auth.Read, Scoped: true,
			Params:   "query!",
			Response: "",
			Data:     answered(a.formatQuery),
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/parse_query",
			Summary: "Parse an expression into a syntax tree",
			Role:    auth.Read, Scoped: true,
			Params:   "query!",
			Response: routing.Schema{Name: "SyntaxNode"},
			Data:     answered(a.parseQuery),
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/labels",
			Summary: "List label names",
			Role:    auth.Read, Scoped: true,
			Params:   "start end match[] limit",
			Response: routing.Schema{Name: "Strings"},
			Data:     answered(a.labelNames), ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/label/{name}/values",
			Summary: "List the values of a label",
			Role:    auth.Read, Scoped: true,
			Params:   "start end match[] limit",
			Response: routing.Schema{Name: "Strings"},
			Data:     answered(a.labelValues), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/series",
			Summary: "Find series by label matchers",
			Role:    auth.Read, Scoped: true,
			Params:   "match[]! start end limit",
			Response: routing.Schema{Name: "Series"},
			Data:     answered(a.series), ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/metadata",
			Summary: "Get metric metadata (type, help and unit)",
			Role:    auth.Read, Scoped: true,
			Params:   "metric limit limit_per_metric",
			Response: routing.Schema{Name: "Metadata"},
			Data:     answered(a.metadata), ReadsData: true, MetadataOnly: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/search/metric_names",
			Summary: "Search metric names",
			Role:    auth.Read, Scoped: true,
			Params:  search + " include_metadata",
			Content: "application/x-ndjson",
			Data:    answered(a.searchMetricNames), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/search/label_names",
			Summary: "Search label names",
			Role:    auth.Read, Scoped: true,
			Params:  search,
			Content: "application/x-ndjson",
			Data:    answered(a.searchLabelNames), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/search/label_values",
			Summary: "Search label values",
			Role:    auth.Read, Scoped: true,
			Params:  "label! " + search,
			Content: "application/x-ndjson",
			Data:    answered(a.searchLabelValues), ReadsData: true,
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/read",
			Summary: "Read samples with Prometheus remote read",
			Role:    auth.Read, Scoped: true,
			Body:    routing.Protobuf,
			Content: routing.Protobuf, TextErrors: true, NoWarnings: true,
			Data: answered(a.remoteRead), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/export",
			Summary: "Export samples and exemplars as JSON lines, or samples as CSV",
			Role:    auth.Read, Scoped: true,
			Params: "match[]! start end format max_rows_per_line reduce_mem_usage", Strict: true,
			Content: "application/stream+json", OrCSV: true, NoWarnings: true,
			Data: answered(a.export), ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/federate",
			Summary: "Federate the latest samples to another Prometheus server",
			Role:    auth.Read, Scoped: true,
			Params:  "match[]!",
			Content: routing.PlainText, TextErrors: true, NoWarnings: true,
			Data: answered(a.federate), ReadsData: true,
		},
	})
}

func (a *API) statusRoutes() []Route {
	return routing.Declare(routing.Status, "", []Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/buildinfo",
			Summary: "Get version information",
			Role:    auth.Read, Scoped: true, Admission: routing.Unqueued,
			Response: buildInfoWithFeatures{},
			Data:     answered(a.buildInfo),
		},
		{
			Methods: []string{"GET"}, Path: "/version",
			Summary: "Get version information, without the response envelope",
			Role:    auth.Read, Scoped: true, Admission: routing.Unqueued,
			Content: routing.JSON, Response: BuildInfo{},
			Data: answered(a.version),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/config",
			Summary: "Get the configuration as YAML",
			Role:    auth.Read, Admission: routing.QueuedSeparately,
			Response: configText{},
			Data:     answered(a.config),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/flags",
			Summary: "Get the value of each setting",
			Role:    auth.Read, Admission: routing.Unqueued,
			Response: routing.Schema{Name: "Labels"},
			Data:     answered(a.flags),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/runtimeinfo",
			Summary: "Get runtime information",
			Role:    auth.Read, Admission: routing.Unqueued,
			Response: RuntimeInfo{},
			Data:     answered(a.runtimeInfo),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/self_metrics",
			Summary: "Get the server's own metrics as JSON",
			Role:    auth.Read, Admission: routing.QueuedSeparately,
			Params:   "metric_name_pattern",
			Response: routing.Schema{Name: "MetricFamilies"},
			Data:     answered(a.selfMetrics),
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/status/tsdb",
			Summary: "Get cardinality statistics",
			Role:    auth.Read, Scoped: true,
			Params:   "limit start end match[] pair_label",
			Response: cardinality{},
			Data:     answered(a.tsdb), ReadsData: true,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/tsdb/blocks",
			Summary: "List blocks on disk",
			Role:    auth.Read, Admission: routing.QueuedSeparately,
			Response: blockList{},
			Data:     answered(a.blocks),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/walreplay",
			Summary: "Get WAL replay progress",
			Role:    auth.Read, Admission: routing.Unqueued,
			Response: ReplayStatus{},
			Data:     answered(a.walReplay),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/active_queries",
			Summary: "List active queries, exports and other reads",
			Role:    auth.Read, Scoped: true, Admission: routing.Unqueued,
			Strict:   true,
			Response: activeQueryList{},
			Data:     answered(a.activeQueries),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/reads",
			Summary: "Get the memory budget and the queue of reads, with their usage per client",
			Role:    auth.Read, Admission: routing.Unqueued,
			Strict:   true,
			Response: readsStatus{},
			Data:     answered(a.readsStatus),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/top_queries",
			Summary: "List the most expensive queries",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Params: "by limit", Strict: true,
			Response: topQueryList{},
			Data:     answered(a.topQueries),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/features",
			Summary: "List supported features by category",
			Role:    auth.Read, Scoped: true, Admission: routing.Unqueued,
			Response: map[string]map[string]bool{},
			Data:     answered(a.features),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/notifications",
			Summary: "List active notifications for operators",
			Role:    auth.Read, Scoped: true, Admission: routing.Unqueued,
			Response: []Notification{},
			Data:     answered(a.notifications),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/notifications/live",
			Summary: "Not supported: poll /api/v1/notifications instead",
			Role:    auth.Read, Scoped: true, Admission: routing.Unqueued,
			Data: answered(a.notificationsLive),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/openapi.yaml",
			Summary: "Get the OpenAPI document",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Content: routing.YAML,
			Data:    answered(a.openAPI),
		},
	})
}

func (a *API) adminRoutes() []Route {
	return routing.Declare(routing.Administration, "", []Route{
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/kill_query",
			Summary: "Cancel a query or another read that active_queries lists",
			Role:    auth.Admin, Group: "admin",
			Params: "id!", Strict: true,
			Response: struct{}{},
			Data:     answered(a.killQuery),
		},
		{
			Methods: []string{"POST", "PUT"}, Path: "/api/v1/admin/tsdb/snapshot",
			Summary: "Create a snapshot (a backup with a generated name)",
			Role:    auth.Admin, Group: "admin",
			Params: "skip_head", Strict: true,
			Response: snapshotName{},
			Data:     answered(a.snapshot),
		},
		{
			Methods: []string{"POST", "PUT"}, Path: "/api/v1/admin/tsdb/delete_series",
			Summary: "Delete samples, or count them in a dry run",
			Role:    auth.Admin, Scoped: true, Group: "admin",
			Params: "match[]! start end dry_run " + routing.ConsistencyParams, Strict: true,
			Response: Deleted{}, OrNoContent: true,
			Data: answered(a.deleteSeries),
		},
		{
			Methods: []string{"POST", "PUT"}, Path: "/api/v1/admin/tsdb/clean_tombstones",
			Summary: "Free the disk space used by deleted samples",
			Role:    auth.Admin, Group: "admin",
			Data: answered(a.cleanTombstones),
		},
	})
}

func (a *API) scrapeRoutes() []Route {
	return routing.Declare(routing.Scraping, "", []Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/targets",
			Summary: "List scrape targets with their health, last error and labels",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Params:   "scrapePool state",
			Response: Targets{},
			Data:     answered(a.targets),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/targets/metadata",
			Summary: "List the metric metadata that each target exposes",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Params:   "match_target metric limit",
			Response: []TargetMetadata{},
			Data:     answered(a.targetMetadata),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/targets/relabel_steps",
			Summary:  "Apply the relabeling rules of a scrape pool to labels, step by step",
			Role:     auth.Read,
			Params:   "scrapePool! labels!",
			Response: relabelStepList{},
			Data:     answered(a.relabelSteps),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/scrape_pools",
			Summary: "List scrape pools (jobs)",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Response: scrapePoolList{},
			Data:     answered(a.scrapePools),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/scrape_pools/config",
			Summary: "Get the configuration of a scrape pool",
			Role:    auth.Read, Admission: routing.QueuedSeparately,
			Params:   "scrapePool!",
			Response: configText{},
			Data:     answered(a.scrapePoolConfig),
		},
	})
}
