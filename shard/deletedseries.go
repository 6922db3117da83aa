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
	if d == nil {
		return 0
	}
	return int(unsafe.Sizeof(*d)) + 8*len(d.deletes) + matchBytes*(cap(d.wholly)+cap(d.partly))
}

// findDeleted returns the deleted series of a block in which the selection has so many matches. It returns nil if there
// are none, or if comparing the keys of the matches with the deletes costs less. The caller must charge the result.
func (sel *Selection) findDeleted(ctx context.Context, b *liveBlock, matches int) (*deletedSeries, error) {
	if sel.deleteCache == nil || !sel.deletesOverlap(b) {
		return nil, nil
	}

	// The lists can be as long as the block, so a narrow selection must neither build them nor be charged for them.
	all := sel.deleteCache.all
	if matches*len(all) < b.r.Meta().Series/postingsPerSeries {
		return nil, nil
	}

	cache := sel.q.opts.IndexCache
	key := sel.q.derivedKey(derivedDeletedSeries, b.identity)
	known, _ := cache.Derived(key).(*deletedSeries)
	if known == nil || known.block != b.identity || !all.startWith(known.deletes) {
		known = &deletedSeries{block: b.identity}
	}
	if len(known.deletes) == len(all) {
		return known, nil
	}

	found, err := known.extend(ctx, b, all)
	if err != nil {
		return nil, err
	}
	cache.PutDerived(key, found, found.bytes())
	return found, nil
}

// keepDeleted stores the result of findDeleted in sel.deleted, where it stays until the selection is closed.
func (sel *Selection) keepDeleted(ctx context.Context, b *liveBlock, matches int) error {
	if sel.deleted[b] != nil {
		return nil
	}
	found, err := sel.findDeleted(ctx, b, matches)
	if found == nil {
		return err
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

// deletedIn returns the filter for a block. It is precise only if found, a result of findDeleted, is not nil.
func (sel *Selection) deletedIn(b *liveBlock, found *deletedSeries) deleteFilter {
	if found != nil {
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
