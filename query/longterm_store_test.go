package query_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/wal/vfs"
)

// timerlessClock never fires a timer, so the engine flushes and compacts only when a test tells it to.
type timerlessClock struct{ ms atomic.Int64 }

func (c *timerlessClock) Now() time.Time                               { return time.UnixMilli(c.ms.Load()) }
func (*timerlessClock) After(time.Duration) (<-chan time.Time, func()) { return nil, func() {} }

const historyDays = 70

// history applies the same writes and deletes to a model and to some databases.
type history struct {
	t          *testing.T
	r          *rand.Rand
	start, end int64
	clock      timerlessClock
	series     []*rawSeries
	dbs        []*engine.DB
	delayed    []func() // writes of late samples
	dedupedTo  int64    // the time before which the first database has deduplicated HA pairs on disk
}

// newHistory writes more than two months of samples in several rounds, so that blocks move through
// all tiers. The last hours stay in the head.
func newHistory(t *testing.T, r *rand.Rand, options ...engine.Options) *history {
	h := &history{t: t, r: r, end: 1_750_000_000_000 + r.Int64N(28*dayMs)}
	h.start = pair.Floor(h.end - historyDays*dayMs)
	h.series = scrapeAll(r, h.start, h.end)
	h.clock.ms.Store(h.start)
	for _, o := range options {
		o.FS, o.Clock, o.Shards, o.Retention, o.MinFreeBytes = vfs.NewMem(), &h.clock, 2, -1, -1
		db, err := engine.Open("data", &o)
		h.must(err)
		t.Cleanup(func() { h.must(db.Close()) })
		h.dbs = append(h.dbs, db)
	}
	for _, age := range []int64{45 * dayMs, 20 * dayMs, 3 * dayMs, 3 * hourMs} {
		h.advance(pair.Floor(h.end - age))
		h.disturb()
		h.flush()
		h.maintain()
	}
	h.flush() // records the last deduplication in the manifests
	h.maintain()
	h.advance(h.end)
	return h
}

func (h *history) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *history) flush() {
	for _, db := range h.dbs {
		h.must(db.Flush(h.t.Context()))
	}
}

func (h *history) maintain() {
	for _, db := range h.dbs {
		h.must(db.Maintain(h.t.Context()))
	}

	if h.dbs[0].Placement().PairLabel != "" {
		const week = 7 * dayMs // the default age and window of warm blocks
		now := h.clock.ms.Load()
		h.dedupedTo = now - now%week - week
	}
}

// target returns the series of a random target that has faults: one, or both of an HA pair.
func (h *history) target() []*rawSeries {
	for {
		if s := pick(h.r, h.series...); !strings.Contains(s.labels.Get("__name__"), "steady") {
			return slices.DeleteFunc(slices.Clone(h.series), func(x *rawSeries) bool { return x.labels.Get("id") != s.labels.Get("id") })
		}
	}
}

// someRange returns a range within [from, to) for a change of the target. For an HA pair it consists
// of whole buckets, because the result would otherwise depend on the time of deduplication.
func (h *history) someRange(target []*rawSeries, from, to int64) (minT, maxT int64) {
	minT = from + h.r.Int64N(to-from)
	end := min(to, minT+1+h.r.Int64N(pick(h.r, 2*minuteMs, hourMs, dayMs)))
	if len(target) > 1 {
		minT, end = pair.Floor(minT), pair.Floor(end)
	}
	return minT, end - 1
}

// advance moves the clock and writes the samples up to that time, except for some that will be late.
func (h *history) advance(to int64) {
	from := h.clock.ms.Swap(to)
	gaps := map[*rawSeries][2]int64{}
	for range 8 {
		target := h.target()
		minT, maxT := h.someRange(target, from, to)
		if _, taken := gaps[target[0]]; taken {
			continue
		}
		for _, s := range target {
			gaps[s] = [2]int64{minT, maxT}
		}
		h.delayed = append(h.delayed, func() {
			for _, s := range target {
				h.writeScraped(s, minT, maxT)
			}
		})
	}
	for _, s := range h.series {
		gap, ok := gaps[s]
		if !ok {
			gap = [2]int64{to, to - 1}
		}
		h.writeScraped(s, from, gap[0]-1)
		h.writeScraped(s, gap[1]+1, to-1)
	}
}

// disturb writes some late samples, overwrites and inserts others, and deletes some ranges.
func (h *history) disturb() {
	r, now := h.r, h.clock.ms.Load()
	h.delayed = slices.DeleteFunc(h.delayed, func(write func()) bool {
		if r.IntN(3) > 0 {
			return false
		}
		write()
		return true
	})
	for range 8 {
		target := h.target()
		minT, maxT := h.someRange(target, h.start, now)
		if s := target[0]; len(target) == 1 && r.IntN(3) > 0 {
			from, to := between(s.scraped, minT, maxT)
			samples, shift := slices.Clone(s.scraped[from:to]), r.Int64N(2)*500
			for i := range samples {
				samples[i].t += shift
				samples[i].v = float64(r.IntN(1000))
			}
			h.write(s, samples)
		} else {
			h.delete(target, minT, maxT)
		}
	}
}

func (h *history) writeScraped(s *rawSeries, minT, maxT int64) {
	from, to := between(s.scraped, minT, maxT)
	h.write(s, s.scraped[from:to])
}

func (h *history) write(s *rawSeries, samples []rawSample) {
	if len(samples) == 0 {
		return
	}
	s.upsert(samples)
	for _, db := range h.dbs {
		var b model.Batch
		for _, x := range samples {
			if x.histogram {
				b.Hist = append(b.Hist, model.HistogramSample{T: x.t, H: x.toHistogram()})
			} else {
				b.T, b.V = append(b.T, x.t), append(b.V, x.v)
			}
		}
		b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, s.labels), To: len(b.T), HTo: len(b.Hist)}}
		res, err := db.Append(h.t.Context(), &b)
		h.must(err)
		h.must(res.Err())
	}
}

func (h *history) delete(target []*rawSeries, minT, maxT int64) {
	for _, s := range target {
		from, to := between(s.stored, minT, maxT)
		s.stored = slices.Delete(s.stored, from, to)
	}
	selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "id", target[0].labels.Get("id"))}
	for _, db := range h.dbs {
		h.must(db.Delete(h.t.Context(), [][]*labels.Matcher{selector}, minT, maxT))
	}
}
