package scraper

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

const (
	cachedSeries = 2000
	// The text of a series is this long, so that it dominates the heap. All series share the target labels.
	textBytes, targetLabelBytes = 2000, 1000
	cacheSize                   = cachedSeries * (textBytes + 60)
	// heapNoise is the memory of a scraper without series.
	heapNoise = 1 << 20
)

// liveHeap returns the size of the heap without garbage and pooled buffers.
func liveHeap() int64 {
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func writeSeries(w http.ResponseWriter, _ *http.Request) {
	for i := range cachedSeries {
		fmt.Fprintf(w, "a{b=\"%0*d\"} 1\n", textBytes, i)
	}
}

func writeNothing(http.ResponseWriter, *http.Request) {}

// writeMalformed writes a response that is smaller than that of writeSeries, and fails in its last line.
func writeMalformed(w http.ResponseWriter, _ *http.Request) {
	for i := range cachedSeries - 1 {
		fmt.Fprintf(w, "a{b=\"%0*d\"} 1\n", textBytes, i)
	}
	fmt.Fprintln(w, "a malformed")
}

// heapFixture is the cluster, the storage and the target of a scraper. It pauses before each scrape, so that a test
// can compare the charge with the heap.
type heapFixture struct {
	member
	scraper  *Scraper
	handler  atomic.Pointer[http.HandlerFunc]
	writes   atomic.Int64
	now      time.Time // stands still, so that a removed target awaits its stale markers
	baseline int64

	paused, resumed, moved chan struct{}
	move                   func() // stops pausing, and makes the scraper discard further scrapes
}

func startHeapFixture(t *testing.T) *heapFixture {
	// A first scrape within timeTolerance of the stopped clock would get a later timestamp than the following ones.
	f := &heapFixture{member: member{name: "n1", leader: new(atomic.Pointer[Scraper])}, now: time.Now().Add(-2 * timeTolerance),
		paused: make(chan struct{}), resumed: make(chan struct{}), moved: make(chan struct{})}
	f.move = sync.OnceFunc(func() { close(f.moved) })
	f.respond(writeSeries)
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) { (*f.handler.Load())(w, r) })
	f.baseline = liveHeap()
	f.scraper = New(Options{Node: topologytest.Node{Name: f.name, Lease: f, OnNow: func() time.Time { return f.now }}, Appender: f})
	f.leader.Store(f.scraper)
	t.Cleanup(f.scraper.Close)
	t.Cleanup(f.move)
	f.apply(t, addr)
	<-f.paused
	return f
}

func (f *heapFixture) respond(h http.HandlerFunc) { f.handler.Store(&h) }

func (f *heapFixture) apply(t *testing.T, targets string) {
	c, err := load(t, promconfig.Sources{}, fmt.Sprintf(
		"scrape_configs: [{job_name: a, scrape_interval: 500ms, body_size_limit: 32MB, static_configs: [{targets: [%s], labels: {node: %s}}]}]",
		targets, strings.Repeat("n", targetLabelBytes)))
	require.NoError(t, err)
	require.NoError(t, f.scraper.Apply(c))
}

// Fence is called before each scrape.
func (f *heapFixture) Fence(uint64) (after int64, exclusive bool) {
	select {
	case f.paused <- struct{}{}:
	case <-f.moved:
	}
	select {
	case <-f.resumed:
		return 0, true
	case <-f.moved:
		return math.MaxInt64, false
	}
}

func (f *heapFixture) Append(context.Context, *model.Batch) (model.AppendResult, error) {
	f.writes.Add(1)
	return model.AppendResult{}, nil
}

func (f *heapFixture) target() *scrapeloop.Target { return f.scraper.loops.Active()["a"][0] }

// scrape runs one scrape, and returns its error.
func (f *heapFixture) scrape() error {
	f.resumed <- struct{}{}
	<-f.paused
	return cmp.Or(f.scraper.skips.last(f.target()).err, f.target().LastError())
}

// scrapeUntil repeats a scrape until its error contains cause, or until it succeeds if that is empty. A loaded
// machine can make it time out.
func (f *heapFixture) scrapeUntil(t *testing.T, cause string) {
	t.Helper()
	eventually(t, func(c *assert.CollectT) {
		if cause == "" {
			require.NoError(c, f.scrape())
		} else {
			require.ErrorContains(c, f.scrape(), cause)
		}
	})
}

