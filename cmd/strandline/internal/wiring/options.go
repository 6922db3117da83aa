package wiring

import (
	"context"
	"io/fs"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Options are the values that several components share. Those that are not marked as optional are required.
type Options struct {
	Dir     string // the data directory
	Version string
	Node    topology.Node
	// Features are in the order in which they start and reload. They stop in reverse order. The comment of each feature
	// names those that must precede it. All that this package defines are required.
	Features []Feature
	// WriteRoutes is optional, and has further routes that are served while the storage is opening.
	WriteRoutes server.Feature
	// CheckBackfill is optional, and returns an error if the results of a backfill must not be stored.
	CheckBackfill func(*model.Batch) error
	// Files is optional, and has the program's rules and dashboards. See LoadRules.
	Files fs.FS
	// Gatherer is optional, and has the program's metrics. They are stored with job="app".
	Gatherer prometheus.Gatherer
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
	Budget   *budget.Budget       // of all reads
	Jobs     *budget.Jobs
}
