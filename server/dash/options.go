package dash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// ErrBadOptions: an option can't be used.
var ErrBadOptions = errors.New("invalid dashboard options")

// Options configure a Dash. Nil and zero values mean the defaults named here.
type Options struct {
	// Lookback is how old the newest sample of a series may be to count as its latest
	// value. Default 5m.
	Lookback time.Duration
	// Budget queues the computations and limits their memory. Nil: only their number is limited.
	Budget *budget.Budget
	// Timeout ends a computation. Default 2m.
	Timeout    time.Duration
	MaxMetrics int // in one request; default 100
	MaxSeries  int // of one metric; default 1000
	// MaxResponseBytes bounds an answer. Default 16 MiB.
	MaxResponseBytes int
	// CacheLife is how long an answer is given again. Default 100ms; negative: never.
	CacheLife  time.Duration
	CacheBytes int64 // default 16 MiB
	// Fresh waits until the data is as fresh as the request asks for, returns a context
	// whose values a read with it must have, and reports whether it asked for anything.
	// Nil: there is nothing to wait for.
	Fresh func(context.Context, *fasthttp.RequestCtx) (context.Context, bool, error)
	// Node reports what a read with a context of Fresh has omitted. Default: a standalone server.
	Node topology.Node
	// Ready returns nil when the server is in good health. Nil: it always is.
	Ready func() error
	// WatchInterval is the time between looks at a waiting client's connection. Default 100ms.
	WatchInterval time.Duration
	// Registerer gets the cache's metrics. Nil: they are not exposed.
	Registerer prometheus.Registerer
	Logger     *slog.Logger // gets internal faults; nil: discard
	Clock      clock.Clock  // tells the present; default the machine's
}

// EnsureDefaults fills in what is zero. It works on a nil receiver and returns
// the options to use.
func (o *Options) EnsureDefaults() *Options {
	if o == nil {
		o = &Options{}
	}
	o.Lookback = cmp.Or(o.Lookback, 5*time.Minute)
	o.Timeout = cmp.Or(o.Timeout, 2*time.Minute)
	o.MaxMetrics = cmp.Or(o.MaxMetrics, 100)
	o.MaxSeries = cmp.Or(o.MaxSeries, 1000)
	o.MaxResponseBytes = cmp.Or(o.MaxResponseBytes, 16<<20)
	o.CacheLife = cmp.Or(o.CacheLife, 100*time.Millisecond)
	o.CacheBytes = cmp.Or(o.CacheBytes, 16<<20)
	o.WatchInterval = cmp.Or(o.WatchInterval, 100*time.Millisecond)
	if o.Fresh == nil {
		o.Fresh = func(ctx context.Context, _ *fasthttp.RequestCtx) (context.Context, bool, error) {
			return ctx, false, nil
		}
	}
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.Ready == nil {
		o.Ready = func() error { return nil }
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.Real{})
	return o
}

// Validate reports every fault at once, each wrapping ErrBadOptions.
func (o *Options) Validate() error {
	var errs []error
	check := func(ok bool, name string, v any) {
		if !ok {
			errs = append(errs, fmt.Errorf("%w: %s must be positive, got %v", ErrBadOptions, name, v))
		}
	}
	check(o.Lookback > 0, "Lookback", o.Lookback)
	check(o.Timeout > 0, "Timeout", o.Timeout)
	check(o.MaxMetrics > 0, "MaxMetrics", o.MaxMetrics)
	check(o.MaxSeries > 0, "MaxSeries", o.MaxSeries)
	check(o.MaxResponseBytes > 0, "MaxResponseBytes", o.MaxResponseBytes)
	check(o.CacheBytes > 0, "CacheBytes", o.CacheBytes)
	check(o.WatchInterval > 0, "WatchInterval", o.WatchInterval)
	return errors.Join(errs...)
}
