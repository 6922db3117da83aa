package app

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/mempool"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/tracing"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// environment holds what every component uses. It is safe for concurrent use.
type environment struct {
	cores *coreLimiter // nil: GOMAXPROCS is left unchanged

	cfg     *config.Config // as loaded at startup; reloads has the settings in effect
	host    Config         // from the program that runs the server
	dial    dialFunc       // of host.Network
	version string
	level   slog.LevelVar
	log     *slog.Logger
	reg     *prometheus.Registry
	traces  *tracing.Tracer // nil if tracing is disabled
	jobs    *budget.Jobs    // set together with budget
	budget  *budget.Budget  // of all reads; set after the memory limit is known
	pool    *mempool.Pool   // set together with budget
	reloads *reloadStatus
	health  health
	// initialLimit is the Go memory limit at startup. It is set together with budget.
	initialLimit int64
	// certificates receives each certificate file once it has been loaded.
	certificates *certificateWatch
	// accessCompared is set once this node has compared its access settings with those of the other nodes.
	accessCompared atomic.Bool
}

func newEnvironment(c *config.Config, host Config) *environment {
	e := &environment{cfg: c, host: host, dial: dialerOf(host.Network), version: host.Version, reg: host.registry}
	setLevel(&e.level, c.LogLevel)
	e.log = slog.New(server.LogHandler(slog.NewTextHandler(host.Log, &slog.HandlerOptions{Level: &e.level})))
	e.certificates = newCertificateWatch(e.log)
	e.reg.MustRegister(e.certificates, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	e.reloads = newReloadStatus(c, e.reg)
	e.logWarnings(c)
	return e
}

// logWarnings logs the settings that probably do not have the intended effect.
func (e *environment) logWarnings(c *config.Config) {
	for _, w := range c.Warnings() {
		e.logWarning(w)
	}
}

func (e *environment) logWarning(text string) { e.log.Warn("check the configuration", "warning", text) }

func (e *environment) startTracing() (err error) {
	if c := e.cfg; c.TracesURL != "" {
		e.traces, err = tracing.New(context.Background(), &tracing.Options{URL: c.TracesURL, Ratio: c.TracesRatio,
			Version: e.version, Instance: c.Listen, Node: c.ClusterNode, Logger: e.log})
	}
	return err
}

// flushTraces sends the remaining spans, without waiting long for a slow collector.
func (e *environment) flushTraces() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := e.traces.Close(ctx); err != nil {
		e.log.Warn("failed to send the remaining traces", "err", err)
	}
}

// externalLabels returns the external labels in effect.
func (e *environment) externalLabels() labels.Labels { return e.reloads.current().ExternalLabels }

// health is the state behind /-/ready. It is safe for concurrent use.
type health struct {
	stopping atomic.Bool
	wasReady atomic.Bool
	waiting  atomic.Pointer[string]       // see cluster.Options.OnWait
	cluster  atomic.Pointer[cluster.Node] // nil in standalone mode

	converting atomic.Bool // see cluster.Options.OnConversionWait
}

// ready returns the reason why a server that has started should not receive traffic, or nil.
func (h *health) ready() error {
	if h.stopping.Load() {
		return errStopping
	}
	if node := h.cluster.Load(); node != nil {
		return node.Ready()
	}
	return nil
}

// degraded reports whether the node has lost its quorum but still serves reads. A node that has never been ready
// does not, because its replicas may be outdated. Neither does one that knows of a healthier node. A node that is
// partitioned from all others does, because it cannot distinguish that from their failure.
func (h *health) degraded() bool {
	node := h.cluster.Load()
	return node != nil && h.wasReady.Load() && !h.stopping.Load() && node.LacksQuorum() && node.CheckHealth() == nil
}

// waitingFor describes what startup is waiting for.
func (h *health) waitingFor() string {
	if reason := h.waiting.Load(); reason != nil {
		return *reason
	}
	return ""
}

func setLevel(v *slog.LevelVar, level string) {
	switch level {
	case "debug":
		v.Set(slog.LevelDebug)
	case "warn":
		v.Set(slog.LevelWarn)
	case "error":
		v.Set(slog.LevelError)
	default:
		v.Set(slog.LevelInfo)
	}
}
