package shard

import (
	"cmp"
	"slices"
)

// BlocksWithoutDuplicates is BlocksOnDisk without the blocks that a repair has duplicated and that a compaction will
// remove. It includes a duplicate while that compaction is postponed, lacks disk space or exceeds the limits of the format.
func (s *Shard) BlocksWithoutDuplicates() []BlockRef {
	blocks := s.BlocksOnDisk()
	duplicates := duplicatesOf(blocks)
	if len(duplicates) == 0 {
		return blocks
	}
	p := &compactionPlanner{opts: s.opts, manifest: &Manifest{Blocks: slices.Clone(blocks)}}
	tooLarge := s.tooLargeBlocks()
	return slices.DeleteFunc(blocks, func(b BlockRef) bool {
		return duplicates[b.Name] && s.canCompact(p.dedupOf(&b), tooLarge)
	})
}

// canCompact reports whether a compaction is possible once pending repairs and seals have finished.
func (s *Shard) canCompact(job compaction, tooLarge map[string]bool) bool {
	if s.opts.isPostponed(s.blocks.durable.Load().rewriteKind(job.blocks)) {
		return false
	}
	need := s.opts.Reserve
	for _, b := range job.blocks {
		if tooLarge[b.Name] {
			return false
		}
		need += b.rewriteBytes()
	}
	return CheckSpace(s.opts.FS, s.opts.tierDir(job.into), need) == nil
}

// tooLargeBlocks returns the names of the blocks for which liveBlock.tooLarge is set.
func (s *Shard) tooLargeBlocks() map[string]bool {
	names := map[string]bool{}
	for _, b := range s.blocks.live.current().blocks {
		names[b.ref.Name] = b.tooLarge.Load()
	}
	return names
}

// duplicatesOf returns the names of the blocks of one shard that may hold the same samples from the same log entries as a
// larger block. They result from a repair, and remain until the next compaction of their window.
func duplicatesOf(blocks []BlockRef) map[string]bool {
	sorted := slices.SortedFunc(slices.Values(blocks), func(a, b BlockRef) int { return cmp.Compare(a.MinT, b.MinT) })
	duplicates := map[string]bool{}
	for i := range sorted {
		a := &sorted[i]
		for k := i + 1; k < len(sorted) && sorted[k].MinT <= a.MaxT; k++ {
			b := &sorted[k]
			switch {
			case a.FromIndex > b.ToIndex || b.FromIndex > a.ToIndex || a.Object != nil || b.Object != nil:
			case a.Bytes < b.Bytes:
				duplicates[a.Name] = true
			default:
				duplicates[b.Name] = true
			}
		}
	}
	return duplicates
}
