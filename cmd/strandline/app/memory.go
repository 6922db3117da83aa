package app

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// enoughGarbage is the amount of garbage, in bytes, that justifies a collection.
const enoughGarbage = 96 << 20

// gcPercent returns GOGC for a live heap size: 50, falling to 25 for a large heap. A large heap is
// mostly series, which have few pointers to follow and create little garbage.
func gcPercent(live uint64) int {
	return int(min(max(100*enoughGarbage/(live+1), 25), 50))
}

// tuneGC applies gcPercent until ctx is canceled, unless GOGC is set in the environment. Until opened
// is closed, a large heap may double, because most startup allocations stay live.
func tuneGC(ctx context.Context, opened <-chan struct{}) {
	pause := 50 * time.Millisecond
	for set := 0; os.Getenv("GOGC") == ""; {
		live := liveBytes()
		percent := gcPercent(live)
		if opened != nil && live > enoughGarbage {
			percent = 100
		}
		if percent != set { // SetGCPercent stops the world
			debug.SetGCPercent(percent)
			set = percent
		}
		select {
		case <-ctx.Done():
			return
		case <-opened:
			opened, pause = nil, 2*time.Second
		case <-time.After(pause):
		}
	}
}

// limitMemory sets the Go memory limit to a fraction of the container's or machine's memory, so that
// garbage cannot cause an OOM kill. GOMEMLIMIT in the environment takes precedence.
func limitMemory(ratio float64, log *slog.Logger) {
	if ratio > 0 {
		_, err := memlimit.Set(memlimit.WithRatio(ratio), memlimit.WithProvider(memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)))
		if err != nil {
			log.Warn("failed to determine the memory available to this process; set GOMEMLIMIT", "err", err)
		}
	}
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		log.Info("memory is limited", "GOMEMLIMIT", limit)
		return
	}
	log.Info("memory is not limited", "GOMEMLIMIT", "off")
}

// memoryShort reports whether the live heap exceeded three quarters of the memory limit at the last
// collection. The rest is for non-heap memory and for the headroom that the collector needs.
func memoryShort() bool { return liveBytes() > uint64(debug.SetMemoryLimit(-1))/4*3 }

const (
	// baseBytes is for the runtime, connections, WAL buffers and other small consumers.
	baseBytes = 16 << 20
	// An automatic max-series allows one series per autoSeriesBytes, beyond a reserve of autoReserveBytes.
	// It is only an upper bound: memoryShares.series is what protects the process.
	autoSeriesBytes, autoReserveBytes = 600, 512 << 20
	// bodyMemoryFactor is the memory for all in-flight request bodies, as a multiple of max-body-bytes.
	// A single request of the maximum size and the maximum expansion uses seven.
	bodyMemoryFactor = 8
)

// memoryShares divides the memory limit between its consumers. All sizes are in bytes.
type memoryShares struct {
	reads  int64 // the budget of all reads; 0: no limit
	bodies int64 // in-flight request bodies and their decoded form
	head   int64 // samples in the head; flushes and compactions use as much again
	series int64 // labels and indexes of series; their newest samples use half as much again. 0: no limit
	// ruleState is for the alerts and series that stored and Kubernetes rules keep between evaluations. It is
	// rarely full and includes temporary copies, so it comes out of the headroom. 0: no limit
	ruleState int64

	indexCache, queryCache, dashboardCache, relabelCache, objectBuffers int64

	featureShares

	maxSeries int // 0: no limit
}

// featureShares is the memory of the optional features, in bytes, for when they are in use.
type featureShares struct{ scrape, discovery, kafka, cluster, backup int64 }

func scrapes(c *config.Config) bool {
	return c.ConfigFile != "" || c.ScrapeConfig != "" || len(c.ScrapeTargets) > 0 || c.Kubernetes.Enabled()
}

