package shard

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// UpTo returns the series whose labels do not sort after those of a key, in no order. It compares the other matches with
// that key, but does not copy them. It must be called after Find. The selection can still be filled or divided afterwards,
// which invalidates the result.
func (sel *Selection) UpTo(ctx context.Context, last []byte) ([]model.Series, error) {
	var first found
	var keys []tableEntry
	for ids := range slices.Chunk(sel.found.head, takeBatch) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}

		keys = sel.appendKeys(keys[:0], ids)
		for _, entry := range keys {
			if !sortsAfter(sel.snapshot.keys.Cursor(entry.key), last) {
				first.add(nil, entry.no)
			}
		}
	}

	err := sel.eachFound(ctx, &found{blocks: sel.found.blocks}, func(b *liveBlock, ord uint32, key []byte) {
		if !sortsAfter(model.NewKeyCursor(key), last) {
			first.add(b, ord)
		}
	})
	if err != nil {
		return nil, err
	}

	sel.pieces = []found{first}
	defer func() { sel.pieces = nil }()
	return sel.Piece(ctx, 0)
}

// appendKeys is like appendInRange, but does not read the time ranges of the series.
func (sel *Selection) appendKeys(dst []tableEntry, ids []uint32) []tableEntry {
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()

	for _, no := range ids {
		if saved, changed := sel.snapshot.saved[no]; changed {
			dst = append(dst, tableEntry{no, saved.key})
		} else if s := sel.snapshot.byNo.seen(no); s != nil {
			dst = append(dst, tableEntry{no, s.key})
		}
	}
	return dst
}

// sortsAfter reports whether the labels of a cursor sort after those of a key. It reads only up to the first difference.
func sortsAfter(c model.KeyCursor, key []byte) bool {
	for other := model.NewKeyCursor(key); ; {
		label, otherLabel := c.Next(), other.Next()
		if label != otherLabel || label == "" {
			return model.CompareKeys(model.KeyBytes(label), model.KeyBytes(otherLabel)) > 0
		}
	}
}
