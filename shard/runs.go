package shard

import "slices"

// A blockRun is the result of one flush or compaction in one window: a block, or its parts (see width.go). The
// planner counts a run as one block. Otherwise, it would merge the parts again and again.
type blockRun []BlockRef

// runsOf divides blocks, which must be in log order, into runs.
func runsOf(blocks []BlockRef) (runs []blockRun) {
	for _, b := range blocks {
		if n := len(runs); n > 0 && runs[n-1].accepts(&b) {
			runs[n-1] = append(runs[n-1], b)
		} else {
			runs = append(runs, blockRun{b})
		}
	}
	return runs
}

// accepts reports whether b is another part of the run. A duplicate that a repair has added is not.
func (r blockRun) accepts(b *BlockRef) bool {
	overlaps := func(part BlockRef) bool { return part.MinT <= b.MaxT && b.MinT <= part.MaxT }
	return b.Tier == r[0].Tier && b.ToIndex == r[0].ToIndex && !slices.ContainsFunc(r, overlaps)
}

func totalBytes(blocks []BlockRef) (n int64) {
	for i := range blocks {
		n += blocks[i].Bytes
	}
	return n
}

func totalSamples(blocks []BlockRef) (n int64) {
	for i := range blocks {
		n += blocks[i].Samples
	}
	return n
}
