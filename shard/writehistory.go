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

	inResults bool   // all series of the current write have been rule results so far
	key       []byte // scratch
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
}

// selectHistoryLocked must precede the samples of each series of a write while inResults is set. Rules write their
// results separately, so other writes require only the lookup of their first series.
func (h *head) selectHistoryLocked(s *series) {
	w := &h.mu.written
	w.key = h.mu.keys.Append(w.key[:0], s.key)
	name := model.KeyValue(w.key, "__name__")
	w.inResults = (*h.recorded.Load())[string(name)]
	if w.inResults && !w.resultNames[string(name)] {
		w.resultNames[string(name)] = true
	}
}

// mark records a sample of the current series.
func (w *writeHistory) mark(t int64) {
	if w.inResults {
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