// reserveFeatures returns the shares of the optional features, and the sum of those that are enabled.
// They shrink proportionally if that would exceed half of the limit.
func reserveFeatures(c *config.Config, limit int64) (f featureShares, reserved int64) {
	f = featureShares{scrape: min(cmp.Or(c.ScrapeMemoryBytes, limit/3), limit/2),
		discovery: min(256<<20, limit/8), kafka: min(160<<20, limit/8), cluster: min(144<<20, limit/8), backup: min(128<<20, limit/8)}
	enabled := map[*int64]bool{&f.scrape: scrapes(c) || c.ScrapeMemoryBytes > 0, &f.kafka: len(c.Kafka.Brokers) > 0,
		&f.discovery: c.Kubernetes.Objects, &f.cluster: c.ClusterNode != "", &f.backup: c.ObjectStore.BackupKeep > 0 && c.ObjectStore.URL != ""}
	for share, on := range enabled {
		if on {
			reserved += *share
		}
	}
	for share := range enabled {
		if reserved > limit/2 {
			*share = int64(float64(*share) * float64(limit/2) / float64(reserved))
		}
	}
	f.scrape = cmp.Or(c.ScrapeMemoryBytes, f.scrape)
	f.kafka += 5 * max(0, c.MaxBodyBytes-32<<20) // it raises the maximum size of a record batch
	return f, min(reserved, limit/2)
}

// divideMemory returns the shares of a memory limit, which is math.MaxInt64 if there is none. The optional
// features come first, and the other shares are fractions of the rest. A setting that was given takes
// precedence, and a larger value does not reduce the other shares. Series get what the others leave of
// nine tenths of the rest; the last tenth is headroom for the garbage collector.
func divideMemory(c *config.Config, total int64) memoryShares {
	features, reserved := reserveFeatures(c, total)
	limit := total - reserved
	left := limit/10*9 - baseBytes - limit/4 // the quarter is for reads
	// share returns the value of a setting, and deducts that many copies of it from the memory that is left.
	share := func(setting string, value, fraction, copies int64) int64 {
		if left -= copies * min(value, fraction); c.IsSet(setting) {
			return value
		}
		return min(value, fraction)
	}
	m := memoryShares{
		bodies:         share("max-body-bytes", bodyMemoryFactor*c.MaxBodyBytes, max(limit/8, 2*c.MaxBodyBytes), 1),
		head:           share("head-bytes", c.HeadBytes, limit/16, 2),
		indexCache:     share("index-cache-bytes", cmp.Or(c.IndexCacheBytes, min(limit/32, 128<<20)), limit/32, 1),
		queryCache:     share("query-cache-bytes", c.QueryCacheBytes, limit/32, 1),
		dashboardCache: share("dashboard-cache-bytes", c.DashboardCacheBytes, limit/128, 1),
		// These are rarely in use and full, so they come out of the headroom.
		relabelCache:  share("write-relabel-cache-bytes", c.WriteRelabelCacheBytes, limit/64, 0),
		objectBuffers: min(192<<20, limit/20),
		featureShares: features,
		maxSeries:     c.MaxSeries,
	}
	left = min(max(left, limit/4-reserved/6), limit/5*3) // the minimum keeps a limit below 512 MiB usable
	if total < math.MaxInt64 {
		m.reads, m.series, m.ruleState = limit/4, left/3*2, limit/8
	}
	if c.MaxSeriesAuto {
		m.maxSeries = int(max(1, min((total-min(autoReserveBytes, total/2))/autoSeriesBytes, int64(c.MaxSeries))))
	}
	return m
}

// memory returns the shares of the memory limit in effect.
func (e *environment) memory() memoryShares { return divideMemory(e.cfg, debug.SetMemoryLimit(-1)) }

// newBudget returns the budget of all reads.
func newBudget(c *config.Config, log *slog.Logger) *budget.Budget {
	return budget.New(budget.Options{Logger: log, Slots: c.QueryMaxConcurrent, Bytes: divideMemory(c, debug.SetMemoryLimit(-1)).reads})
}

// SpareBytes returns the memory that is neither in use nor set aside for reads and request bodies.
// See ingest.SpareMemory.
func (e *environment) SpareBytes(want int64) (free, idle int64) {
	m := e.memory()
	measure := func() {
		reads := e.budget.Status().Bytes
		free = debug.SetMemoryLimit(-1) - int64(liveBytes()) - m.bodies - max(0, m.reads-reads)
		idle = free + reads/2 // Reads use up to 1.5 times their charge.
	}
	if measure(); want > 0 && free < want {
		runtime.GC() // The last collection may have counted the previous large request as live.
		measure()
	}
	return free, idle
}

// maxConnections returns max-connections, whose default is lowered until idle connections fit in an eighth of limit.
func maxConnections(c *config.Config, limit int64) int {
	size := int64(32 << 10) // buffers and stack
	if c.IsSet("max-connections") {
		return c.MaxConnections
	} else if c.TLSCert != "" {
		size *= 2
	}
	return int(min(int64(c.MaxConnections), max(256, limit/8/size)))
}

func liveBytes() uint64 {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return live[0].Value.Uint64()
}
