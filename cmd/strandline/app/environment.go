package app

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/mempool"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/tracing"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// environment holds what every component uses. It is safe for concurrent use, except for the inputs of Reload.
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

	node    localNode
	cluster *clusterNode // equals node, or is nil on a standalone server
	role    *pairRole    // of node

	// These are the inputs of Reload. Only the main loop, which calls it, may use them.
	settings   *settings // most recently loaded
	savedFiles []byte    // see wiring.SavedArchive
}

func newEnvironment(initial *settings, host Config) *environment {
	c := initial.Config
	e := &environment{cfg: c, settings: initial, host: host, dial: dialerOf(host.Network), version: host.Version, reg: host.registry}
	setLevel(&e.level, c.LogLevel)
	e.log = slog.New(server.LogHandler(slog.NewTextHandler(host.Log, &slog.HandlerOptions{Level: &e.level})))
	e.certificates = newCertificateWatch(e.log)
	e.reg.MustRegister(e.certificates, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	e.reloads = newReloadStatus(c, e.reg)
	e.logWarnings(c)

	e.role = &pairRole{hasPeer: c.Standby.At != "" || c.Standby.Of != ""}
	e.node = standaloneNode{pairRole: e.role, dir: c.Data}
	if c.ClusterNode != "" {
		e.cluster = newClusterNode(c, e.role)
		e.node = e.cluster
	}
	e.health.node = e.node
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

// currentSettings returns the settings in effect. The caller must not modify them.
func (e *environment) currentSettings() *config.Config { return e.reloads.current() }

// externalLabels returns the external labels in effect.
func (e *environment) externalLabels() labels.Labels { return e.currentSettings().ExternalLabels }

// relabelConfigs returns the relabeling rules of writes that are in effect.
func (e *environment) relabelConfigs() []*relabel.Config {
	return e.currentSettings().WriteRelabelConfigs
}

// warnAboutUnusedGatherer logs that the settings keep the program's metrics from being stored.
func (e *environment) warnAboutUnusedGatherer() {
	if e.host.Gatherer != nil && e.cfg.SelfScrapeInterval == 0 && !e.cfg.Isolated {
		e.logWarning("the metrics of Config.Gatherer are not stored, because self-scrape-interval is 0")
	}
}

// health is the state behind /-/ready. It is safe for concurrent use.
type health struct {
	node     localNode
	stopping atomic.Bool
	wasReady atomic.Bool
	waiting  atomic.Pointer[string] // see cluster.Options.OnWait

	converting atomic.Bool // see cluster.Options.OnConversionWait
}

// ready returns the reason why a server that has started should not receive traffic, or nil.
func (h *health) ready() error {
	if h.stopping.Load() {
		return errStopping
	}
	return h.node.checkReady()
}

// degraded reports whether the node has lost its quorum but still serves reads. A node that has never been ready
// does not, because its replicas may be outdated.
func (h *health) degraded() bool {
	return h.wasReady.Load() && !h.stopping.Load() && h.node.readsWithoutQuorum()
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
