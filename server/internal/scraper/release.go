package scraper

import (
	"context"
	"maps"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// releaseInterval is how often the memory of removed targets is released.
const releaseInterval = 5 * time.Second

// watchMemory releases the memory of removed targets until ctx is canceled.
func (s *Scraper) watchMemory(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, releaseInterval) {
		s.releaseRemoved()
		s.skips.retain(s.loops.Active())
	}
}

// releaseRemoved releases the memory of the targets that were removed or have moved to another node, except for the
// series that their stale markers need.
func (s *Scraper) releaseRemoved() {
	t := s.term.Load()
	if t == nil {
		s.memory.retain(s.loops.Active(), 0)
		return
	}
	t.mu.Lock()
	removed := maps.Clone(t.mu.targets) // before the active targets are listed, so that a new one does not count as removed
	t.mu.Unlock()
	active := s.loops.Active()
	for _, targets := range active {
		for _, target := range targets {
			delete(removed, target)
		}
	}
	var bytes int64
	for _, state := range removed {
		t.mu.Lock()
		bytes += state.list.Bytes()
		t.mu.Unlock()
	}
	s.memory.retain(active, bytes)
}
