package query

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// Options configure an Engine. A nil *Options or a zero field selects the default.
type Options struct {
	// Timeout is the maximum duration of a query, including its time in the queue. Default: 2m.
	Timeout time.Duration
	// MaxSamples is the maximum number of samples that a query holds in memory. It applies
	// separately to the engine and to decoded columns. Default: 50,000,000.
	MaxSamples int
	// MaxSeries is the maximum number of series per selector. 0: no limit.
	MaxSeries int
	// Budget limits the memory and the concurrency of queries, together with other reads. Each Result is
	// charged until it is closed. Default: no memory limit, and the slots and queue of the next two fields.
	Budget *budget.Budget
	// MaxConcurrent is the maximum number of queries that run concurrently if Budget is nil. Rules and
	// fragments each have as many slots of their own. Default: 20.
	MaxConcurrent int
	// MaxQueued is the maximum number of queued queries if Budget is nil. Further queries are rejected
	// with model.ErrOverloaded. Default: 10 times MaxConcurrent. Negative: no queue.
	MaxQueued int
	// LookbackDelta is the maximum age of the sample that an instant selector returns. Default: 5m.
	LookbackDelta time.Duration
	// SubqueryStep is the step of a subquery that does not specify one. Default: 1m.
	SubqueryStep time.Duration
	// CacheBytes is the maximum size of the query cache. A repeated query reuses its label work. When
	// it is repeated over a later range, only its new steps are computed, which requires a
	// reader that reports its changes. Results share memory with the cache and must not be modified. 0 disables it.
	CacheBytes int64
	// KeepReplicas disables the automatic HA deduplication of a reader that records a replica label (model.Placement),
	// so that queries see the series of each replica. It has no effect on a PairReader that is passed to New.
	KeepReplicas bool
	// RequireScope makes a query or subscription fail with scope.ErrMissing if its context has no scope. By default, it
	// reads all series. Server only.
	RequireScope bool
	// SlowQuery is the duration above which a query is logged. Default: 10s. Negative: never.
	SlowQuery time.Duration
	// Logger receives slow queries and internal errors. Default: none.
	Logger *slog.Logger
	// Tracker, if set, is notified of running queries.
	Tracker Tracker
	// Clock times queries for the list of active queries and the slow query log. Timeouts always
	// use the system clock. Default: the system clock.
	Clock clock.Clock

	// The rest is off by default, as in Prometheus, where feature flags turn it on.

	ExperimentalFunctions bool // promql-experimental-functions
	BinopFillModifiers    bool // promql-binop-fill-modifiers
	UnquotedUTF8Names     bool // allow non-ASCII names without quotes
	DelayedNameRemoval    bool // promql-delayed-name-removal
	PerStepStats          bool // promql-per-step-stats, for stats=all
}

// EnsureDefaults sets zero fields to their defaults and returns the options to use. The receiver
// may be nil.
func (o *Options) EnsureDefaults() *Options {
	if o == nil {
		o = &Options{}
	}
	o.Timeout = cmp.Or(o.Timeout, 2*time.Minute)
	o.MaxSamples = cmp.Or(o.MaxSamples, syntax.DefaultMaxSamples)
	o.MaxConcurrent = cmp.Or(o.MaxConcurrent, 20)
	o.MaxQueued = cmp.Or(o.MaxQueued, 10*o.MaxConcurrent)
	o.LookbackDelta = cmp.Or(o.LookbackDelta, 5*time.Minute)
	o.SubqueryStep = cmp.Or(o.SubqueryStep, time.Minute)
	o.SlowQuery = cmp.Or(o.SlowQuery, 10*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.Real{})
	return o
}

// Validate reports all invalid options in one error.
func (o *Options) Validate() error {
	var errs []error
	check := func(ok bool, name string, v any) {
		if !ok {
			errs = append(errs, fmt.Errorf("query: %s must be positive, got %v", name, v))
		}
	}
	check(o.Timeout > 0, "Timeout", o.Timeout)
	check(o.MaxSamples > 0, "MaxSamples", o.MaxSamples)
	check(o.MaxConcurrent > 0, "MaxConcurrent", o.MaxConcurrent)
	check(o.LookbackDelta > 0, "LookbackDelta", o.LookbackDelta)
	check(o.SubqueryStep > 0, "SubqueryStep", o.SubqueryStep)
	if o.MaxSeries < 0 {
		errs = append(errs, fmt.Errorf("query: MaxSeries must not be negative, got %d", o.MaxSeries))
	}
	if o.CacheBytes < 0 {
		errs = append(errs, fmt.Errorf("query: CacheBytes must not be negative, got %d", o.CacheBytes))
	}
	return errors.Join(errs...)
}

// QueryOptions configure one query. Zero values select the engine's settings.
type QueryOptions struct {
	Timeout  time.Duration // shortens the engine's timeout, never extends it
	Lookback time.Duration
	// Limit is the maximum number of series in a vector or matrix result. 0: no limit.
	Limit int
	// Stats requests per-step statistics. It requires Options.PerStepStats.
	Stats bool
	// IgnoreStartTimestamps computes rate, irate, increase and resets as a Prometheus without feature flags does. They then
	// miss the first increment of each counter, and read deltas as cumulative.
	IgnoreStartTimestamps bool
	// Client identifies the caller in the list of active queries and in the server log.
	Client string
	// Source identifies what started the query. Default: SourceQuery.
	Source Source
	// Rule is the name of the rule, if Source is SourceRule.
	Rule string
	// NoCache computes every step of a range query, even if it is cached, which Stats implies. It also disables
	// the reuse of label work from earlier evaluations.
	NoCache bool
	// Trace requests Result.Trace.
	Trace bool
}
