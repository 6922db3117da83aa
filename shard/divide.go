package shard

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/model"
)

// A selection of very many series is not filled whole. After Find it is divided into pieces by ranges
// of keys, as a sample sort does, and each piece is filled when it is wanted. Until then a series
// takes the four bytes of its number or ordinal.

// Divisible tells whether the selection can be divided by keys without a label. Senders that are
// being deduplicated must stay together.
func (sel *Selection) Divisible(without string) bool {
	label := latestOf(sel.dedups).Label
	return label == "" || label == without
}

// Sample returns the keys of about one in every so many matches.
func (sel *Selection) Sample(ctx context.Context, every int) (keys [][]byte, err error) {
	pick := rand.New(rand.NewPCG(uint64(sel.q.opts.ID), 0)) // even steps would fall in with the series of a target
	at := pick.IntN(every)
	some := func(ids []uint32) (out []uint32) {
		for ; at < len(ids); at += 1 + pick.IntN(2*every-1) {
			out = append(out, ids[at])
		}
		at -= len(ids)
		return out
	}
	sample := found{head: some(sel.found.head)}
	for _, in := range sel.found.blocks {
		sample.blocks = append(sample.blocks, foundIn{in.b, some(in.ords)})
	}
	err = sel.eachFound(ctx, &sample, func(_ *liveBlock, _ uint32, key []byte) { keys = append(keys, bytes.Clone(key)) })
	return keys, err
}

// Divide makes a piece of what lies before each of the bounds, which are keys in order of labels, and one
// of the rest. Keys count without a label, if one is named; labelled tells whether any has it. Writes
// keep for the selection what they change until it is closed.
func (sel *Selection) Divide(ctx context.Context, bounds [][]byte, without string) (labelled bool, err error) {
	if !sel.limited {
		if err := sel.chargeSnapshot(); err != nil {
			return false, err
		}
	}
	sel.pieces = make([]found, len(bounds)+1)
	var rest []byte
	at := 0
	err = sel.eachFound(ctx, &sel.found, func(b *liveBlock, id uint32, key []byte) {
		if without != "" && model.KeyHas(key, without) {
			rest = model.AppendKeyWithout(rest[:0], key, without)
			key, labelled = rest, true
		}
		before := func(i int) bool { return i == len(bounds) || model.CompareKeys(key, bounds[i]) < 0 }
		if !before(at) || at > 0 && before(at-1) { // most go where the one before them went
			at = sort.Search(len(bounds), before)
		}
		sel.pieces[at].add(b, id)
	})
	sel.found = found{}
	return labelled, err
}

// Piece returns the series of a piece, in no order. It releases the memory of the previous piece, unless
// ctx is from model.KeepPieces.
func (sel *Selection) Piece(ctx context.Context, i int) ([]model.Series, error) {
	if !model.KeepsPieces(ctx) {
		sel.memory.ReleaseTo(sel.memory.Bytes() - sel.pieceBytes)
	}
	before := sel.memory.Bytes()
	defer func() { sel.pieceBytes = max(0, sel.memory.Bytes()-before) }()
	taken, err := sel.take(ctx, sel.pieces[i].head)
	if err := cmp.Or(err, sel.checkSnapshot()); err != nil {
		return nil, err
	}
	return sel.fill(ctx, taken, sel.pieces[i].blocks)
}

// eachBatch calls fn with batches of those series that the selection returns among some of a block, or of the head if
// that is nil.
func (sel *Selection) eachBatch(ctx context.Context, b *liveBlock, ids []uint32, fn func([]model.Series) error) error {
	for batch := range slices.Chunk(ids, takeBatch) {
		sel.pieces = []found{{head: batch}}
		if b != nil {
			sel.pieces[0] = found{blocks: []foundIn{{b, batch}}}
		}

		series, err := sel.Piece(ctx, 0)
		if err != nil {
			return err
		}
		if err := fn(series); err != nil {
			return err
		}
	}
	return nil
}

// add adds a match in a block, or in the head if that is nil. They come in order.
func (f *found) add(b *liveBlock, id uint32) {
	if b == nil {
		f.head = append(f.head, id)
		return
	}
	if n := len(f.blocks); n == 0 || f.blocks[n-1].b != b {
		f.blocks = append(f.blocks, foundIn{b: b})
	}
	in := &f.blocks[len(f.blocks)-1]
	in.ords = append(in.ords, id)
}

// eachFound calls fn with the matches that may have samples in the range: the block, nil for the head,
// the ordinal or number there, and the key, which is valid until fn returns.
func (sel *Selection) eachFound(ctx context.Context, f *found, fn func(b *liveBlock, id uint32, key []byte)) error {
	held := table{keys: sel.snapshot.keys}
	for ids := range slices.Chunk(f.head, takeBatch) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		held.entries = sel.appendInRange(held.entries[:0], ids)
		for no, key := range held.all {
			fn(nil, no, key)
		}
	}
	for _, in := range f.blocks {
		if err := sel.readIndex(ctx, in.b, func() error {
			scan := in.b.r.WithContext(ctx).TransientScan()
			for _, ord := range in.ords {
				if err := scan.Locate(ord); err != nil {
					return err
				}
				if scan.Overlaps(sel.lo, sel.hi) {
					fn(in.b, ord, scan.Key)
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
