package shard

import (
	"slices"
	"sort"
)

// A flush changes all series of a shard, and a snapshot that has not searched the index yet may need any of them.
// Saving each series for each such snapshot would cost a query for a single series as much memory as the flush itself.
// These snapshots share one list of the removed generations instead, and save only their matches after the search.

// flushedGeneration is a generation that a flush has removed from the head. Its samples no longer change.
type flushedGeneration struct {
	no uint32 // of its series
	*generation
}

// flushedGenerations are those of one flush, by series number and then oldest first.
type flushedGenerations []flushedGeneration

// of returns the generations of a series.
func (f flushedGenerations) of(no uint32) flushedGenerations {
	from := sort.Search(len(f), func(i int) bool { return f[i].no >= no })
	to := from
	for to < len(f) && f[to].no == no {
		to++
	}
	return f[from:to]
}

// saveFlushedLocked must be called before the generations of c are removed from the head.
func (h *head) saveFlushedLocked(c *FrozenHead) {
	if len(h.snapshots.all) == 0 {
		return
	}
	flushed := make(flushedGenerations, 0, len(c.series))
	for s := range h.mu.byNo.allSeen {
		for g := s.older(); g != nil && g.to <= c.applied; g = g.next {
			flushed = append(flushed, flushedGeneration{s.no, g})
		}
	}
	for _, l := range h.snapshots.all {
		needed := func(g flushedGeneration) bool { return l.unchanged(g.no) }
		switch {
		case l.postings == nil:
			l.saveWantedLocked(flushed)
		case slices.ContainsFunc(flushed, needed): // An old snapshot must not retain every later flush.
			l.flushed = append(l.flushed, flushed)
		}
	}
}

// saveWantedLocked saves the wanted series that a flush affects.
func (l *headSnapshot) saveWantedLocked(flushed flushedGenerations) {
	for _, no := range l.wanted {
		if len(flushed.of(no)) > 0 {
			l.saveLocked(no)
		}
	}
}
