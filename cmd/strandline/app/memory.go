package app

import (
	"cmp"
	"context"
	"math"
	"runtime/debug"

	"github.com/strandline-db/strandline/cmd/strandline/internal/mempool"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// An automatic max-series allows one series per autoSeriesBytes. It is only an upper bound: the
	// memory pool is what protects the process.
	autoSeriesBytes = 512
	// bodyMemoryFactor is the memory for all in-flight request bodies, as a multiple of max-body-bytes.
	// A single request of the maximum size and the maximum expansion uses seven.
	bodyMemoryFactor = 8
)

// memoryBounds are the upper bounds of the consumers of memory. They add up to more than the memory limit,
// because package mempool lends a consumer only what the others leave free. All sizes are in bytes.
type memoryBounds struct {
	limit int64 // the Go memory limit; math.MaxInt64 if there is none

	bodies int64 // in-flight request bodies and their decoded form
	head   int64 // compressed samples in the head

	// These are 0 if there is no bound.
	series    int64 // labels and indexes of series
	scrape    int64 // see scraper.Options.MemoryBytes
	ruleState int64 // alerts and series that stored and Kubernetes rules keep between evaluations

	indexCache, queryCache, dashboardCache, relabelCache int64
	objectBuffers, kafka, cluster, backup                int64
	remoteWrite                                          int64

	maxSeries int // 0: no limit
}

// boundMemory returns the bounds under a memory limit. A setting that was given is used as it is, and a default
// is lowered to a fraction of the limit.
func boundMemory(c *config.Config, limit int64) memoryBounds {
	bound := func(setting string, value, fraction int64) int64 {
		if c.IsSet(setting) {
			return value
		}
		return min(value, fraction)
	}
	m := memoryBounds{
		limit:          limit,
		bodies:         bound("max-body-bytes", bodyMemoryFactor*c.MaxBodyBytes, max(limit/8, 2*c.MaxBodyBytes)),
		head:           bound("head-bytes", c.HeadBytes, limit/16),
		scrape:         c.ScrapeMemoryBytes,
		indexCache:     cmp.Or(c.IndexCacheBytes, min(128<<20, limit/16)),
		queryCache:     bound("query-cache-bytes", c.QueryCacheBytes, limit/16),
		dashboardCache: bound("dashboard-cache-bytes", c.DashboardCacheBytes, limit/32),
		relabelCache:   bound("write-relabel-cache-bytes", c.WriteRelabelCacheBytes, limit/64),
		objectBuffers:  min(192<<20, limit/20),
		kafka:          min(160<<20, limit/8) + 5*max(0, c.MaxBodyBytes-32<<20), // which raises the maximum size of a record batch
		cluster:        min(144<<20, limit/8),
		backup:         min(128<<20, limit/8),
		remoteWrite:    min(128<<20, limit/32),
		maxSeries:      c.MaxSeries,
	}
	if m.limited() {
		m.series = m.poolSizes().MaxSeriesBytes()
		m.scrape = cmp.Or(m.scrape, limit/3*2)
		m.ruleState = limit / 8
	}
	if c.MaxSeriesAuto {
		m.maxSeries = int(max(1, min(limit/autoSeriesBytes, int64(c.MaxSeries))))
	}
	return m
}

func (m *memoryBounds) limited() bool { return m.limit < math.MaxInt64 }

func (m *memoryBounds) poolSizes() mempool.Sizes { return mempool.Sizes{Limit: m.limit, Head: m.head} }

// memory returns the bounds under the memory limit at startup. See resizeMemory for later changes.
func (e *environment) memory() memoryBounds { return boundMemory(e.cfg, e.initialLimit) }

