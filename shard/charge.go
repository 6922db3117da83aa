package shard

import (
	"context"
	"unsafe"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// The sizes, in bytes, for which a read is charged.
const (
	matchBytes      = 4 // a number or ordinal in a postings list
	headPartBytes   = int(unsafe.Sizeof(headPart{}))
	headSeriesBytes = int(unsafe.Sizeof(headSeries{}))
	blockPartBytes  = int(unsafe.Sizeof(blockPart{}))
	blobBytes       = int(unsafe.Sizeof(blob{}))
	floatBytes      = 16
	histogramBytes  = 50 // an entry of model.HistogramColumns without its buckets
	// savedBytes is what a write allocates to save a series for a snapshot, including the map entry.
	savedBytes = headPartBytes + 56
	// setEntryBytes is a label name or value in a map and in the result, without its text.
	setEntryBytes = 48
)

// keyBytes returns the charge for a selected series' key and its entries in the lists of series. Labels
// cannot fail, so a third of the decoded labels is charged in advance. The real usage is then between
// 0.75 and 1.5 times the charge.
func keyBytes(key string) int { return keySizeBytes(len(key)) }

// keySizeBytes is keyBytes for a key of the given size. A key that is still packed has the same charge.
func keySizeBytes(size int) int { return 40 + size*4/3 }

// MatchBytes returns the most memory that a selection usually needs for a match with the given key. That
// is the case if no other block has the series.
func MatchBytes(key []byte) int {
	return max(headSeriesBytes, int(unsafe.Sizeof(blockSeries{}))) + 2*blockPartBytes + keySizeBytes(len(key))
}

// chargeTo charges the selection to the read of ctx, unless it is already charged. Every search of an index
// calls it. If ctx has no read, the selection begins one in Options.Budget.
func (sel *Selection) chargeTo(ctx context.Context) {
	if sel.memory.Read == nil {
		ctx, sel.implicitRead = sel.q.opts.Budget.Ensure(context.WithoutCancel(ctx)) // The selection can outlive ctx.
		sel.memory.Read = budget.Of(ctx)
	}
}

// blobsBytes returns the memory of histograms or exemplars in their stored form.
func blobsBytes(blobs []blob) int {
	n := blobBytes * len(blobs)
	for i := range blobs {
		n += len(blobs[i].data)
	}
	return n
}

// memoryBytes returns the memory of a frozen head, which no longer counts as that of the head.
func (c *FrozenHead) memoryBytes() int64 {
	const seriesBytes = int(unsafe.Sizeof(frozenSeries{}) + unsafe.Sizeof(generation{}) + unsafe.Sizeof(seriesExtension{}))
	return c.bytes + c.tails + int64(len(c.series)*seriesBytes+len(c.table)*int(unsafe.Sizeof(tableEntry{})))
}
