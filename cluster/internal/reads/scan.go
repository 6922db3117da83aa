package reads

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// errScanFailed replaces the error of a scan that must not be retried.
var errScanFailed = errors.New("the scan has failed")

// Scan implements model.Reader. It fails over to another replica only until it has visited a series of the shard.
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
	err := s.svc.opts.Replicas.ReaderOf(s.layout, shards).Scan(ctx, s.req, s.visit)
	if err == nil && !s.svc.holdsAll(shards) { // it may have been wiped before the snapshot
		return wire.ErrNoReplica
	}
	return err
}

func (s *scan) readRemote(ctx context.Context, at Source, shard int) error {
	// HA pairs must stay together, as in model.SelectStored.
	opts := model.StreamOptions{Together: s.svc.opts.Replicas.PairLabel()}
	streams, err := s.svc.streamsAt(ctx, at, []int{shard}, []*model.SelectRequest{s.req}, opts)
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	return streams[0].EachPiece(ctx, s.req, s.visitAll)
}
