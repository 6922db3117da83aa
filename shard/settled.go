package shard

import (
	"cmp"
	"slices"
	"time"
)

// SettledBlocks returns the names of the current blocks, except for new ones that Maintain will merge into a larger block
// and has had no opportunity to merge yet. Each of those has its own index, so together they can be much larger than
// what they add to the result.
//
// The largest input of a merge is always settled. Otherwise, a continuous backfill would never have settled blocks.
func (s *Shard) SettledBlocks(now time.Time) map[string]bool {
	examined := s.compactor.examined.Load() // before the manifest, which must not be older
	p := &compactionPlanner{opts: s.opts, manifest: s.blocks.durable.Load()}
	settled := map[string]bool{}
	for _, b := range p.manifest.Blocks {
		settled[b.Name] = true
	}
	for _, into := range [...]Tier{Cold, Warm, Hot} {
		for job := range p.compactions(into, now) {
			for _, b := range job.withoutLargestInput() {
				if b.FromIndex > examined {
					delete(settled, b.Name)
				}
			}
		}
	}
	return settled
}

// withoutLargestInput returns the blocks of a compaction, except for its largest input. A run in the target tier is one
// input, because the result has such parts too. The blocks of a lower tier are separate inputs, because their indexes are merged.
func (job compaction) withoutLargestInput() []BlockRef {
	var inputs []blockRun
	for _, run := range runsOf(job.blocks) {
		if run[0].Tier == job.into {
			inputs = append(inputs, run)
		} else {
			inputs = slices.AppendSeq(inputs, slices.Chunk(run, 1))
		}
	}
	slices.SortStableFunc(inputs, func(a, b blockRun) int { return cmp.Compare(totalBytes(b), totalBytes(a)) })
	return slices.Concat(inputs[1:]...)
}
