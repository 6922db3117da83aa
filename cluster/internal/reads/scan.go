package reads

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

var _ model.Scanner = (*reader)(nil)

// errScanFailed replaces the error of a scan that must not be retried.
var errScanFailed = errors.New("the scan has failed")

// Scan implements model.Scanner. It fails over to another replica only until it has visited a series of the shard.
func (r *reader) Scan(ctx context.Context, req *model.SelectRequest, fn func(model.Series) error) error {
	s := &scan{svc: (*Service)(r), req: req, fn: fn, turn: make(chan struct{}, 1), done: map[int]bool{}}
	err := s.svc.read(ctx, func(ctx context.Context, p *Read) error {
		if len(s.done) > 0 && s.layout != p.layout {
			return fmt.Errorf("%w: %v; retry the request", model.ErrUnavailable, engine.ErrSplit)
		}
		s.layout = p.layout
		return p.run(ctx,
			func(ctx context.Context, shards []int) error {
				return s.eachShard(shards, func(shard int) error { return s.readLocal(ctx, shard) })
			},
			func(ctx context.Context, at Source, shards []int) error {
				return s.eachShard(shards, func(shard int) error { return s.readRemote(ctx, at, shard) })
			})
	})
	if errors.Is(err, errScanFailed) {
		return s.failure
	}
	return err
}

// scan is the state of one call of Scan.
type scan struct {
	svc    *Service
	req    *model.SelectRequest
	fn     func(model.Series) error
	layout model.Layout

	turn    chan struct{} // holds a token while a shard is read; guards the following fields
	done    map[int]bool
	visited bool  // whether fn has received a series of the current shard
	failure error // the cause of errScanFailed
}

// eachShard reads the shards that no earlier attempt has read, one at a time.
func (s *scan) eachShard(shards []int, read func(shard int) error) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if s.failure != nil {
		return errScanFailed
	}
	for _, shard := range shards {
		if s.done[shard] {
			continue
		}
		s.visited = false
		err := read(shard)
		if err != nil && s.visited {
			s.failure = err
			return errScanFailed
		}
		if err != nil {
			return err
		}
		s.done[shard] = true
	}
	return nil
}

func (s *scan) visit(series model.Series) error {
	s.visited = true
	return s.fn(series)
}

func (s *scan) visitAll(list []model.Series) error {
	for _, series := range list {
		if err := s.visit(series); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) readLocal(ctx context.Context, shard int) error {
	shards := []int{shard}
	if !s.svc.holdsAll(shards) {
		return wire.ErrNoReplica
	}
	err := model.Scan(ctx, s.svc.opts.Replicas.ReaderOf(s.layout, shards), s.req, s.visit)
	if err == nil && !s.svc.holdsAll(shards) { // it may have been wiped before the snapshot
		return wire.ErrNoReplica
	}
	return err
}

func (s *scan) readRemote(ctx context.Context, at Source, shard int) error {
	opened, _, err := callSelect(ctx, s.svc.opts.Peers.Bulk(at.Node), at.Life, []int{shard}, []*model.SelectRequest{wire.WithPieces(s.req)})
	if errors.Is(err, rpc.ErrMessage) {
		return s.readUndivided(ctx, at, shard)
	}
	if err != nil {
		return err
	}
	defer opened[0].close()
	for more := true; more && err == nil; {
		more, err = s.readPiece(ctx, opened[0])
	}
	return err
}

// readUndivided reads a shard on a node that runs an older version.
func (s *scan) readUndivided(ctx context.Context, at Source, shard int) error {
	sels, err := s.svc.selectAt(ctx, at, []int{shard}, []*model.SelectRequest{s.req})
	if err != nil {
		return err
	}
	defer model.CloseAll(sels)
	return s.visitAll(sels[0].Series)
}

// readPiece visits the next piece of a selection, and reports whether there was one.
func (s *scan) readPiece(ctx context.Context, of *remoteSelection) (found bool, _ error) {
	b, err := of.link.Call(ctx, rpc.KindRead, 0, wire.PutUvarints(append(wire.PutUvarints(nil, of.id), wire.ReadNextPiece), 0, 0, 0))
	if err != nil {
		return false, err
	}
	d := wire.Decode(b)
	piece := newRemoteSelection(of.link, of.id, d.Count())
	piece.ctx, piece.memory = budget.Part(ctx)
	defer piece.memory.Close()
	var sel model.Selection
	if err := cmp.Or(piece.keys(&sel, d), d.End()); err != nil {
		return false, err
	}
	piece.objects = of.objects
	err = s.visitAll(sel.Series)
	of.objects = piece.objects
	return piece.total > 0, err
}

// pieceReader is the server side of a scan.
type pieceReader struct {
	ctx    context.Context
	stream *model.Stream
	next   int
}

// open is the selectFunc for one request. It returns an empty selection that owns the stream.
func (p *pieceReader) open(ctx context.Context, r model.Reader, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	streams, err := model.SelectStored(ctx, r, reqs)
	if err != nil {
		return nil, err
	}
	p.ctx = ctx
	p.stream = streams[0]
	return []*model.Selection{{Release: p.stream.Close}}, nil
}

// nextPiece serves wire.ReadNextPiece.
func (x *selection) nextPiece() (_ []byte, err error) {
	p := x.pieces
	if p == nil {
		return nil, rpc.ErrMessage
	}
	x.last.series = -1
	x.sel.Series = nil
	for ; len(x.sel.Series) == 0 && p.next < p.stream.Pieces; p.next++ {
		x.sel.Series, err = p.stream.Piece(p.ctx, p.next)
		if err != nil {
			return nil, err
		}
	}
	return appendKeys(wire.PutUvarints(nil, uint64(len(x.sel.Series))), x.sel.Series), nil
}
