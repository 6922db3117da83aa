package shard

import (
	"context"
	"fmt"
	"math"
)

// Wipe makes the shard empty, as it was when it was made, and deletes its files. What
// reads from them goes on until it is done. The caller resets the log. Idempotent.
func (s *Shard) Wipe(ctx context.Context) error {
	if err := s.blocks.lock(ctx); err != nil {
		return err
	}
	defer s.blocks.maintain.give()
	if s.blocks.failed != nil {
		return s.blocks.failed
	}
	s.blocks.cancelCompactor(errPreempted)
	next := Manifest{Shard: s.opts.ID, Term: 1, Cut: math.MinInt64, NextNo: 1}
	removed := map[string]bool{}
	for _, b := range s.blocks.manifest.Blocks {
		removed[b.Name] = true
	}
	if err := s.blocks.commit(&next, nil, removed, func() { s.head.setLocked(&next, func(func(uint32, []byte)) {}) }); err != nil {
		s.blocks.failed = fmt.Errorf("shard %d: failed to delete the shard's data: %w", s.opts.ID, err)
		return s.blocks.failed
	}
	return s.blocks.dropFetched() // by an install that broke off
}
