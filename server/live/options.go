package live

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Options of a Server. Nil and zero values mean the defaults named here.
type Options struct {
	MaxConns   int // connections at a time. Default 2048
	MaxSubs    int // subscriptions of a connection. Default 100
	MaxSeries  int // series of a subscription. Default 1000
	MaxMessage int // bytes of a client's message. Default 64 KiB
	// Heartbeat is the distance of heartbeats; pings go with every fourth, and a
	// client that is silent for twelve is cut. Default 5s.
	Heartbeat time.Duration
	// WriteTimeout is how long a client may take nothing before it is cut. Default 10s.
	WriteTimeout time.Duration
	// SyncTimeout bounds the wait for "applied". Default 10s.
	SyncTimeout time.Duration
	// Origins are those, besides the server's own, whose pages may connect:
	// "https://host:port", or "*" for all.
	Origins []string
	// Compression permits permessage-deflate to clients that ask for it.
	Compression bool
	// Writers is how many connections are written to at a time. Default: twice the CPUs,
	// from 4 to 16, because each may use a megabyte for compression.
	Writers int
	// Node lets a subscription wait for the write that its "applied" token names. Default: a standalone server.
	Node topology.Node
	// Access returns a function that tells whether who sent the request may still be served.
	// See Recheck. Nil: always.
	Access func(*fasthttp.RequestCtx) func() bool
	// Budget is charged for connections, subscriptions and unsent frames. Nil: no limit.
	Budget        *budget.Budget
	Registerer    prometheus.Registerer // nil: the metrics are not exposed
	Logger, Audit *slog.Logger          // nil: discard
}

// EnsureDefaults fills in what is zero. It works on a nil receiver and returns the
// options to use.
func (o *Options) EnsureDefaults() *Options {
	if o == nil {
		o = &Options{}
	}
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	o.MaxConns = cmp.Or(o.MaxConns, 2048)
	o.MaxSubs = cmp.Or(o.MaxSubs, 100)
	o.MaxSeries = cmp.Or(o.MaxSeries, 1000)
	o.MaxMessage = cmp.Or(o.MaxMessage, 64<<10)
	o.Heartbeat = cmp.Or(o.Heartbeat, 5*time.Second)
	o.WriteTimeout = cmp.Or(o.WriteTimeout, 10*time.Second)
	o.SyncTimeout = cmp.Or(o.SyncTimeout, 10*time.Second)
	o.Writers = cmp.Or(o.Writers, min(max(4, 2*runtime.GOMAXPROCS(0)), 16))
	if o.Access == nil {
		o.Access = func(*fasthttp.RequestCtx) func() bool { return func() bool { return true } }
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Audit = cmp.Or(o.Audit, slog.New(slog.DiscardHandler))
	return o
}

// Validate reports every fault at once, each wrapping ErrBadOptions.
func (o *Options) Validate() error {
	var errs []error
	for name, v := range map[string]int64{
		"MaxConns": int64(o.MaxConns), "MaxSubs": int64(o.MaxSubs), "MaxSeries": int64(o.MaxSeries),
		"MaxMessage": int64(o.MaxMessage), "Heartbeat": int64(o.Heartbeat), "WriteTimeout": int64(o.WriteTimeout),
		"SyncTimeout": int64(o.SyncTimeout), "Writers": int64(o.Writers),
	} {
		if v <= 0 {
			errs = append(errs, fmt.Errorf("%w: %s must be positive, got %d", ErrBadOptions, name, v))
		}
	}
	return errors.Join(errs...)
}
