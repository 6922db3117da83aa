package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Options configure an API. Nil and zero values mean the defaults named here.
type Options struct {
	// MaxResponseBytes bounds an answer before compression. Default 256 MiB.
	MaxResponseBytes int
	// Budget is the budget of reads that the status routes describe. Nil: there is none.
	Budget *budget.Budget
	// GzipMinBytes is the size from which an answer is compressed. Default 1400;
	// negative: never.
	GzipMinBytes int
	// WatchInterval is the time between looks at a client's connection. Default 100ms.
	WatchInterval time.Duration
	// Version of the build, for status/buildinfo.
	Version BuildInfo
	// Config returns the configuration as YAML, without secrets. Default: empty.
	Config func() string
	// Flags returns the settings by name, without secrets. Default: none.
	Flags func() map[string]string
	// Reloads tells whether the last attempt to read the settings succeeded, and when one
	// last did. Default: at the start.
	Reloads func() (ok bool, at time.Time)
	// Runtime describes the process. Default: what the Go runtime knows.
	Runtime func() (RuntimeInfo, error)
	// Retention returns the current limits of the stored data, such as "15d or 10GiB". Optional.
	Retention func() string
	// DownsampledBefore returns the time in milliseconds before which data may be downsampled. Default:
	// no data is.
	DownsampledBefore func() int64
	// Corruptions is how often damage was found in the log.
	Corruptions int64
	// Replayed is how many segments of the log the start has read.
	Replayed int
	// Notifications tells what an operator should know of. Nil: nothing.
	Notifications func() []Notification
	// Blocks lists the blocks on this node's disks. Nil: there are none.
	Blocks func() ([]Block, error)
	// ExternalLabels tell this server's series from others' where they are read together: in
	// federation and remote read. Default: none.
	ExternalLabels func() labels.Labels
	// RenamedReplicaLabel returns the label under which model.OperatorReplicaLabel is stored, or "" if it keeps its name.
	// Optional.
	RenamedReplicaLabel func(context.Context) (string, error)
	// Gatherer has the server's own metrics. Default: none.
	Gatherer prometheus.Gatherer
	// Node makes the data as fresh as a request requires, and reports what a read has omitted. Default: a standalone server.
	Node topology.Node
	// InView returns the context and the expression with which a query is evaluated, and additional warnings. It implements
	// the parameter rule_view. Default: ctx and the parameter query.
	InView func(ctx context.Context, p Params) (_ context.Context, expr string, warnings []string, _ error)
	// Consistency is the level of requests that name none. Default: stale.
	Consistency topology.Level
	// PendingDeletes, if set, returns the number of deletions that have not been purged, and the maximum. Clients
	// with a scope can then use only a share of it.
	PendingDeletes func() (pending, limit int)
	// Delete deletes samples durably, TryDelete tells what that would remove, and Purge frees the
	// disk of what was deleted. Nil: nothing can be.
	Delete    func(context.Context, *Deletion) error
	TryDelete func(context.Context, *Deletion) (*Deleted, error)
	Purge     func(context.Context) error
	// Snapshot makes a backup and returns its name, without what is only in memory if skipHead.
	Snapshot func(ctx context.Context, skipHead bool) (name string, err error)
	// Scraper provides the scrape targets. Default: there are none.
	Scraper Scraper
	// Logger gets faults of answering. Default: none.
	Logger *slog.Logger
	// Clock tells the default evaluation time. Default the machine's.
	Clock clock.Clock
	// Routes are the routes that the OpenAPI document describes, usually from server.Server.Routes. Default: those
	// of API.Routes.
	Routes []Route
}

// BuildInfo describes the build.
type BuildInfo struct {
	Version   string `json:"version"`
	Revision  string `json:"revision"`
	Branch    string `json:"branch"`
	BuildUser string `json:"buildUser"`
	BuildDate string `json:"buildDate"`
	GoVersion string `json:"goVersion"`
}

// RuntimeInfo describes the running process, in the fields of Prometheus.
type RuntimeInfo struct {
	StartTime           time.Time `json:"startTime"`
	CWD                 string    `json:"CWD"`
	Hostname            string    `json:"hostname"`
	ServerTime          time.Time `json:"serverTime"`
	ReloadConfigSuccess bool      `json:"reloadConfigSuccess"`
	LastConfigTime      time.Time `json:"lastConfigTime"`
	CorruptionCount     int64     `json:"corruptionCount"`
	GoroutineCount      int       `json:"goroutineCount"`
	GOMAXPROCS          int       `json:"GOMAXPROCS"`
	GOMEMLIMIT          int64     `json:"GOMEMLIMIT"`
	GOGC                string    `json:"GOGC"`
	GODEBUG             string    `json:"GODEBUG"`
	StorageRetention    string    `json:"storageRetention"`
}

// EnsureDefaults fills in what is zero. It works on a nil receiver and returns
// the options to use.
func (o *Options) EnsureDefaults() *Options {
	if o == nil {
		o = &Options{}
	}
	if o.MaxResponseBytes == 0 {
		o.MaxResponseBytes = 256 << 20
	}
	if o.GzipMinBytes == 0 {
		o.GzipMinBytes = 1400
	}
	if o.WatchInterval == 0 {
		o.WatchInterval = 100 * time.Millisecond
	}
	if o.Version.GoVersion == "" {
		o.Version.GoVersion = runtime.Version()
	}
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.Config == nil {
		o.Config = func() string { return "" }
	}
	if o.Flags == nil {
		o.Flags = func() map[string]string { return nil }
	}
	if o.Scraper == nil {
		o.Scraper = noScraper{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.RenamedReplicaLabel == nil {
		o.RenamedReplicaLabel = func(context.Context) (string, error) { return "", nil }
	}
	if o.ExternalLabels == nil {
		o.ExternalLabels = labels.EmptyLabels
	}
	if o.Gatherer == nil {
		o.Gatherer = prometheus.NewRegistry()
	}
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Runtime == nil {
		o.Runtime = o.describeRuntime()
	}
	return o
}

// describeRuntime returns the default of Options.Runtime, whose start time is now.
func (o *Options) describeRuntime() func() (RuntimeInfo, error) {
	start := o.Clock.Now().UTC()
	return func() (RuntimeInfo, error) {
		host, err := os.Hostname()
		dir, dirErr := os.Getwd()
		ok, read := true, start
		if o.Reloads != nil {
			ok, read = o.Reloads()
		}
		var retention string
		if o.Retention != nil {
			retention = o.Retention()
		}
		return RuntimeInfo{
			StartTime: start, CWD: dir, Hostname: host, ServerTime: o.Clock.Now().UTC(), ReloadConfigSuccess: ok, LastConfigTime: read.UTC(),
			CorruptionCount: o.Corruptions, GoroutineCount: runtime.NumGoroutine(), GOMAXPROCS: runtime.GOMAXPROCS(0),
			GOMEMLIMIT: debug.SetMemoryLimit(-1), GOGC: os.Getenv("GOGC"), GODEBUG: os.Getenv("GODEBUG"), StorageRetention: retention,
		}, errors.Join(err, dirErr)
	}
}

// Validate reports every fault at once.
func (o *Options) Validate() error {
	var errs []error
	if o.MaxResponseBytes < 1024 {
		errs = append(errs, fmt.Errorf("api: MaxResponseBytes must be at least 1024, got %d", o.MaxResponseBytes))
	}
	if o.WatchInterval < 0 {
		errs = append(errs, fmt.Errorf("api: WatchInterval must not be negative, got %s", o.WatchInterval))
	}
	return errors.Join(errs...)
}