// awaitHeap waits until the heap has about the given size, and the charge covers it without exceeding it by much.
func (f *heapFixture) awaitHeap(t *testing.T, size int64) {
	t.Helper()
	eventually(t, func(c *assert.CollectT) {
		f.scraper.releaseRemoved()
		heap, charged := liveHeap()-f.baseline, f.scraper.TargetBytes()
		require.InDelta(c, size, heap, float64(size/8+heapNoise), "heap")
		require.GreaterOrEqual(c, charged, max(size, heap-heapNoise), "the charge covers the heap")
		require.LessOrEqual(c, charged, size+size/5+32<<10, "the charge is close to the heap")
	})
}

func TestRemovedTargetKeepsItsSeriesUntilTheirMarkers(t *testing.T) {
	f := startHeapFixture(t)
	f.scrapeUntil(t, "")
	f.awaitHeap(t, cacheSize)

	f.move()
	f.apply(t, "")
	eventually(t, func(c *assert.CollectT) { require.Empty(c, f.scraper.loops.Active()["a"]) })
	f.awaitHeap(t, cacheSize)

	f.scraper.term.Load().markRemovedTargets(f.now.Add(time.Hour), f.scraper.loops.Active)
	f.awaitHeap(t, 0)
}

func TestNodeWithoutLeaseReleasesItsMemory(t *testing.T) {
	f := startHeapFixture(t)
	f.scrapeUntil(t, "")
	f.leader.Store(nil)
	f.move()
	f.awaitHeap(t, 0)
}

//tier:long
func TestFailingTargetReleasesItsMemory(t *testing.T) {
	f := startHeapFixture(t)
	f.scrapeUntil(t, "")
	f.respond(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	for range scrapepage.MaxFailedScrapes - 1 {
		require.Error(t, f.scrape())
	}
	f.awaitHeap(t, cacheSize)
	require.Error(t, f.scrape())
	f.awaitHeap(t, 0)

	f.respond(writeSeries)
	f.scrapeUntil(t, "")
	f.awaitHeap(t, cacheSize)
}

//tier:long
func TestResponseWithoutSeriesReleasesTheCache(t *testing.T) {
	f := startHeapFixture(t)
	f.scrapeUntil(t, "")
	f.respond(writeNothing)
	for range scrapepage.MaxFailedScrapes - 1 {
		_ = f.scrape() // a timeout also counts
	}
	f.scrapeUntil(t, "")
	f.awaitHeap(t, 0)

	f.respond(writeMalformed)
	f.scrapeUntil(t, "malformed")
	f.awaitHeap(t, 0)
}

func TestFlappingTargetRecoversWhenMemoryIsFull(t *testing.T) {
	f := startHeapFixture(t)
	f.scrapeUntil(t, "")
	f.scraper.LimitTargetBytes(0)
	for _, flap := range []struct {
		handler http.HandlerFunc
		cause   string
	}{{writeNothing, ""}, {writeMalformed, "malformed"}} {
		f.respond(flap.handler)
		f.scrapeUntil(t, flap.cause)
		f.respond(writeSeries)
		f.scrapeUntil(t, "")
	}
	f.awaitHeap(t, cacheSize)
}

func TestSkippedTargetKeepsNoMemory(t *testing.T) {
	f := startHeapFixture(t)
	f.scraper.LimitTargetBytes(cacheSize / 4 * 3)
	f.scrapeUntil(t, "scrape memory limit exceeded")
	f.awaitHeap(t, 0)

	f.scraper.LimitTargetBytes(0)
	var writes int64
	eventually(t, func(c *assert.CollectT) { // A scrape that times out on a loaded machine does report the target as down.
		writes = f.writes.Load()
		require.ErrorContains(c, f.scrape(), "scrape memory limit exceeded")
	})
	require.Equal(t, writes, f.writes.Load(), "the target is not reported as down")
}

func TestLargeScrapesCountAsWrites(t *testing.T) {
	s := New(Options{MemoryBytes: 50 << 20})
	weight := s.memory.startWrite(8 << 20)
	require.EqualValues(t, 16<<20, s.WriteBytes())
	s.memory.endWrite(weight)
	require.Zero(t, s.WriteBytes())
}
