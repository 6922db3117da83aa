package shard

import (
	"runtime"

	"github.com/strandline-db/strandline/shard/model"
)

// Prefetch implements model.Prefetcher. In the order of their labels, series are scattered in memory, and each has two
// levels of pointers. No branch depends on the loads of a level, so their cache misses overlap.
func (*selected) Prefetch(list []model.Series, w *model.Windows) {
	var sum uint64
	for _, s := range list {
		if x, ok := s.(*selected); ok {
			sum += x.touch()
		}
	}

	for _, s := range list {
		if x, ok := s.(*selected); ok {
			sum += x.touchReferenced(w)
		}
	}
	runtime.KeepAlive(sum) // Otherwise, the compiler removes the loads.
}

// touch loads each cache line of the series.
func (x *selected) touch() uint64 { return uint64(len(x.key)+len(x.blocks)) + uint64(x.keySize) }

// touchBytes loads each cache line of a string.
func touchBytes(s string) (sum uint64) {
	const line = 64
	for i := len(s) - 1; i >= 0; i -= line {
		sum += uint64(s[i] + s[0])
	}
	return sum
}

// touchReferenced loads the key, the first lists of chunks, and the samples of the head that the windows probably need.
func (x *selected) touchReferenced(w *model.Windows) uint64 {
	sum := touchBytes(x.key)
	if x.isPacked() {
		sum += uint64(x.sel.packed.Prefetch(x.packed))
	}
	for i := range min(len(x.blocks), inlineBlockParts) {
		sum += uint64(x.blocks[i].list.Prefetch())
	}

	if len(x.heads) == 0 {
		return sum
	}
	p := &x.heads[0]
	needsOnlyLast := w.Need == model.NeedLast && p.hasLast && p.maxT <= w.First
	if !needsOnlyLast {
		p.prefetch()
	}
	return sum
}
