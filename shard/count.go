package shard

import (
	"strings"

	"github.com/strandline-db/strandline/shard/internal/index"
)

// counted says how many active series each of some selectors has. Apply keeps it and never looks at it.
type counted struct {
	selectors []Matchers
	series    []int
}

func (c *counted) add(key []byte, n int) {
	for i, ms := range c.selectors {
		if ms.Fit(key) {
			c.series[i] += n
		}
	}
}

// Active says how many series a table has of what may have a limit, so that it need not be read for that.
type Active struct {
	LargestMetric int            `json:"largestMetric"`
	Selectors     map[string]int `json:"selectors,omitempty"` // those of CountSelectors, by their String
}

func (h *head) activeLocked() *Active {
	a := &Active{Selectors: map[string]int{}}
	_ = h.mu.keys.ValueNames("__name__", func(metric string) { // an index in memory has no errors
		a.LargestMetric = max(a.LargestMetric, h.mu.keys.CountActive("__name__", metric))
	})
	for i, ms := range h.mu.counted.selectors {
		a.Selectors[ms.String()] = h.mu.counted.series[i]
	}
	return a
}

// String returns the matchers as PromQL has them.
func (ms Matchers) String() string {
	parts := make([]string, len(ms))
	for i, m := range ms {
		parts[i] = m.String()
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// CountSelectors has the shard count the active series of these selectors from now on, and of no others.
func (s *Shard) CountSelectors(selectors []Matchers) {
	h := s.head
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.counted = counted{selectors, make([]int, len(selectors))}
	for i, ms := range selectors {
		ids, _ := index.Select(h.mu.keys, ms) // an index in memory has no errors
		for _, id := range ids {
			if x := h.mu.byNo.get(id); x != nil && !x.historical {
				h.mu.counted.series[i]++
			}
		}
	}
}

// SeriesOfSelector returns how many active series the selector has that was the i-th of CountSelectors.
func (s *Shard) SeriesOfSelector(i int) int {
	s.head.mu.RLock()
	defer s.head.mu.RUnlock()
	return s.head.mu.counted.series[i]
}

// SeriesWith returns how many active series have a label.
func (s *Shard) SeriesWith(name, value string) int {
	s.head.mu.RLock()
	defer s.head.mu.RUnlock()
	return s.head.mu.keys.CountActive(name, value)
}

// AddSeriesByValue adds to counts the active series that have each value of a label.
func (s *Shard) AddSeriesByValue(counts map[string]int, name string) {
	h := s.head
	h.mu.RLock()
	defer h.mu.RUnlock()
	_ = h.mu.keys.ValueNames(name, func(value string) { // an index in memory has no errors
		if n := h.mu.keys.CountActive(name, value); n > 0 {
			counts[value] += n
		}
	})
}

// AddSeriesByLabel adds to counts the series in memory that have a label of each name.
func (s *Shard) AddSeriesByLabel(counts map[string]int) {
	s.head.mu.RLock()
	defer s.head.mu.RUnlock()
	for name, n := range s.head.mu.keys.SeriesByName {
		counts[name] += n
	}
}

// Memory is about how many bytes the parts of a head take, without Options.Symbols.
type Memory struct {
	Series, Labels, Index, Samples int64
}

// Total adds the parts up.
func (m Memory) Total() int64 { return m.Series + m.Labels + m.Index + m.Samples }

func (h *head) memoryLocked() Memory {
	return Memory{
		Series:  h.mu.byNo.bytes + h.mu.byKey.Bytes(),
		Labels:  h.mu.keys.Bytes(),
		Index:   h.mu.keys.IndexBytes() + h.mu.withExemplars.bytes(),
		Samples: h.mem.bytes + h.mem.tails,
	}
}

// SeriesUsage returns the number of active series and the approximate memory of all series in the
// head, without their samples and without Options.Symbols. It does not wait for Apply.
func (s *Shard) SeriesUsage() (series, bytes int64) {
	return s.head.usage.series.Load(), s.head.usage.bytes.Load()
}

// SampleBytes returns the memory of the samples in the head that no flush has begun to write. It does not
// wait for Apply.
func (s *Shard) SampleBytes() int64 { return s.head.usage.samples.Load() }

func (h *head) publishUsageLocked() {
	m := h.memoryLocked()
	h.publishHistoryLocked()
	h.usage.series.Store(int64(h.mu.byNo.live - h.mu.history.Series))
	h.usage.bytes.Store(m.Total() - m.Samples)
	h.usage.samples.Store(m.Samples)
}

// FlushBytes estimates the disk space that a flush would use now.
func (s *Shard) FlushBytes() int64 {
	h := s.head
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mem.bytes + h.mem.tails + indexBytesPerSeries*min(int64(h.mu.byNo.held), h.mu.samples)
}

// stats returns the part of Stats that describes the head.
func (h *head) stats() Stats {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return Stats{Counts: h.mu.counts, Series: h.mu.byNo.live - h.mu.history.Series, HeadSamples: h.mu.samples, HeadMinT: h.mu.minT, Cut: h.mu.cut, Deletes: len(h.mu.deletes),
		HeadBytes: h.mem.bytes, Applied: h.mu.applied, Ended: max(0, h.mu.byNo.held-h.mu.byNo.live-len(h.mu.gone)), Memory: h.memoryLocked()}
}
