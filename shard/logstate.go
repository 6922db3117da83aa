package shard

import "slices"

// logState holds the cutoffs, deletes, deduplications and seals that are in effect at one log index. Its
// slices and pointers are replaced, never modified, so a copy is an immutable snapshot.
type logState struct {
	applied   uint64 // index of the last applied entry
	cut       int64  // retention cutoff for all series
	retention *Retention
	keeps     keeps
	deletes   deletes
	purge     uint64  // index of the last purge request
	dedups    []Dedup // in log order; includes downsamplings
	seals     seals
}

// state returns a snapshot. It waits for an entry that is being applied and for a switch of the view, so
// it never shows part of either, and is at least as new as any effect of theirs that the caller has seen.
//
// Code that also needs the series or the view of the same instant must use querier.hold.
func (h *head) state() logState {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.logState
}

// state returns the state at m.Applied.
func (m *Manifest) state() logState {
	return logState{applied: m.Applied, cut: m.Cut, retention: m.Retention, keeps: m.Keeps, deletes: m.Deletes,
		purge: m.Purge, dedups: slices.Clip(m.Dedups), seals: m.Seals}
}

// rebase replaces the entries up to m.Applied with those of a new manifest. The manifest omits entries
// that all blocks reflect, and includes those that the blocks of a repair require.
func (st *logState) rebase(m *Manifest) {
	st.keeps = m.Keeps.join(st.keeps.after(m.Applied))
	st.deletes = m.Deletes.join(st.deletes.after(m.Applied))
	st.dedups = joinDedups(m.Dedups, st.dedups[stage(st.dedups, 0, m.Applied):])
	st.retention = st.retention.rebased(m)
}

// switchView makes next, the view of manifest m, current, and returns the previous view. Readers see the
// view, the state and the changes of under, which may be nil, change atomically.
func (h *head) switchView(live *views, next *view, m *Manifest, under func()) *view {
	h.mu.Lock()
	defer h.mu.Unlock()
	if under != nil {
		under()
	}
	h.mu.rebase(m)
	return live.swap(next)
}

// replace is switchView for a manifest and a series table that replace the whole head. It also returns
// the sinks to wake.
func (h *head) replace(live *views, next *view, m *Manifest, series *table) (*view, []Sink) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wake := h.replaceLocked(m, series)
	return live.swap(next), wake
}
