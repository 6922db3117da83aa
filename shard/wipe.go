package shard

import (
	"context"
	"fmt"
	"math"
)

// Wipe empties the shard, resets its applied index and deletes its files. Reads in progress can finish. The caller
// must reset the Raft log. It is idempotent.
func (s *Shard) Wipe(ctx context.Context) error {
	if err := s.blocks.lock(ctx); err != nil {
		return err
	}
	defer s.blocks.maintain.give()
	if s.blocks.failed != nil {
		return s.blocks.failed
	}
	s.blocks.preemptLocked()
	next := Manifest{Shard: s.opts.ID, Term: 1, Cut: math.MinInt64, NextNo: 1}
	removed := map[string]bool{}
	for _, b := range s.blocks.manifest.Blocks {
		removed[b.Name] = true
	}
	emptyHead := func() {
		s.head.setLocked(&next, 0, func(func(uint32, []byte)) {})
		s.head.shown.Store(0)
	}
	if err := s.blocks.commit(&next, nil, removed, emptyHead); err != nil {
		s.blocks.failed = fmt.Errorf("shard %d: failed to delete the shard's data: %w", s.opts.ID, err)
		return s.blocks.failed
	}
	return s.blocks.dropFetched()
}
