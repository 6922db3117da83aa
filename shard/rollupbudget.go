package shard

import (
	"math"
	"math/bits"
)

// This file decides which rollups are worth their disk space. See ../engine/DESIGN.md.

// minRollupBudget is the size in bytes below which a file saves no disk space by being smaller.
const minRollupBudget = 4 << 10

// tableOverhead is the fixed work of opening a table, as a number of its bytes.
const tableOverhead = 64

// readCost estimates the work of reading chunks, in bytes. A sample counts as a byte, because even one that takes no space
// must be expanded.
func readCost(bytes, samples int64) int64 { return bytes + samples }

// rollupPolicy specifies the rollups of a block.
type rollupPolicy struct {
	grid     int64 // milliseconds
	maxBytes int64 // of the file, without the rollups of native histograms
	minGain  int64 // the minimum ratio of the readCost of chunks to the size of their rollup; 0 if any rollup saves a request
}

// localRollupPolicy returns the policy for a block on disk. The finer grid of hot and warm blocks needs more space, but these
// tiers do not grow with the retention.
func localRollupPolicy(tier Tier, blockBytes int64) rollupPolicy {
	if tier == Cold {
		return rollupPolicy{grid: rollupGrid(tier), maxBytes: max(blockBytes/6, minRollupBudget), minGain: 4}
	}
	return rollupPolicy{grid: rollupGrid(tier), maxBytes: max(blockBytes/2, minRollupBudget), minGain: 2}
}

// tieredRollupPolicy returns the policy for a block in the object store. Its budget is large, because a series without rollups
// cannot be read while the bucket is unavailable.
func tieredRollupPolicy(objectBytes int64) rollupPolicy {
	return rollupPolicy{grid: rollupGrid(Cold), maxBytes: max(objectBytes/2, minRollupBudget)}
}

// pays reports whether a rollup of some bytes is sufficiently faster to read than chunks with a readCost.
func (p *rollupPolicy) pays(bytes, cost int64) bool {
	return p.minGain*(bytes+tableOverhead) <= cost
}

// maxRawBytes returns the maximum size of the raw buckets in the rollup of a chunk. Beyond it, a local chunk is as fast to read.
func (p *rollupPolicy) maxRawBytes(chunkBytes int) int {
	if p.minGain == 0 {
		return math.MaxInt
	}
	return chunkBytes/2 + tableOverhead
}

// priceClasses is the number of results of priceClass.
const priceClasses = 128

// priceClass ranks a rollup by its bytes per unit of readCost. There are four classes per factor of two.
func priceClass(bytes, cost int64) int {
	price := uint64(bytes<<16/max(cost, 1)) + 4
	exponent := bits.Len64(price) - 3
	return min(4*exponent+int(price>>exponent&3), priceClasses-1)
}

// rollupBudget selects the rollups of one block. The first attempt admits all that pay. If the file is too large, the next
// attempt omits those with the highest price.
type rollupBudget struct {
	rollupPolicy

	attempt int
	// Classes below limit are admitted, and up to allowance bytes of that class.
	limit     int
	allowance int64
	spent     [priceClasses]int64 // uncompressed bytes in this attempt
}

func newRollupBudget(p rollupPolicy) rollupBudget {
	return rollupBudget{rollupPolicy: p, limit: priceClasses}
}

// maxRetries is the number of attempts after the first.
const maxRetries = 4

// retryPercents returns the share of the budget at which each further attempt aims. It is below 100, because omitting a
// record changes the compression of the others. The last attempt admits nothing.
func retryPercents() [maxRetries]int64 { return [...]int64{95, 85, 50, 0} }

// admit reports whether a rollup is written, and if so charges its bytes. It is ranked by ownBytes, which counts shared data
// only in part. cost is the readCost of its chunks.
func (b *rollupBudget) admit(bytes, ownBytes, cost int64) bool {
	class := priceClass(ownBytes, cost)
	affordable := class < b.limit || class == b.limit && b.spent[class]+bytes <= b.allowance
	if !affordable || !b.pays(ownBytes, cost) {
		return false
	}
	b.spent[class] += bytes
	return true
}

// accepts reports whether the attempt that has resulted in a file of some bytes is the last. Even a file without rollups
// has about a byte per series, which can exceed the budget.
func (b *rollupBudget) accepts(fileBytes int64) bool {
	return fileBytes <= b.maxBytes || b.attempt == maxRetries
}

// tighten prepares the next attempt, after one whose file was not accepted.
func (b *rollupBudget) tighten(fileBytes int64) {
	var total int64
	for _, bytes := range b.spent {
		total += bytes
	}
	target := b.maxBytes * retryPercents()[b.attempt] / 100
	b.allowance = int64(float64(total) * float64(target) / float64(fileBytes))

	b.limit = 0
	for b.limit < priceClasses && b.spent[b.limit] < b.allowance {
		b.allowance -= b.spent[b.limit]
		b.limit++
	}
	clear(b.spent[:])
	b.attempt++
}
