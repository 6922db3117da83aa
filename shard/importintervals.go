package shard

import (
	"fmt"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

// A write operation carries a model.Summary as an exemplar whose start time is Summary.Before plus one,
// which is never 0. Its data is a chunk with one interval.

// summaryEncoder converts the summaries of one series at a time, and reuses its memory.
type summaryEncoder struct {
	codec   *rollup.Codec // nil until the first summary, because it is large
	data    []byte
	encoded []encodedSummary // the summaries within the limits, in order
}

// encodedSummary is a summary in the form in which a write operation carries it.
type encodedSummary struct {
	chunk   []byte
	before  int64
	samples int
}

// encode replaces c.encoded, and returns an error if a summary is invalid. It also returns the reason if one
// is outside the limits, because unlike an exemplar, it must not be dropped silently.
func (c *summaryEncoder) encode(es []model.Exemplar, l *Limits) (outside, err error) {
	c.data = c.data[:0]
	c.encoded = c.encoded[:0]
	for _, e := range es {
		if !e.IsSummary() {
			continue
		}
		if c.codec == nil {
			c.codec = new(rollup.Codec)
		}
		s := e.Summary()
		_, data, ok := c.codec.EncodeSummary(c.data, &s)
		if !ok || s.Before > l.MaxT && e.T <= l.MaxT {
			return nil, fmt.Errorf("%w: the downsampled data at %s is invalid; export it again", model.ErrBadSample, model.Moment(e.T))
		}
		if e.T < l.MinT || e.T > l.MaxT {
			outside = l.reason(e.T)
			continue
		}
		c.encoded = append(c.encoded, encodedSummary{chunk: data[len(c.data):], before: s.Before, samples: len(s.T)})
		c.data = data
	}
	return outside, nil
}

// addIntervalLocked stores the interval of a write operation. It returns the number of samples that
// were too old.
func (h *head) addIntervalLocked(r *reader, s *series, b blob, tooOld bool) int {
	if h.mu.codec == nil {
		h.mu.codec = new(rollup.Codec)
	}
	ivs, err := h.mu.codec.DecodeIntervals(make([]rollup.Interval, 0, 1), b.data)
	if err != nil || len(ivs) != 1 {
		r.Fail()
		return 0
	}
	iv := ivs[0]
	if tooOld {
		return len(iv.T)
	}
	h.saveLocked(s)
	active := s.expand(&h.mem)
	active.addInterval(&h.mem, iv)
	s.idle = idleness{}
	h.mu.samples += int64(len(iv.T))
	h.mu.counts.Samples += int64(len(iv.T))
	h.mu.minT = min(h.mu.minT, active.minT)
	h.mu.maxT = max(h.mu.maxT, active.maxT)
	h.mu.written.times.mark(b.t)
	h.mu.changes.mark(b.t)
	for _, t := range h.mu.tails {
		if t.summaries {
			t.overflowed = true
		} else {
			t.downsampled.Add(int64(len(iv.T)))
		}
	}
	if s.watched != unwatched {
		h.resetWatchesLocked()
	}
	if before, cs := b.st-1, h.mu.dedups; before > downsampledTo(cs) { // an entry without rules, which only sets Latest
		c := Dedup{Index: h.mem.entry, T: math.MinInt64, Label: latestOf(cs).Label, Downsample: &Downsampling{Latest: before}}
		if latestOf(cs).Index == c.Index { // also such an entry, because the others are applied last
			cs = cs[:len(cs)-1]
		}
		h.mu.dedups = append(slices.Clip(cs), c)
		h.mu.changes.set(model.TimeRange{MinT: math.MinInt64, MaxT: before - 1})
	}
	return 0
}

func (a *store) addInterval(h *headMem, iv rollup.Interval) {
	const overhead, perSample = 160, 20
	m := a.blobsAt(iv.T[0])
	a.widen(iv.T[len(iv.T)-1])
	m.intervals, h.bytes = append(m.intervals, iv), h.bytes+overhead+perSample*int64(len(iv.T))
}

// hasIntervals reports whether a generation has imported downsampled data.
func (p headPart) hasIntervals() bool { return p.more != nil && len(p.more.intervals) > 0 }
