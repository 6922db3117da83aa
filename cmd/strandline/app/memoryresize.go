package app

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/wal/clock"
)

// memoryLimitInterval is the interval at which the server checks whether its container has been resized.
const memoryLimitInterval = time.Second

// followMemoryLimit applies changes of the memory limit until ctx is canceled. An embedded server follows the
// Go memory limit, which its host sets.
func (f *memoryFeature) followMemoryLimit(ctx context.Context, c *wiring.Core) {
	env := f.env
	applied := env.initialLimit
	for clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), memoryLimitInterval)) {
		if env.host.OwnsProcess {
			refreshMemoryLimit(env.cfg.AutoMemLimitRatio, os.DirFS("/"), env.log)
		}

		limit := debug.SetMemoryLimit(-1)
		if limit == applied || limit == math.MaxInt64 { // A running pool requires a limit.
			continue
		}
		env.cores.apply(limit)
		f.resizeMemory(c, limit)
		env.log.Info("memory limit changed; the maximum sizes of buffers and scrapes change at the next restart",
			"GOMEMLIMIT", limit, "previous", applied)
		applied = limit
	}
}

// resizeMemory adjusts the memory pool and the series limits to a memory limit.
func (f *memoryFeature) resizeMemory(c *wiring.Core, limit int64) {
	env := f.env
	m := boundMemory(env.cfg, limit)
	m.head = env.memory().head // The engine keeps it.
	c.DB.SetSeriesBytes(m.poolSizes().MaxSeriesBytes())

	// No cache or state can exceed the size with which it was created.
	env.pool.Resize(m.poolSizes(), f.poolConsumers(c, boundMemory(env.cfg, min(limit, env.initialLimit))))

	if env.cfg.MaxSeriesAuto {
		env.node.setSeriesCapacity(c.DB, m.maxSeries)
	}
}