// createPool creates the budget of all reads and the memory pool. The memory limit must have been set.
func (e *environment) createPool() {
	e.initialLimit = debug.SetMemoryLimit(-1)
	m := e.memory()
	o := budget.Options{Logger: e.log, Slots: e.cfg.QueryMaxConcurrent}
	if m.limited() {
		o.Bytes = m.poolSizes().ReadFloor()
	}
	e.budget = budget.New(o)
	e.jobs = budget.NewJobs(budget.JobOptions{Reads: e.budget, Logger: e.log})
	e.pool = mempool.New(m.poolSizes(), e.budget)
	e.reg.MustRegister(e.pool.Collector())
}

// memoryFeature attaches the storage and the other features to the memory pool, and runs it.
type memoryFeature struct {
	wiring.FeatureDefaults
	env       *environment
	collector *collectorFeature
}

// StartTasks implements wiring.Feature.
func (f *memoryFeature) StartTasks(c *wiring.Core) (stop func()) {
	m := f.env.memory()
	if !m.limited() {
		return func() {}
	}

	f.env.pool.Attach(f.poolConsumers(c, m))
	return wiring.Background(f.env.pool.Run, f.env.saveReserve, func(ctx context.Context) { f.followMemoryLimit(ctx, c) })
}

// poolConsumers returns the components that share the memory pool, with their bounds.
func (f *memoryFeature) poolConsumers(c *wiring.Core, m memoryBounds) *mempool.Consumers {
	db := c.DB
	scrapes := f.collector.service.Memory()
	return &mempool.Consumers{
		Series: func() mempool.SeriesUsage {
			u := db.MemoryUsage()
			return mempool.SeriesUsage{Count: u.Count, Series: u.Series, Samples: u.Samples, LargestFlush: u.LargestRewrite}
		},
		SetSeriesLimit: db.LimitSeriesBytes,
		Writes:         func() int64 { return c.Ingest.ReservedBytes() + scrapes.WriteBytes() },
		Jobs:           f.env.jobs,
		Degraded:       f.env.node.hasUnfitMember,
		State: []mempool.Consumer{
			{Name: "scrape_targets", Floor: m.limit / 32, Max: scrapes.MaxTargetBytes(), Used: scrapes.TargetBytes, SetLimit: scrapes.LimitTargetBytes},
			{Name: "rule_state", Floor: m.limit / 16, Max: m.ruleState, Used: c.Rules.Manager.StateBytes, SetLimit: c.Rules.Manager.LimitStateBytes},
		},
		Caches: []mempool.Consumer{
			{Name: "index_cache", Max: m.indexCache / 2 * 3, Used: func() int64 { return db.MemoryUsage().Caches }, SetLimit: db.LimitCacheBytes},
			{Name: "query_cache", Max: m.queryCache, Used: func() int64 { return c.Query.CacheStats().Bytes }, SetLimit: c.Query.LimitCacheBytes},
			{Name: "dashboard_cache", Max: m.dashboardCache, Used: c.Values.CacheBytes, SetLimit: c.Values.LimitCacheBytes},
		},
	}
}

// spareMemory lends a large write the memory that the other writes cannot claim. It implements
// ingest.SpareMemory and ingest.Reclaimer.
type spareMemory struct {
	pool   *mempool.Pool
	bodies int64 // see memoryBounds
}

// SpareBytes implements ingest.SpareMemory.
func (s spareMemory) SpareBytes(want int64) (free, idle int64) {
	if want > 0 {
		want += s.bodies
	}
	free, idle = s.pool.SpareBytes(want)
	return free - s.bodies, idle - s.bodies
}

// Reclaim implements ingest.Reclaimer.
func (s spareMemory) Reclaim(ctx context.Context) { s.pool.Reclaim(ctx) }

// maxConnections returns max-connections, whose default is lowered until idle connections fit in an eighth of limit.
func maxConnections(c *config.Config, limit int64) int {
	if c.IsSet("max-connections") {
		return c.MaxConnections
	}
	size := int64(32 << 10) // buffers and stack
	if c.TLSCert != "" {
		size *= 2
	}
	return int(min(int64(c.MaxConnections), max(256, limit/8/size)))
}
