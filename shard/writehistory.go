package shard

import (
	"maps"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// writeHistory records the timestamps that log entries have written. Unlike head.mu.changes, it omits deletions, and
// its revisions are log indexes, which have the same meaning on every replica.
//
// The repair of a rule writes a few series for hours of the past. Rule results therefore have their own history, so
// that Tail.Read does not repeat all other series for those hours.
type writeHistory struct {
	after uint64 // the history covers the entries above this index

	// Each written sample is covered by times or, if its metric is in resultNames, by either history.
	times, results changes
	resultNames    map[string]bool

	classified *series // the last series of the current entry whose name was looked up, or nil
	isResult   bool    // of that series
	lastT      int64   // of that series
	key        []byte  // scratch
}

func newWriteHistory() writeHistory {
	return writeHistory{times: newChanges(), results: newChanges(), resultNames: map[string]bool{}}
}

// SetRecorded specifies the metric names that rules record, which makes Tail.Read more precise for later writes. The
// caller must not modify names afterwards.
//
// Server only.
func (s *Shard) SetRecorded(names map[string]bool) { s.head.recorded.Store(&names) }

// beginEntry must precede the samples of a log entry, and endEntry must follow them.
func (w *writeHistory) beginEntry(index uint64) {
	w.times.begin()
	w.times.revision = index
	w.results.begin()
	w.results.revision = index
}

func (w *writeHistory) endEntry() {
	w.times.end()
	w.results.end()
	w.classified = nil
}

// similarTime is the distance from a sample in writeHistory.times within which others are added to it without a lookup
// of their names, in milliseconds.
const similarTime = 1000

// markWrittenLocked records a sample. One operation can merge the writes of senders and of rules.
func (h *head) markWrittenLocked(s *series, t int64) {
	w := &h.mu.written
	recorded := h.recorded.Load()
	if recorded == nil || w.classified != nil && !w.isResult && max(t-w.lastT, w.lastT-t) < similarTime {
		w.times.mark(t)
		return
	}
	if s != w.classified {
		w.key = h.mu.keys.Append(w.key[:0], s.key)
		name := model.KeyValue(w.key, "__name__")
		w.classified = s
		w.isResult = (*recorded)[string(name)]
		if w.isResult && !w.resultNames[string(name)] {
			w.resultNames[string(name)] = true
		}
	}
	w.lastT = t
	if w.isResult {
		w.results.mark(t)
	} else {
		w.times.mark(t)
	}
}

// timesBySeries returns a function that reports in which ranges the entries above after may have written a series. The
// ranges are sorted, and can extend beyond within. The function requires no lock.
func (w *writeHistory) timesBySeries(after uint64, within model.TimeRange) func(key []byte) []model.TimeRange {
	all := []model.TimeRange{allTime}
	if after == 0 || after < w.after || len(w.results.since(after, within, nil)) == 0 {
		return func([]byte) []model.TimeRange { return all }
	}
	times := w.times.since(after, within, nil)
	resultNames := maps.Clone(w.resultNames)
	return func(key []byte) []model.TimeRange {
		if resultNames[string(model.KeyValue(key, "__name__"))] {
			return all
		}
		return times
	}
}

// copyWriteHistory returns the history for one of the shards that result from a split.
func (h *head) copyWriteHistory() writeHistory {
	h.mu.RLock()
	defer h.mu.RUnlock()
	history := h.mu.written
	history.times.spans = slices.Clone(history.times.spans)
	history.results.spans = slices.Clone(history.results.spans)
	history.resultNames = maps.Clone(history.resultNames)
	history.key = nil
	return history
}

func (h *head) setWriteHistory(history writeHistory) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.written = history
}
