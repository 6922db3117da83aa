package reads

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// This file reads from a node of the previous release, which has no read streams. released_serve.go serves its reads.

// openReleasedSelections is openRemoteSelections with rpc.KindSelect. Each selection has one piece.
func (svc *Service) openReleasedSelections(ctx context.Context, at Source, shards []int, s *wire.Select) ([]*remoteSelection, *wire.Decoder, error) {
	link := svc.opts.Peers.Bulk(at.Node)
	reqs := s.Requests
	if !s.Whole {
		reqs = wire.WithLimits(reqs, s.Together)
	}
	late := func(b []byte, err error) { // the caller has stopped waiting
		if err == nil {
			for _, r := range releasedSelections(link, wire.Decode(b), len(reqs)) {
				r.cursor.close()
			}
		}
	}
	b, err := link.CallFor(ctx, nil, late, rpc.KindSelect, splitsOf(layoutOf(ctx)), wire.PutSelect(wire.PutUvarints(nil, at.Life), shards, reqs...))
	if err != nil {
		return nil, nil, err
	}
	d := wire.Decode(b)
	return releasedSelections(link, d, len(reqs)), d, nil
}

// releasedSelections decodes the selections in a response to rpc.KindSelect. It returns nil if they have too many series.
func releasedSelections(link *rpc.Link, d *wire.Decoder, n int) (all []*remoteSelection) {
	if d.Bool() {
		return nil
	}
	for range n {
		r := newRemoteSelection(releasedCursor{link, d.Uvarint()}, d.Count(), model.Stream{Pieces: 1})
		if !d.Bad {
			all = append(all, r)
		}
	}
	return all
}

// releasedCursor is the remoteCursor of a selection from rpc.KindSelect.
type releasedCursor struct {
	link *rpc.Link
	id   uint64
}

func (c releasedCursor) next(ctx context.Context, _ int, request []byte) ([]byte, error) {
	return c.link.Call(ctx, rpc.KindRead, 0, slices.Concat(wire.PutUvarints(nil, c.id), request))
}

func (c releasedCursor) close() {
	c.link.Start(rpc.KindClose, 0, wire.PutUvarints(nil, c.id), func([]byte, error) {})
}

// releasedFragmentAt is fragmentAt with rpc.KindWork.
func (svc *Service) releasedFragmentAt(ctx context.Context, memory *budget.Read, at Source, shards []int, request []byte) ([]byte, error) {
	link := svc.opts.Peers.Bulk(at.Node)
	o := newOpen(ctx, at, shards, request)
	b, err := link.Call(ctx, rpc.KindWork, splitsOf(layoutOf(ctx)), wire.PutOpen(o))
	b, err = AwaitWork(ctx, link, o.ID, b, err)
	if err != nil {
		return nil, err
	}
	return b, withoutFailover(memory.Reserve(int64(len(b))))
}
