package app

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"os"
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

// The sizing rule of the manual: the memory of a typical active series, and the memory for queries.
const (
	typicalSeriesBytes = 600
	queryReserveBytes  = 512 << 20
)

// maxSeries returns the limit of active series under a memory limit in bytes; 0 means no limit.
func maxSeries(c *config.Config, memory int64) int {
	if !c.MaxSeriesAuto {
		return c.MaxSeries
	}
	fit := (memory - min(queryReserveBytes, memory/2)) / typicalSeriesBytes
	return int(max(1, min(fit, int64(c.MaxSeries))))
}

// seriesBytes returns how much of a memory limit the labels and indexes of series may use; 0 means
// no limit. The rest is for their samples, for flushes and for requests. Unlike maxSeries, it also
// holds for series with large labels.
func seriesBytes(memory int64) int64 {
	if memory == math.MaxInt64 {
		return 0
	}
	return memory / 5 * 2
}

// indexCacheBytes returns the size of the index cache under a memory limit in bytes.
func indexCacheBytes(c *config.Config, memory int64) int64 {
	return cmp.Or(c.IndexCacheBytes, min(max(memory/32, 32<<20), 128<<20))
}

// newBudget returns the budget of all reads: a quarter of the memory limit.
func newBudget(c *config.Config) *budget.Budget {
	o := budget.Options{Slots: c.QueryMaxConcurrent}
	if memory := debug.SetMemoryLimit(-1); memory < math.MaxInt64 {
		o.Bytes = memory / 4
	}
	return budget.New(o)
}

func liveBytes() uint64 {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return live[0].Value.Uint64()
}
