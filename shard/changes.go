package shard

import (
	"math"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// changes tell of every time when something there has changed last, so that whoever keeps what was
// computed from samples knows whether it still holds. They are counted by revisions, which are of
// this process alone: those of the log would not do, since damage that is found is no entry.
//
// An entry mostly brings samples of the last seconds, and makes one span. Where there come to be
// many spans, neighbours are joined: then more seems to have changed than has, and never less.
type changes struct {
	revision uint64          // of the newest change; 0: there was none
	spans    []changed       // of all time, in order
	marked   model.TimeRange // what the change under way touches and is not among the spans
	apart    int             // how many spans it has
}

// changed is a span of time, in milliseconds, which ends where the next begins.
type changed struct {
	from     int64
	revision uint64
}

const (
	// maxChanged is the most spans: of seconds they reach an hour back.
	maxChanged = 4096
	// joinedChanged is how many neighbours become one when there are more.
	joinedChanged = 16
	// nearChange is how near to each other the samples of one span are. Most of what looks at one
	// of them looks at the time between them, too.
	nearChange = pair.Bucket
	// maxApart bounds the spans of one change, since a backfill may bring samples of any time.
	maxApart = 64
)

var (
	noTime  = model.TimeRange{MinT: math.MaxInt64, MaxT: math.MinInt64}
	allTime = model.TimeRange{MinT: math.MinInt64, MaxT: math.MaxInt64}
)

func newChanges() changes { return changes{spans: []changed{{from: math.MinInt64}}, marked: noTime} }

// begin begins a change.
func (c *changes) begin() {
	c.revision++
	c.marked, c.apart = noTime, 0
}

// mark notes that there is a sample at t, or another one than before.
func (c *changes) mark(t int64) {
	if t < c.marked.MinT || t > c.marked.MaxT {
		c.widen(t)
	}
}

func (c *changes) widen(t int64) {
	m, gap := &c.marked, uint64(0) // unsigned, since the difference may be too large
	switch {
	case *m == noTime:
		*m = model.TimeRange{MinT: t, MaxT: t}
		return
	case t > m.MaxT:
		gap = uint64(t) - uint64(m.MaxT)
	default:
		gap = uint64(m.MinT) - uint64(t)
	}
	if gap > nearChange && c.apart < maxApart {
		c.end()
		*m = model.TimeRange{MinT: t, MaxT: t}
		return
	}
	m.MinT, m.MaxT = min(m.MinT, t), max(m.MaxT, t)
}

// end puts what is marked among the spans.
func (c *changes) end() {
	if c.marked == noTime {
		return
	}
	c.apart++
	c.set(wholeSeconds(c.marked))
	c.marked = noTime
}

// wholeSeconds widens a range to whole seconds. Each ends with a sample that is stamped with a
// whole one, as the windows of most queries do: samples behind such a window don't touch it.
func wholeSeconds(r model.TimeRange) model.TimeRange {
	const second, far = 1000, math.MaxInt64 - 2000
	if r.MinT > -far {
		r.MinT = floorTo(r.MinT-1, second) + 1
	}
	if r.MaxT < far {
		r.MaxT = floorTo(r.MaxT-1, second) + second
	}
	return r
}

// set records that all of a range has changed. An empty range changes nothing.
func (c *changes) set(r model.TimeRange) {
	if r.MinT > r.MaxT {
		return
	}
	from := sort.Search(len(c.spans), func(i int) bool { return c.spans[i].from >= r.MinT })
	to := sort.Search(len(c.spans), func(i int) bool { return c.spans[i].from > r.MaxT })
	put := append(make([]changed, 0, 2), changed{r.MinT, c.revision})
	if r.MaxT < math.MaxInt64 && (to == len(c.spans) || c.spans[to].from > r.MaxT+1) {
		put = append(put, changed{r.MaxT + 1, c.spans[to-1].revision}) // the rest of a span
	}
	if c.spans = slices.Replace(c.spans, from, to, put...); len(c.spans) > maxChanged {
		c.join()
	}
}

// join makes the older half of the spans fewer.
func (c *changes) join() {
	half := len(c.spans) / 2
	out := c.spans[:0]
	for some := range slices.Chunk(c.spans[:half], joinedChanged) {
		all := some[0]
		for _, s := range some {
			all.revision = max(all.revision, s.revision)
		}
		out = append(out, all)
	}
	c.spans = append(out, c.spans[half:]...)
}

// since appends what has changed after a revision of the time within, in order.
func (c *changes) since(revision uint64, within model.TimeRange, dst []model.TimeRange) []model.TimeRange {
	first := sort.Search(len(c.spans), func(i int) bool { return c.spans[i].from > within.MinT }) - 1
	joins := false
	for i := first; i < len(c.spans) && c.spans[i].from <= within.MaxT; i++ {
		if c.spans[i].revision <= revision {
			joins = false
			continue
		}
		end := int64(math.MaxInt64)
		if i+1 < len(c.spans) {
			end = c.spans[i+1].from - 1
		}
		if joins {
			dst[len(dst)-1].MaxT = end
		} else {
			dst = append(dst, model.TimeRange{MinT: c.spans[i].from, MaxT: end})
		}
		joins = true
	}
	return dst
}

// changeAllLocked notes that anything may be different now.
func (h *head) changeAllLocked() {
	h.mu.changes.begin()
	h.mu.changes.set(allTime)
}

// Changes adds to c what reads of the shard may show otherwise than after an earlier revision, and
// returns that of now.
func (s *Shard) Changes(since uint64, req *model.ChangesRequest, c *model.Changes) uint64 {
	h := s.head
	h.mu.RLock()
	defer h.mu.RUnlock()
	// A change of downsampled data affects the estimates of its whole interval.
	downsampled := downsampledTo(h.mu.dedups)
	widen := func(r model.TimeRange) model.TimeRange {
		if r.MinT >= downsampled {
			return r
		}
		whole := wholeIntervals(r.MinT, r.MaxT)
		return model.TimeRange{MinT: whole.MinT, MaxT: max(r.MaxT, min(whole.MaxT, downsampled-1))}
	}
	had := len(c.Times)
	c.Times = h.mu.changes.since(since, widen(req.Within), c.Times)
	for i := had; i < len(c.Times); i++ {
		c.Times[i] = widen(c.Times[i])
	}
	c.Labelled = c.Labelled || req.Label != "" && s.querier.hasLabelLocked(req.Label, req.Within)
	return h.mu.changes.revision
}

// hasLabelLocked tells whether a series with samples within a time may have the label.
func (q *querier) hasLabelLocked(name string, within model.TimeRange) bool {
	if q.head.mu.keys.HasName(name) {
		return true
	}
	q.blocks.live.mu.Lock()
	defer q.blocks.live.mu.Unlock()
	return slices.ContainsFunc(q.blocks.live.mu.current.blocks, func(b *liveBlock) bool {
		return b.ref.MaxT >= within.MinT && b.ref.MinT <= within.MaxT && b.mayHaveLabel(name)
	})
}

// changeAll is changeAllLocked for callers that do not hold the lock.
func (h *head) changeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.changeAllLocked()
}
