package wiring

import (
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/cmd/strandline/internal/querytracker"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

// Data is the open storage, and the access to the shards of other nodes.
type Data struct {
	DB     *engine.DB
	Stored model.Reader // of all shards, without HA deduplication
	// Feeder reports the new samples of all shards to live queries, and FeedReader reads the replicas that it follows.
	Feeder     model.Feeder
	FeedReader model.Reader
}

// LocalData returns the Data of a standalone server.
func LocalData(db *engine.DB) Data {
	return Data{DB: db, Stored: db.Reader(), Feeder: db, FeedReader: db}
}

// StartQueries creates the reader and the query engine that all features share. The Core takes ownership of data.DB, so the
// caller must call Close if StartQueries fails.
func (c *Core) StartQueries(data Data, o *query.Options) (err error) {
	c.Data = data
	db := data.DB
	stored := data.Stored

	c.Labels.open(db, stored)
	c.Outages = &rules.Outages{Tolerance: c.o.OutageTolerance, Grace: c.o.GracePeriod}
	c.Ingest.ReportEstimates(stored, db.DownsampledBefore)
	c.Ingest.CompareWithStored(stored)
	c.Ingest.DetectOverlaps(stored, overlap.Margin, func(written, stored []int64) func(int64) bool {
		return overlap.NewCoverage(written, stored, nil).Covers
	})

	c.Reader = stored
	if c.o.ReplicaLabel != "" {
		pairs := query.NewPairReader(stored, c.o.ReplicaLabel)
		registerPairMetrics(c.o.Registry, pairs)
		c.Reader = pairs
	}

	// The tracker logs the queries that were running during a crash.
	if c.tracker, err = querytracker.Open(filepath.Join(c.o.Dir, "queries.active"), c.o.Log); err != nil {
		c.o.Log.Warn("failed to create the file of running queries; they will not be logged after a crash", "err", err)
	} else {
		o.Tracker = c.tracker
	}
	if c.Query, err = c.NewQueryEngine(c.Reader, o); err != nil {
		return err
	}
	c.Query.WarnAbout(db.IncompletePeriod)
	registerQueryMetrics(c.o.Registry, c.Query)
	return nil
}

// NewQueryEngine returns a query engine with the shared options.
func (c *Core) NewQueryEngine(r model.Reader, o *query.Options) (*query.Engine, error) {
	o.Timeout = c.o.QueryTimeout
	o.LookbackDelta = c.o.Lookback
	o.MaxSeries = c.o.QueryMaxSeries
	o.KeepReplicas = true // only Options.ReplicaLabel decides, and it may be empty
	o.RequireScope = true
	o.Budget = c.o.Budget
	o.Logger = c.o.Log
	return query.New(r, o)
}

// registerQueryMetrics registers the metrics of the query engine and its cache.
func registerQueryMetrics(reg prometheus.Registerer, q *query.Engine) {
	count := func(engine string, n func() int64) {
		reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "strandline_queries_total",
			Help:        "Total number of queries and rule evaluations, by engine: columns, prometheus (evaluated wholly or partly by the Prometheus engine) or cache (served entirely from the cache).",
			ConstLabels: prometheus.Labels{"engine": engine}}, func() float64 { return float64(n()) }))
	}
	count("columns", func() int64 { n, _ := q.Evaluated(); return n })
	count("prometheus", func() int64 { _, n := q.Evaluated(); return n })
	count("cache", func() int64 { return q.CacheStats().Whole })
	for k := query.Execution; k <= query.NotFound; k++ {
		reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "strandline_query_failures_total",
			Help:        "Total number of failed queries and rule evaluations, by HTTP API errorType; canceled means that the client disconnected.",
			ConstLabels: prometheus.Labels{"error": k.String()}}, func() float64 { return float64(q.Failures(k)) }))
	}
	steps := func(result string, n func() int64) {
		reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "strandline_query_cache_steps_total",
			Help:        "Total number of range query steps served from the cache (hit) or computed for it (miss).",
			ConstLabels: prometheus.Labels{"result": result}}, func() float64 { return float64(n()) }))
	}
	steps("hit", func() int64 { return q.CacheStats().Hits })
	steps("miss", func() int64 { return q.CacheStats().Misses })
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_query_cache_bytes",
		Help: "Memory used by the query cache, in bytes."}, func() float64 { return float64(q.CacheStats().Bytes) }))
}

// registerPairMetrics registers the metrics of HA deduplication at query time. The engine has
// its own for deduplication during compaction.
func registerPairMetrics(reg prometheus.Registerer, pairs *query.PairReader) {
	for _, c := range []struct {
		name, help string
		of         func() uint64
	}{
		{"read_dropped_samples_total", "Total number of samples that HA deduplication decoded and dropped in favor of the other replica, counted on every read.", pairs.Dropped},
		{"switches_total", "Total number of times that HA deduplication switched to the other replica during a read.", pairs.Switches},
	} {
		reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "strandline_pair_" + c.name, Help: c.help},
			func() float64 { return float64(c.of()) }))
	}
}
