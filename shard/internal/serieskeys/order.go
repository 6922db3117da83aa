package serieskeys

import (
	"math/bits"
	"slices"
	"strings"
)

// Order compares keys by their bytes without unpacking them. No label is a prefix of another, so keys are
// in the order of their labels. The labels are sorted once, and the ranks of several are compared as one number.
type Order struct {
	keys  Packed
	ranks []uint32 // by label number; 0 represents the end of a key
	width int      // bits per rank
}

// Order sorts the labels.
func (k *Packed) Order() *Order {
	sorted, ranks := make([]uint32, len(k.labels)), make([]uint32, len(k.labels))
	for i := range sorted {
		sorted[i] = uint32(i)
	}
	slices.SortFunc(sorted, func(a, b uint32) int { return strings.Compare(k.labels[a], k.labels[b]) })
	for i, n := range sorted {
		ranks[n] = uint32(i + 1)
	}
	return &Order{keys: *k, ranks: ranks, width: bits.Len(uint(len(ranks) + 1))}
}

// Rank returns a number that orders keys whose ranks are equal at all smaller depths. Depths start at 0.
// The rank is 0 if the key has no labels left, so keys that have this rank in common are equal.
func (o *Order) Rank(ref Ref, depth int) (rank uint64) {
	perRank := 64 / o.width
	r := o.keys.read(ref)
	for i := -depth * perRank; r.more() && i < perRank; i++ {
		if n := r.next(); i >= 0 {
			rank |= uint64(o.ranks[n]) << (64 - o.width*(i+1))
		}
	}
	return rank
}
