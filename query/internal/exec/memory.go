package exec

import (
	"sync/atomic"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// keptSamples is the most samples for which a reading is kept, so that one long series does
// not stay in memory for ever: 16 MiB of times and values.
const keptSamples = 1 << 20

// unusedSamples is the capacity that the readings of all CPU cores can keep beyond the need of their last queries.
const unusedSamples = 2 * keptSamples

// Memory keeps what queries worked in for the next ones. The zero value is ready, and safe for
// concurrent use.
type Memory struct {
	readings    budget.Pool[reading]
	pools       pools
	evaluations atomic.Int64 // in progress
}

// poolsOrNew returns the pools of m, which may be nil.
func (m *Memory) poolsOrNew() *pools {
	if m == nil {
		return new(pools)
	}
	return &m.pools
}

func (m *Memory) reading() *reading {
	if m != nil {
		if r := m.readings.Get(); r != nil {
			return r
		}
	}
	return &reading{}
}

// size returns the memory that r retains, in samples.
func (r *reading) size() int {
	n := cap(r.cols.T) + cap(r.arena)/2 + cap(r.cols.Hist) + 3*(cap(r.hists.T)+cap(r.extra.T)) + (cap(r.hists.Buckets)+cap(r.extra.Buckets))/2
	n += cap(r.win.exact.total) + cap(r.win.exact.plain)/2
	for _, h := range r.scratch.results {
		n += cap(h.at)*nativehist.EmptySamples + h.arena.Cap()/2
	}
	return n
}

// charge charges for the series that r has just read. It counts lengths, because a reused reading has the
// capacity that another query needed.
func (r *reading) charge() error {
	w := &r.win
	steps := len(w.hi) + 2*len(r.samples) + len(w.before) + len(w.located)
	histograms := 8*len(r.hists.T) + len(r.hists.Buckets)
	return r.memory.GrowTo(footprint.Columns(&r.cols) + r.arenaBytes() + valueBytes*(steps+histograms+r.windowCopy()))
}

// windowCopy returns the number of values for which the kernel may need scratch memory. A kernel that needs all samples,
// such as that of quantile_over_time, can copy a window.
func (r *reading) windowCopy() int {
	w := &r.win
	if !r.needsAllSamples || len(w.hi) == 0 {
		return 0
	}
	middle := len(w.hi) / 2
	return int(w.hi[middle] - w.lo[middle])
}

// arenaBytes returns the charge for the values of the current batch, including the capacity that appending them adds.
func (r *reading) arenaBytes() int { return 2 * valueBytes * len(r.arena) }

// keep returns a reading to the pool. It must not be used afterwards. usedBytes is what the query was charged for it.
//
// The pool can have a reading for each CPU core. If small queries kept the buffers of large ones alive, all would grow to the maximum.
func (m *Memory) keep(r *reading, usedBytes int64, cores int) {
	if m == nil {
		return
	}
	size := r.size()
	unused := int64(size) - 2*usedBytes/footprint.Point
	if size > keptSamples || unused > unusedSamples/int64(cores) {
		return
	}

	r.cols.Reset()
	r.cols.Context = nil
	r.cols.Drain = nil
	r.hists.Fields = model.AllHistogramFields
	r.kernel = nil
	r.arena = r.arena[:0]
	r.load = 0
	r.batchWork = 0
	r.needsAllSamples = false
	r.samples = nil
	r.read = nil
	r.memory = budget.Meter{}
	r.results = budget.Meter{}
	r.win = windows{lo: r.win.lo, hi: r.win.hi, located: r.win.located, before: r.win.before[:0], exact: r.win.exact}
	m.readings.Put(r)
}
