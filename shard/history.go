package shard

import "math"

// HistoryLimit is the series limit of a write operation whose new series are historical. No shard reaches it, so
// every version applies the operation in the same way.
//
// Historical series are omitted from the counts that series limits use, and their leader evicts them early. The
// result of Apply never depends on which series are historical, because older versions do not track that.
const HistoryLimit = math.MaxInt32 - 2

// historicalSeriesBytes is a high estimate of the memory of a series with a few unique labels, without their text.
const historicalSeriesBytes = 384

// HistoryUsage describes the historical series in a head.
type HistoryUsage struct {
	Series int   // that log entries can refer to
	Ended  int   // evicted, but in memory until the next flush
	Bytes  int64 // a high estimate for both kinds, without their samples
	// InUse reports that a write other than an import has used a historical series since the last eviction of one.
	InUse bool
}

// NumberRange is a range of series numbers that includes both ends.
type NumberRange struct {
	First uint32 `json:"first"`
	Last  uint32 `json:"last"`
}

// History returns the usage of the historical series. It does not wait for Apply.
func (s *Shard) History() HistoryUsage {
	if u := s.head.publishedHistory.Load(); u != nil {
		return *u
	}
	return HistoryUsage{}
}

// HistoricalSeries returns the sorted numbers of the historical series that are not evicted yet.
func (s *Shard) HistoricalSeries() (numbers []uint32) {
	h := s.head
	h.mu.RLock()
	defer h.mu.RUnlock()
	for x := range h.mu.byNo.all {
		if x.historical {
			numbers = append(numbers, x.no)
		}
	}
	return numbers
}

// MaxSeriesOf returns the series limit of a write operation. ok is false for any other operation.
func MaxSeriesOf(op []byte) (limit uint64, ok bool) {
	r := newReader(op)
	kind := r.Byte()
	limit = r.Uvarint()
	return limit, kind == opWrite && !r.Bad
}

func (h *head) publishHistoryLocked() {
	if old := h.publishedHistory.Load(); old == nil || *old != h.mu.history {
		h.publishedHistory.Store(new(h.mu.history))
	}
}

// markHistoricalLocked makes an active series historical. It stays so until it is evicted, which current samples
// hasten (see HistoryUsage.InUse). The next write after that creates it again as an active series.
func (h *head) markHistoricalLocked(s *series, key []byte) {
	s.historical = true
	h.uncountLocked(s, key)
	h.mu.history.Series++
	h.mu.history.Bytes += historicalSeriesBytes + int64(len(key))
}

// unnumberHistorical makes the items of historical series new ones, to which the series limits apply.
func (h *head) unnumberHistorical(items []Item) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for i := range items {
		if s := h.mu.byNo.get(items[i].no); s != nil && s.historical {
			items[i].no = 0
		}
	}
}

// uncountLocked removes a series from the counts per label and per selector.
func (h *head) uncountLocked(s *series, key []byte) {
	h.mu.counted.add(key, -1)
	h.mu.keys.Deactivate(s.key)
}

// releaseHistoricalLocked accounts for an evicted historical series whose memory is about to be freed.
func (h *head) releaseHistoricalLocked(s *series) {
	var buf [1024]byte
	key := h.mu.keys.Append(buf[:0], s.key)
	h.mu.history.Ended--
	h.mu.history.Bytes -= historicalSeriesBytes + int64(len(key))
}

// historyRangesLocked returns sorted ranges that contain the numbers of all historical series and of no active one.
func (h *head) historyRangesLocked() (ranges []NumberRange) {
	if h.mu.history.Series == 0 {
		return nil
	}
	inRange := false
	for s := range h.mu.byNo.all {
		switch {
		case s.historical && inRange:
			ranges[len(ranges)-1].Last = s.no
		case s.historical:
			ranges = append(ranges, NumberRange{First: s.no, Last: s.no})
		}
		inRange = s.historical
	}
	return ranges
}

// restoreHistoryLocked is the inverse of historyRangesLocked, for a head that was just loaded from a series table.
func (h *head) restoreHistoryLocked(ranges []NumberRange) {
	var key []byte
	for s := range h.mu.byNo.all {
		for len(ranges) > 0 && ranges[0].Last < s.no {
			ranges = ranges[1:]
		}
		if len(ranges) == 0 {
			return
		}
		if ranges[0].First <= s.no {
			key = h.mu.keys.Append(key[:0], s.key)
			h.markHistoricalLocked(s, key)
		}
	}
}
