package shard

import (
	"bytes"
	"context"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/keyrange"
	"github.com/strandline-db/strandline/shard/model"
)

// maxBlockSpans is the maximum number of spans that describe the matches in one block.
const maxBlockSpans = 1024

// Scan calls fn for each series of an unfilled selection, in no particular order. A series is valid until fn returns.
func (sel *Selection) Scan(ctx context.Context, fn func(model.Series) error) error {
	return sel.eachSeries(block.OnePass(ctx), func(x *selected) error { return fn(x) })
}

// eachSeries implements Scan. It holds the matches of only one block or one piece at a time, unless it must count the
// series. Unlike eachInOrder, it supports matchers and omissions, and keeps HA pairs in the same piece.
func (sel *Selection) eachSeries(ctx context.Context, fn func(*selected) error) error {
	if sel.most > 0 {
		return sel.eachFilled(ctx, fn)
	}

	c := &candidates{ctx: ctx, sel: sel}
	all, err := c.search()
	if err != nil {
		return err
	}
	return keyrange.New(c.read, all, bytes.Compare, sel.pieceBytesLimit()).Each(func(piece keyrange.Set) error {
		matches, err := c.matches(piece)
		if err != nil {
			return err
		}
		sel.pieces = []found{matches}
		series, err := sel.Piece(ctx, 0)
		if err != nil {
			return err
		}
		return eachSelected(ctx, series, fn)
	})
}

// eachFilled is eachSeries with all series in memory together.
func (sel *Selection) eachFilled(ctx context.Context, fn func(*selected) error) error {
	if err := sel.Fill(ctx); err != nil {
		return err
	}
	return eachSelected(ctx, sel.Series, fn)
}

// eachSelected calls fn for each series of a filled selection or a piece, and stops at the first error.
func eachSelected(ctx context.Context, series []model.Series, fn func(*selected) error) error {
	for _, x := range series {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := fn(x.(*selected)); err != nil {
			return err
		}
	}
	return nil
}

// pieceBytesLimit returns the memory that the series of one piece may use.
func (sel *Selection) pieceBytesLimit() int {
	return int(min(int64(sel.q.opts.pieceBytes), max(1, sel.memory.Read.Remaining()/4)))
}

// candidates presents a superset of a selection's matches to package keyrange. Table i is blocks[i], and the matches
// in the head follow the last block.
type candidates struct {
	ctx    context.Context
	sel    *Selection
	blocks []*liveBlock // oldest in the log first
}

// search searches the indexes, and returns the positions of all candidates.
func (c *candidates) search() (all keyrange.Set, _ error) {
	sel := c.sel
	sel.findInHead(c.ctx)
	if sel.err != nil {
		return nil, sel.err
	}
	err := sel.searchBlocks(c.ctx, func(b *liveBlock, ords []uint32) error {
		spans := coveringSpans(uint32(len(c.blocks)), ords)
		all = append(all, spans...)
		c.blocks = append(c.blocks, b)
		return sel.memory.Add(2 * len(spans) * int(unsafe.Sizeof(spans[0]))) // The tree copies them.
	})
	if err != nil {
		return nil, err
	}
	sel.LimitSnapshot(NewSnapshotLimit(sel.memory.Read.Remaining() / 4 * 3))
	return append(all, keyrange.Span{Table: uint32(len(c.blocks)), To: uint32(len(sel.found.head))}), sel.chargeSnapshot()
}

// coveringSpans returns at most maxBlockSpans spans that contain the sorted ordinals.
func coveringSpans(table uint32, ords []uint32) (spans keyrange.Set) {
	maxGap := uint32(0)
	if len(ords) > maxBlockSpans {
		maxGap = (ords[len(ords)-1] - ords[0]) / maxBlockSpans
	}
	for _, ord := range ords {
		if last := len(spans) - 1; last >= 0 && ord-spans[last].To <= maxGap {
			spans[last].To = ord + 1
		} else {
			spans = append(spans, keyrange.Span{Table: table, From: ord, To: ord + 1})
		}
	}
	return spans
}

// matches returns the candidates of a piece that match and may have samples in the range.
func (c *candidates) matches(piece keyrange.Set) (f found, err error) {
	err = c.read(piece, func(e keyrange.Entry) {
		if int(e.Table) == len(c.blocks) {
			f.add(nil, c.sel.found.head[e.Position])
		} else if e.Bytes > 0 && Matchers(c.sel.matchers).Fit(e.Key) {
			f.add(c.blocks[e.Table], e.Position)
		}
	})
	return f, err
}

// read is a keyrange.Source. If the selection deduplicates, its keys lack the replica label, as sel.matchers do.
func (c *candidates) read(set keyrange.Set, fn func(keyrange.Entry)) error {
	label := latestOf(c.sel.dedups).Label
	var key []byte
	emit := func(e keyrange.Entry) {
		if label != "" {
			key = model.AppendKeyWithout(key[:0], e.Key, label)
			e.Key = key
		}
		fn(e)
	}
	for len(set) > 0 && int(set[0].Table) < len(c.blocks) {
		n := 1
		for n < len(set) && set[n].Table == set[0].Table {
			n++
		}
		b := c.blocks[set[0].Table]
		if err := c.sel.readIndex(c.ctx, b, func() error { return c.readBlock(b, set[:n], emit) }); err != nil {
			return err
		}
		set = set[n:]
	}
	return c.readHead(set, emit)
}

func (c *candidates) readBlock(b *liveBlock, set keyrange.Set, fn func(keyrange.Entry)) error {
	scan := b.r.WithContext(c.ctx).TransientScan()
	for _, span := range set {
		for ord := span.From; ord < span.To; ord++ {
			if err := scan.Locate(ord); err != nil {
				return err
			}
			e := keyrange.Entry{Table: span.Table, Position: ord, Key: scan.Key}
			if scan.Overlaps(c.sel.lo, c.sel.hi) {
				e.Bytes = MatchBytes(scan.Key)
			}
			fn(e)
		}
	}
	return nil
}

// readHead skips the series that have no samples in the range.
func (c *candidates) readHead(set keyrange.Set, fn func(keyrange.Entry)) error {
	all := c.sel.found.head
	var wanted found
	for _, span := range set {
		wanted.head = append(wanted.head, all[span.From:span.To]...)
	}
	return c.sel.eachFound(c.ctx, &wanted, func(_ *liveBlock, no uint32, key []byte) {
		position, _ := slices.BinarySearch(all, no)
		fn(keyrange.Entry{Table: uint32(len(c.blocks)), Position: uint32(position), Key: key, Bytes: MatchBytes(key)})
	})
}
