package shard

import (
	"context"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/internal/postings"
)

// deletedSeries has the series of a block that pending deletes match. It comes from the postings, so the other series
// can be read without comparing their keys with the deletes. It is immutable.
type deletedSeries struct {
	block   uint64   // liveBlock.identity
	deletes deletes  // those of the shard at that time
	wholly  []uint32 // the ordinals for which one delete covers the whole block
	partly  []uint32 // those of the other deletes
}

func (d *deletedSeries) bytes() int {
	return int(unsafe.Sizeof(*d)) + 8*len(d.deletes) + matchBytes*(cap(d.wholly)+cap(d.partly))
}

// findDeleted prepares deletedIn for a block in which the selection has so many matches.
func (sel *Selection) findDeleted(ctx context.Context, b *liveBlock, matches int) error {
	if sel.deleteCache == nil || sel.deleted[b] != nil || !sel.deletesOverlap(b) {
		return nil
	}

	all, cache := sel.deleteCache.all, sel.q.opts.IndexCache
	key := sel.q.derivedKey(derivedDeletedSeries, b.identity)
	found, _ := cache.Derived(key).(*deletedSeries)
	if found == nil || found.block != b.identity || !all.startWith(found.deletes) {
		found = &deletedSeries{block: b.identity}
	}

	if pending := len(all) - len(found.deletes); pending > 0 {
		// Comparing a few keys is faster than searching the index for each delete, unless the block is read repeatedly.
		isLarge := matches >= b.r.Meta().Series/postingsPerSeries
		if !isLarge && (matches < pending || !cache.Repeated(key)) {
			return nil
		}

		var err error
		if found, err = found.extend(ctx, b, all); err != nil {
			return err
		}
		cache.PutDerived(key, found, found.bytes())
	}

	if sel.deleted == nil {
		sel.deleted = map[*liveBlock]*deletedSeries{}
	}
	sel.deleted[b] = found
	return sel.memory.Add(found.bytes())
}

func (ds deletes) startWith(first deletes) bool {
	return len(first) <= len(ds) && slices.Equal(ds[:len(first)], first)
}

func (sel *Selection) deletesOverlap(b *liveBlock) bool {
	return sel.deletes.overlap(b.ref.ToIndex, b.ref.MinT, b.ref.MaxT)
}

// extend returns the series of all deletes, which must start with those of d, and not include that of a split.
func (d *deletedSeries) extend(ctx context.Context, b *liveBlock, all deletes) (*deletedSeries, error) {
	out := &deletedSeries{block: d.block, deletes: all, wholly: slices.Clone(d.wholly), partly: slices.Clone(d.partly)}
	src := index.Cancelable(ctx, b.r.WithContext(ctx))

	for i := len(d.deletes); i < len(all); i++ {
		one, list := all[i:i+1], &out.partly
		if !one.overlap(b.ref.ToIndex, b.ref.MinT, b.ref.MaxT) {
			continue
		}
		if one.covers(b.ref.ToIndex, b.ref.MinT, b.ref.MaxT) {
			list = &out.wholly
		}

		for _, matchers := range all[i].Series {
			ords, err := index.Select(src, matchers)
			if err != nil {
				return nil, err
			}
			*list = append(*list, ords...)
			if len(*list) > 2*b.r.Meta().Series { // Overlapping deletes must not multiply the memory.
				*list = index.SortSet(*list)
			}
		}
	}

	out.wholly = slices.Clone(index.SortSet(out.wholly))
	out.partly = slices.Clone(index.SortSet(out.partly))
	return out, nil
}

// deleteFilter reports the effect of a selection's deletes on the series of one block, fastest in ascending order.
type deleteFilter struct {
	unknown        bool // any series may be affected
	wholly, partly setCursor
}

// deletedIn returns the filter for a block. It is precise only after findDeleted.
func (sel *Selection) deletedIn(b *liveBlock) deleteFilter {
	if found := sel.deleted[b]; found != nil {
		return deleteFilter{wholly: setCursor{set: found.wholly}, partly: setCursor{set: found.partly}}
	}
	return deleteFilter{unknown: sel.deletesOverlap(b) || sel.deletes.bySplit()}
}

// visibilityOf ignores the time range of the selection.
func (f *deleteFilter) visibilityOf(ord uint32) visibility {
	switch {
	case f.wholly.has(ord):
		return hidden
	case f.unknown || f.partly.has(ord):
		return uncertain
	}
	return visible
}

// setCursor searches a sorted set from the position of the previous search.
type setCursor struct {
	set []uint32
	at  int
}

func (c *setCursor) has(x uint32) bool {
	if len(c.set) == 0 {
		return false
	}
	if c.at > 0 && c.set[c.at-1] >= x {
		c.at = 0
	}
	c.at = postings.Gallop(c.set, c.at, x)
	return c.at < len(c.set) && c.set[c.at] == x
}
