package shard

import (
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model"
)

// Prefetch implements model.Prefetcher. In the order of their labels, series are scattered in memory, and so is the data
// that they point to. Loading that requires the series, which an earlier call has therefore requested.
func (*selected) Prefetch(next, later []model.Series, w *model.Windows) {
	for _, s := range next {
		if x, ok := s.(*selected); ok {
			x.prefetchData(w)
		}
	}

	// A series is usually the start of a headSeries or a blockSeries.
	const size = max(unsafe.Sizeof(headSeries{}), unsafe.Sizeof(blockSeries{}))
	for _, s := range later {
		if x, ok := s.(*selected); ok {
			prefetch.Memory(unsafe.Pointer(x), size)
		}
	}
}

// prefetchData prefetches the key, the first lists of chunks, and the samples of the head that the windows probably need.
func (x *selected) prefetchData(w *model.Windows) {
	if x.isPacked() {
		x.sel.packed.Prefetch(x.packed)
	} else {
		prefetch.String(x.key)
	}

	for i := range min(len(x.blocks), inlineBlockParts) {
		x.blocks[i].list.Prefetch()
	}

	if len(x.heads) == 0 {
		return
	}
	p := &x.heads[0]
	needsOnlyLast := w.Need == model.NeedLast && p.hasLast && p.maxT <= w.First
	if !needsOnlyLast {
		p.prefetch()
	}
}
