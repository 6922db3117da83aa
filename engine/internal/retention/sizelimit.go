package retention

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/pair"
)

const (
	// farFuture is the distance from the clock beyond which samples effectively never expire, such as
	// those with timestamps in microseconds.
	farFuture = 24 * time.Hour
	// Samples in the far future are deleted only if they use more than 1/futureShare of the size limit.
	futureShare = 100
	// The size limit deletes at most 1/toleranceShare of itself more than is necessary.
	toleranceShare = 16
	// maxImpliedRetention keeps the estimate for a nearly empty store from overflowing.
	maxImpliedRetention = 100 * 365 * 24 * time.Hour
)

// sizedBlock is a block whose Bytes are those that count against retention-bytes.
type sizedBlock struct {
	shard.BlockRef
	shard    int
	obstacle shard.HalvingObstacle
	unmerged bool // see shard.Shard.SettledBlocks
}

func totalBytes(blocks []sizedBlock) (n int64) {
	for i := range blocks {
		n += blocks[i].Bytes
	}
	return n
}

// sizePlan describes how a node applies retention-bytes.
type sizePlan struct {
	kept      span          // the time range to keep for now
	halve     []sizedBlock  // the blocks that must be halved before more is deleted
	merge     []sizedBlock  // the blocks that count only after they have been merged
	eventual  span          // an estimate of kept after all halvings
	retention time.Duration // see shard.SizeLimit
}

// planSize returns the plan that reduces blocks to limit bytes. It first drops samples in the far future, because they
// would never expire, and then the oldest blocks. It modifies blocks. A limit that is not positive keeps everything.
func planSize(blocks []sizedBlock, now, limit int64) sizePlan {
	if limit <= 0 {
		all := span{math.MinInt64, math.MaxInt64}
		return sizePlan{kept: all, eventual: all}
	}
	var plan sizePlan
	if totalBytes(blocks) > limit {
		for _, b := range blocks {
			if b.unmerged {
				plan.merge = append(plan.merge, b)
			}
		}
		blocks = slices.DeleteFunc(blocks, func(b sizedBlock) bool { return b.unmerged })
	}
	blocks, maxT := dropFarFuture(blocks, now, limit)
	plan.retention = impliedRetention(blocks, now, limit)
	excess := totalBytes(blocks) - limit
	tolerance := max(1, limit/toleranceShare)
	for {
		cutoff, obstacles := sizeCutoff(blocks, now, excess, tolerance)
		plan.eventual = span{cutoff, maxT}
		waiting := len(plan.halve) > 0
		if !waiting {
			plan.kept = plan.eventual
		}
		if len(obstacles) == 0 {
			return plan
		}
		if slices.ContainsFunc(obstacles, func(i int) bool { return blocks[i].obstacle == shard.HalvingNoSpace }) {
			tolerance *= 2 // New samples have priority over the oldest ones.
			continue
		}
		before := len(blocks)
		for _, i := range obstacles {
			first, second, ok := estimateHalves(blocks[i])
			if !ok {
				continue
			}
			// If the halving is blocked, the estimate decides where the cutoff divides the block. Its expired part
			// stays on disk, but the other blocks do not wait for it.
			if !waiting && blocks[i].obstacle != shard.HalvingBlocked {
				plan.halve = append(plan.halve, blocks[i])
			}
			blocks[i] = first
			blocks = append(blocks, second)
		}
		if len(blocks) == before { // even the narrowest blocks exceed the tolerance
			tolerance *= 2
		}
	}
}

// dropFarFuture removes blocks in the far future, latest first, while the total exceeds limit. It returns the other
// blocks, and the time after which samples must be deleted.
func dropFarFuture(blocks []sizedBlock, now, limit int64) (_ []sizedBlock, maxT int64) {
	far := now + farFuture.Milliseconds()
	var ahead int64
	for _, b := range blocks {
		if b.MinT > far {
			ahead += b.Bytes
		}
	}
	slices.SortFunc(blocks, func(a, b sizedBlock) int { return cmp.Compare(b.MinT, a.MinT) })
	maxT = math.MaxInt64
	for total := totalBytes(blocks); total > limit && blocks[0].MinT > far; blocks = blocks[1:] {
		total -= blocks[0].Bytes
		if ahead > limit/futureShare {
			maxT = pair.Floor(blocks[0].MinT) - 1
		}
	}
	return blocks, maxT
}

// impliedRetention extrapolates the age of the oldest block to a store of limit bytes.
func impliedRetention(blocks []sizedBlock, now, limit int64) time.Duration {
	oldest := now
	for _, b := range blocks {
		oldest = min(oldest, b.MinT)
	}
	age := float64(now-oldest) * float64(time.Millisecond)
	return time.Duration(min(age*float64(limit)/float64(max(1, totalBytes(blocks))), float64(maxImpliedRetention)))
}

// sizeCutoff returns the earliest cutoff that frees excess bytes. It is never after now, because it would reject
// current writes. If it could delete more than excess+tolerance bytes, sizeCutoff returns the latest one that cannot,
// and the indexes of the large blocks that prevent a later one. It sorts blocks.
func sizeCutoff(blocks []sizedBlock, now, excess, tolerance int64) (cutoff int64, obstacles []int) {
	bound := latestSafeCutoff(blocks, excess+tolerance)
	slices.SortFunc(blocks, func(a, b sizedBlock) int { return cmp.Compare(a.MaxT, b.MaxT) })
	cutoff = math.MinInt64
	for _, b := range blocks {
		// Deduplication requires that whole buckets are deleted; see shard.Dedup.
		end := pair.Floor(b.MaxT) + pair.Bucket
		if excess <= 0 || end > now {
			break
		}
		if b.MaxT >= bound {
			return cutoff, largeBlocksAt(blocks, bound, tolerance)
		}
		cutoff = end
		excess -= b.Bytes
	}
	return cutoff, nil
}

// latestSafeCutoff returns the latest cutoff that deletes at most the given bytes, however the samples are distributed
// within each block. It sorts blocks.
func latestSafeCutoff(blocks []sizedBlock, bytes int64) int64 {
	slices.SortFunc(blocks, func(a, b sizedBlock) int { return cmp.Compare(a.MinT, b.MinT) })
	for _, b := range blocks {
		bytes -= b.Bytes
		if bytes < 0 {
			return b.MinT
		}
	}
	return math.MaxInt64
}

// largeBlocksAt returns the indexes of the blocks that contain time t and exceed an equal share of the tolerance.
func largeBlocksAt(blocks []sizedBlock, t, tolerance int64) (indexes []int) {
	for i, b := range blocks {
		if b.MinT <= t && t <= b.MaxT {
			indexes = append(indexes, i)
		}
	}
	n := int64(len(indexes))
	return slices.DeleteFunc(indexes, func(i int) bool { return blocks[i].Bytes <= tolerance/n })
}

// estimateHalves returns the halves of a block, assuming that its bytes are spread evenly over its time range. ok is
// false if the block is too narrow to be halved.
func estimateHalves(b sizedBlock) (first, second sizedBlock, ok bool) {
	var windows shard.Options
	windows.EnsureDefaults()
	midpoint, ok := windows.Midpoint(&b.BlockRef)
	if !ok {
		return first, second, false
	}
	first = b
	first.MaxT = midpoint - 1
	first.Bytes = int64(float64(b.Bytes) * float64(midpoint-b.MinT) / float64(b.MaxT-b.MinT+1))
	second = b
	second.MinT = midpoint
	second.Bytes -= first.Bytes
	return first, second, true
}
