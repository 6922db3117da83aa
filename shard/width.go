package shard

import (
	"math"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// Retention frees disk space one block at a time, so a block should span a small fraction of the retention.
// If a tier's window is wider than that, it is stored in parts: halves, quarters and so on. Compactions
// still select their input by window, so replicas and releases need not agree on the parts.
const (
	// blocksPerRetention is the minimum ratio of the retention to the width of a block. With a retention
	// of one year, a cold window is still one block.
	blocksPerRetention = 12

	// maxParts limits the memory of a compaction, which has a block writer per part. A part that is still too
	// wide is halved when retention reaches it.
	maxParts = 8

	// partAlignment keeps each deduplication bucket and each downsampled interval within one part.
	partAlignment = model.DownsampleInterval * time.Millisecond

	unlimitedRetention = time.Duration(math.MaxInt64)
)

// MaxBlockWidth returns the maximum width of the oldest local blocks under a retention, which is also how long
// expired samples can remain in them. The options must have their defaults.
func (o *Options) MaxBlockWidth(retention time.Duration) time.Duration {
	return min(o.ColdWindow, retention/blocksPerRetention)
}

// canHalve reports whether the window or part of a width that contains t has two halves.
func (o *Options) canHalve(t int64, width time.Duration) bool {
	first, last := o.windowOf(t, width)
	return width%(2*partAlignment) == 0 && first > math.MinInt64 && last < math.MaxInt64
}

// partsOf returns the width and the start times of the blocks that a compaction writes. Each part has its own
// index, so there are no more parts than input blocks, unless the job requests them.
func (o *Options) partsOf(job compaction, retention time.Duration) (width time.Duration, starts []int64) {
	width = o.tierWindow(job.into)
	parts := 1
	for o.canHalve(job.start, width) && 2*parts <= min(maxParts, o.FlushFiles) {
		if !job.narrowest && (width <= o.MaxBlockWidth(retention) || 2*parts > len(job.blocks)) {
			break
		}
		width /= 2
		parts *= 2
	}
	for i := range int64(parts) {
		starts = append(starts, job.start+i*width.Milliseconds())
	}
	return width, starts
}

// halvesOf returns the width and the start times of the two widest parts over which a block is spread.
// starts is nil if the block is too narrow to be halved.
func (o *Options) halvesOf(b *BlockRef) (width time.Duration, starts []int64) {
	for width = o.tierWindow(b.Tier); o.canHalve(b.MinT, width); {
		width /= 2
		first, last := o.windowOf(b.MinT, width)
		if b.MaxT > last {
			return width, []int64{first, last + 1}
		}
	}
	return 0, nil
}

// Midpoint returns the time in milliseconds at which the second half of a block would start; see SizeLimit.Halve.
// ok is false if the block is too narrow to be halved. The options must have their defaults.
func (o *Options) Midpoint(b *BlockRef) (t int64, ok bool) {
	_, starts := o.halvesOf(b)
	if starts == nil {
		return 0, false
	}
	return starts[1], true
}

// SizeLimit specifies how a limit on the total size of a node's blocks affects the blocks of one shard.
type SizeLimit struct {
	// Retention estimates how much history fits within the limit. It is 0 if there is no limit or no estimate.
	Retention time.Duration
	// Halve lists the names of the blocks that are too large to be deleted whole.
	Halve []string
}

// effectiveRetention returns the age of a retention cutoff, or the retention that the limit implies if that is
// shorter.
func (l SizeLimit) effectiveRetention(cutoff int64, now time.Time) time.Duration {
	retention := unlimitedRetention
	if cutoff > -farTime && cutoff < now.UnixMilli() {
		retention = now.Sub(time.UnixMilli(cutoff))
	}
	if l.Retention > 0 {
		return min(retention, l.Retention)
	}
	return retention
}
