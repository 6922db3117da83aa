package wiring

import (
	"context"
	"io/fs"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/waste"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/alerts"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/dash"
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// Options are the values that several components share. Those that are not marked as optional are required.
type Options struct {
	Dir     string // the data directory
	Version string
	// Files is optional, and has the program's rules and dashboards. See LoadRules.
	Files fs.FS
	// Gatherer is optional, and has the program's metrics. They are stored with job="app".
	Gatherer prometheus.Gatherer
	// StoreOwnMetrics stores the metrics of Registry with job="strandline".
	StoreOwnMetrics bool
	// ScrapeInterval applies to Gatherer and Registry. 0 stores neither.
	ScrapeInterval time.Duration

	Lookback, QueryTimeout time.Duration
	QueryMaxSeries         int    // 0: no limit
	ReplicaLabel           string // "" disables HA deduplication
	BodyBytes              int64  // memory for all in-flight request bodies

	// InfluxBucketLabel is nil for the default of the store. Both are optional; see ingest.InfluxNaming.
	InfluxBucketLabel *bool
	InfluxValueSuffix bool
	// AwaitCreation is optional. It waits until the store has the records of its creation, which a new cluster node lacks.
	AwaitCreation func(context.Context, model.WatchableRecordStore) error

	// ExternalLabels returns the external labels in effect.
	ExternalLabels func() labels.Labels
	// These are the arguments of rules.Outages and rules.Options.
	OutageTolerance, GracePeriod, RepairWindow time.Duration

	Log      *slog.Logger
	Registry *prometheus.Registry // receives the metrics of all components
	Clock    clock.Clock
	Budget   *budget.Budget // of all reads
	Jobs     *budget.Jobs
}

// Extensions are a program's additions to a Core. All fields are optional.
type Extensions struct {
	// Writes has further routes that are served while the storage is opening.
	Writes server.Feature
	// First, Early and Last are further features. Core.features shows their places in the order of startup.
	First, Early, Last []Feature

	// Each of these is called before a component is created, with options that the Core has already connected. They
	// can use the features that precede that component.
	Pushes     func(*pushgroups.Options)
	API        func(*api.Options)
	Waste      func(*waste.Options)
	Values     func(*dash.Options)
	Dashboards func(*dashboards.Options)
	Sender     func(*alertmanager.Options)
	Rules      func(*rules.Options) error
	Catalog    func(*rules.CatalogOptions)
	Alerts     func(*alerts.Options)
	Backfills  func(*rules.BackfillOptions)
	Live       func(*LiveOptions)
	// Scrape is called for the scrapes of Options.Registry and Options.Gatherer.
	Scrape func(*server.SelfScrape)

	// RelabelConfigs returns the relabeling rules of writes that are in effect.
	RelabelConfigs func() []*relabel.Config
	// CheckWrite returns an error if features must not store records or samples at the moment, as on a standby.
	CheckWrite func() error
	// CheckBackfill returns an error if the results of a backfill must not be stored.
	CheckBackfill func(*model.Batch) error
	// CheckCluster returns an error if the rest of the cluster keeps this node from scraping or storing samples.
	CheckCluster func(context.Context, *rules.Options) error
	// WhileActive calls task whenever this server may scrape, until ctx is canceled. By default, it always may.
	WhileActive func(ctx context.Context, task func(context.Context))
	// TasksStopped is called during Shutdown, when the background work has ended and requests are still served.
	TasksStopped func()
}

func (e *Extensions) ensureDefaults() {
	if e.Writes == nil {
		e.Writes = FeatureDefaults{}
	}
	if e.Rules == nil {
		e.Rules = func(*rules.Options) error { return nil }
	}
	if e.RelabelConfigs == nil {
		e.RelabelConfigs = func() []*relabel.Config { return nil }
	}
	if e.CheckWrite == nil {
		e.CheckWrite = func() error { return nil }
	}
	if e.CheckBackfill == nil {
		e.CheckBackfill = func(*model.Batch) error { return nil }
	}
	if e.CheckCluster == nil {
		e.CheckCluster = func(context.Context, *rules.Options) error { return nil }
	}
	if e.WhileActive == nil {
		e.WhileActive = func(ctx context.Context, task func(context.Context)) { task(ctx) }
	}
	if e.TasksStopped == nil {
		e.TasksStopped = func() {}
	}
}

// extend passes options to a function of Extensions, which may be nil, and returns them.
func extend[T any](extension func(*T), options *T) *T {
	if extension != nil {
		extension(options)
	}
	return options
}
