package bucketdata

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
)

// maxPreviewBytes limits the downloads of a dry run, unless its smallest step is larger.
const maxPreviewBytes = 1 << 30

// PreviewParts returns the parts that a dry run reads. For a store, these are the newest of each source, because they
// are the most likely to overlap with the destination. limitation describes the selection, or is empty if it is everything.
func (b *Bucket) PreviewParts() (parts []transfer.Part, limitation string) {
	newest := newestSteps(b.steps)
	selected := smallestSteps(newest, maxPreviewBytes)
	if b.cache.localDir != "" || len(selected) == len(b.steps) {
		return b.Parts(), ""
	}
	var blocks []*block
	for _, s := range selected {
		parts = append(parts, b.partsOf(s)...)
		blocks = append(blocks, s.blocks...)
	}
	return parts, fmt.Sprintf("samples, labels and overlaps are from only the newest period of %d of %d sources (%d of %d blocks, %s); "+
		"select others with --end, --match or --tenant",
		len(selected), len(newest), len(blocks), len(b.plan.blocks), humanize.IBytes(uint64(totalSize(blocks))))
}

// newestSteps returns the step that ends last in each family.
func newestSteps(steps []*step) []*step {
	var newest []*step
	positions := map[string]int{} // in newest, by family
	for _, s := range steps {
		family := s.blocks[0].family()
		if i, known := positions[family]; !known {
			positions[family] = len(newest)
			newest = append(newest, s)
		} else if s.maxT > newest[i].maxT {
			newest[i] = s
		}
	}
	return newest
}

// smallestSteps returns as many steps as have at most maxBytes together, but at least one if there is any.
func smallestSteps(steps []*step, maxBytes int64) []*step {
	sorted := slices.SortedStableFunc(slices.Values(steps), func(a, b *step) int { return cmp.Compare(totalSize(a.blocks), totalSize(b.blocks)) })
	var size int64
	for i, s := range sorted {
		size += totalSize(s.blocks)
		if i > 0 && size > maxBytes {
			return sorted[:i]
		}
	}
	return sorted
}
