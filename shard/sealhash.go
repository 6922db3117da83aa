package shard

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/shard/model"
)

// hashPart is a time range that is either entirely in adopted windows, or entirely outside of them.
//
// For an adopted window, the hash covers the identity of the object and the late samples. It must not
// depend on the samples in the object, so it ignores deduplications. These are never applied to late
// samples on disk, so the result is the same whether or not a replica has replaced its blocks.
type hashPart struct {
	sel   *Selection
	seals seals
}

// hashParts takes a snapshot of a time range.
func (q *querier) hashParts(minT, maxT int64) (parts []hashPart) {
	defer q.hold().release()
	add := func(from, to int64, ss seals) {
		parts = append(parts, hashPart{q.fixLocked(&model.SelectRequest{MinT: from, MaxT: to}, true), ss})
	}
	adopted := slices.Clone(q.head.mu.seals.without(func(s Seal) bool { return s.open() || !s.overlaps(minT, maxT) }))
	slices.SortFunc(adopted, func(a, b Seal) int { return cmp.Compare(a.MinT, b.MinT) })
	for len(adopted) > 0 {
		n := 1
		for n < len(adopted) && adopted[n].MinT-1 == adopted[n-1].MaxT {
			n++
		}
		if first := adopted[0].MinT; first > minT {
			add(minT, first-1, nil)
			minT = first
		}
		last := adopted[n-1].MaxT
		if add(minT, min(last, maxT), adopted[:n]); last >= maxT {
			return parts
		}
		minT, adopted = last+1, adopted[n:]
	}
	add(minT, maxT, nil)
	return parts
}

// hash hashes the part and closes its selection.
func (p hashPart) hash(ctx context.Context) (index, sum uint64, err error) {
	sel := p.sel
	var blocks []*liveBlock
	for _, b := range sel.v.blocks {
		if slices.ContainsFunc(p.seals, func(s Seal) bool { return s.covers(&b.ref) }) {
			continue
		}
		if lo, hi := sel.keeps.span(b.ref.ToIndex, sel.minT, sel.maxT); b.ref.Object != nil && max(lo, b.ref.MinT) <= min(hi, b.ref.MaxT) {
			return 0, 0, errors.Join(fmt.Errorf("%w: block %s has not been downloaded from the object store yet", model.ErrUnavailable, b.ref.Name), sel.Close())
		}
		blocks = append(blocks, b)
	}
	if len(p.seals) == 0 {
		return hashSelection(ctx, sel)
	}
	all := sel.v
	sel.v, sel.dedups, sel.deleteCache = newView(blocks), nil, nil
	var identity []byte
	for _, s := range p.seals {
		// This hides the sealed samples that are still in the head.
		sel.deletes = sel.deletes.join(deletes{{Index: s.Index, MinT: s.MinT, MaxT: s.MaxT, Series: []Matchers{nil}}})
		if identity = binary.AppendUvarint(identity, s.Index); s.Block != nil {
			identity = append(identity, s.Block.Object.SHA256...)
		}
	}
	index, sum, err = hashSelection(ctx, sel)
	return index, sum ^ xxhash.Sum64(identity), errors.Join(err, all.release())
}
