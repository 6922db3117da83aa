package app

import (
	"context"
	"os"
	"runtime/debug"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/cmd/strandline/internal/mempool"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// enoughGarbage is the amount of garbage, in bytes, that justifies a collection.
	enoughGarbage = 96 << 20
	// minGarbage is the amount of garbage, in bytes, below which a collection saves too little memory for its CPU time.
	minGarbage = 10 << 20
	// cheapGCInterval is an interval between collections at which their CPU time is negligible.
	cheapGCInterval = 5 * time.Second
	// allocationWindow is the time over which the allocation rate is averaged, which is a typical rule interval.
	allocationWindow = 30 * time.Second
	minGCPercent     = 20
)

// gcPercent returns GOGC for a live heap size and an allocation rate in bytes per second. A busy server gets 50, falling
// to 25 for a large heap, which is mostly series with few pointers to follow. A server that allocates slowly gets less,
// because it can afford more collections. A very small heap gets up to 100.
func gcPercent(live int64, rate float64) int {
	percentOfLive := func(bytes float64) float64 { return 100 * bytes / float64(live+1) }
	busy := min(max(percentOfLive(enoughGarbage), 25), 50)
	floor := min(max(percentOfLive(minGarbage), minGCPercent), 100)
	return int(max(min(percentOfLive(rate*cheapGCInterval.Seconds()), busy), floor))
}

// allocationRate is an exponential moving average.
type allocationRate struct {
	perSecond float64
	allocated uint64 // bytes, at the last observation
}

// observe records the total of all allocated bytes, some time after the previous call.
func (r *allocationRate) observe(allocated uint64, elapsed time.Duration) {
	weight := min(1, elapsed.Seconds()/allocationWindow.Seconds())
	r.perSecond += weight * (float64(allocated-r.allocated)/elapsed.Seconds() - r.perSecond)
	r.allocated = allocated
}

// tuneGC applies gcPercent until ctx is canceled, unless GOGC is set in the environment. Until opened
// is closed, a large heap may double, because most startup allocations stay live.
func tuneGC(ctx context.Context, opened <-chan struct{}) {
	pause := 50 * time.Millisecond
	var rate allocationRate
	for set := 0; os.Getenv("GOGC") == ""; {
		heap := mempool.ReadHeap()
		rate.observe(heap.Allocated, pause)
		percent := gcPercent(heap.Live, rate.perSecond)
		if opened != nil && heap.Live > enoughGarbage {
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
			opened = nil
			pause = 2 * time.Second
		case <-time.After(clock.UntilMultiple(time.Now(), pause)):
		}
	}
}

// limitPooledBuffers keeps fasthttp from reusing large body buffers. The limit applies to the whole process.
func limitPooledBuffers() {
	const maxBytes = 64 << 10
	fasthttp.SetBodySizePoolLimit(maxBytes, maxBytes)
}
