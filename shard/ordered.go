package shard

import (
	"bytes"
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/keyrange"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// copyHead is Take for eachInOrder. It is idempotent. It charges nothing, because it can run before the job that pays for
// the selection has started.
func (sel *Selection) copyHead(ctx context.Context) error {
	if sel.snapshot == nil {
		return sel.err
	}
	defer sel.EndSnapshot()
	sel.found.head, sel.err = sel.matchHead(ctx)
	sel.narrowSnapshot()
	if sel.err != nil {
		return sel.err
	}
	for ids := range slices.Chunk(sel.found.head, takeBatch) {
		series, _ := sel.copySeries(ids)
		for i := range series {
			sel.taken = append(sel.taken, &series[i].selected)
		}
	}
	return nil
}

// eachInOrder calls fn for every series of an unfilled selection without matchers, in the order of their labels.
// Its memory does not depend on the number of series in blocks.
func (sel *Selection) eachInOrder(ctx context.Context, fn func(*selected) error) error {
	if err := sel.copyHead(ctx); err != nil {
		return err
	}
	tables := &seriesTables{ctx: ctx, owner: sel.q.blocks, head: headCopy{sel.taken, sel.packed}, minT: sel.lo, maxT: sel.hi}
	err := sel.eachBlock(ctx, func(b *liveBlock) error {
		tables.blocks = append(tables.blocks, b)
		return nil
	})
	if err != nil {
		return err
	}
	// The keys of a piece are held in addition to its series, which fill charges for.
	if err := sel.memory.Add(len(sel.taken)*headSeriesBytes + sel.q.opts.pieceBytes); err != nil {
		return err
	}
	all, err := tables.all()
	if err != nil {
		return err
	}
	budget.JobOf(ctx).AddTotal(int64(all.Len()))
	sel.requests = &block.Requests{}
	w := orderedWalk{sel: sel, tables: tables, fn: fn}
	if label := latestOf(sel.dedups).Label; label != "" && w.anyPending() && w.anyHas(label) {
		if w.pairs, err = newPairFinder(tables, label, model.CompareKeys); err != nil {
			return err
		}
	}
	return keyrange.New(tables.read, all, model.CompareKeys, sel.q.opts.pieceBytes).Each(w.visitPiece)
}

// orderedWalk is the state of eachInOrder.
type orderedWalk struct {
	sel    *Selection
	tables *seriesTables
	pairs  *pairFinder // nil if each series can be read without its HA partners
	fn     func(*selected) error
}

// anyPending reports whether a deduplication or downsampling may not have been applied to some of the stored samples.
func (w *orderedWalk) anyPending() bool {
	dedups := w.sel.dedups
	for _, x := range w.tables.head.series {
		if slices.ContainsFunc(x.heads, func(p headPart) bool { return touched(dedups, p.minT) }) {
			return true
		}
	}
	return slices.ContainsFunc(w.tables.blocks, func(b *liveBlock) bool { return b.ref.pending(dedups, w.sel.deletes) })
}

// anyHas reports whether any series has a label.
func (w *orderedWalk) anyHas(label string) bool {
	var key []byte
	for _, x := range w.tables.head.series {
		key = w.tables.head.keys.Append(key[:0], x.packed)
		if model.KeyHas(key, label) {
			return true
		}
	}
	return slices.ContainsFunc(w.tables.blocks, func(b *liveBlock) bool { return b.hasLabel(label) })
}

// visitPiece calls fn for the series in one range of keys.
func (w *orderedWalk) visitPiece(piece keyrange.Set) error {
	defer budget.JobOf(w.tables.ctx).Advance(int64(piece.Len()))
	var inRange keyrange.Set
	var keys [][]byte
	err := w.tables.read(piece, func(e keyrange.Entry) {
		if e.Bytes > 0 {
			inRange.Add(e.Table, e.Position)
			keys = append(keys, bytes.Clone(e.Key))
		}
	})
	if err != nil {
		return err
	}
	slices.SortFunc(keys, model.CompareKeys)
	keys = slices.CompactFunc(keys, bytes.Equal)
	for len(keys) > 0 {
		n := len(keys)
		if w.pairs != nil {
			if n, inRange, err = w.pairs.find(keys); err != nil {
				return err
			}
		}
		if err := w.visit(inRange, keys[0], keys[n-1]); err != nil {
			return err
		}
		keys = keys[n:]
	}
	return nil
}

// visit loads a set of series, and calls fn for those with keys from first to last. The others are their partners.
func (w *orderedWalk) visit(set keyrange.Set, first, last []byte) error {
	defer w.sel.memory.ReleaseTo(w.sel.memory.Bytes())
	series, err := w.load(set)
	if err != nil {
		return err
	}
	series = slices.DeleteFunc(series, func(x model.Series) bool {
		return model.CompareKeys(x.Key(), first) < 0 || model.CompareKeys(x.Key(), last) > 0
	})
	model.SortSeries(series)
	for _, x := range series {
		if err := context.Cause(w.tables.ctx); err != nil {
			return err
		}
		if err := w.fn(x.(*selected)); err != nil {
			return err
		}
	}
	return nil
}

// load returns the series of a set that is sorted by table.
func (w *orderedWalk) load(set keyrange.Set) ([]model.Series, error) {
	var inHead []*selected
	var inBlocks found
	for _, span := range set {
		for at := span.From; at < span.To; at++ {
			if int(span.Table) < len(w.tables.blocks) {
				inBlocks.add(w.tables.blocks[span.Table], at)
				continue
			}
			x := w.tables.head.series[at] // fill modifies its input, and a partner is loaded more than once.
			inHead = append(inHead, &selected{packed: x.packed, keySize: x.keySize, hash: x.hash, heads: slices.Clip(x.heads), sel: w.sel, wanted: x.wanted})
		}
	}
	return w.sel.fill(w.tables.ctx, inHead, inBlocks.blocks)
}
