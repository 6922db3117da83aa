package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/transport"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	maxFetch     = 1 << 20 // bytes of a block in one answer
	fetchesAhead = 16      // pieces of blocks on their way to this node, of all shards
	fetchTries   = 4       // of one piece
)

// fetches bring pieces of blocks from other nodes to this one, and from it to others.
type fetches struct {
	peers   *peers.Pool
	fetched prometheus.Counter // bytes
	slots   chan struct{}
	limit   *rate.Limiter // nil: none

	healLimit *rate.Limiter           // in addition to limit; nil: none
	healing   func(shard uint64) bool // reports whether healLimit applies
}

func newFetches(peers *peers.Pool, bytesPerSecond int64, fetched prometheus.Counter) *fetches {
	return &fetches{peers: peers, fetched: fetched, slots: make(chan struct{}, fetchesAhead), limit: fetchLimiter(bytesPerSecond)}
}

// fetchLimiter returns nil for an unlimited rate.
func fetchLimiter(bytesPerSecond int64) *rate.Limiter {
	if bytesPerSecond <= 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), maxFetch)
}

// blocksOf returns how to read pieces of a shard's blocks at another node. A piece is
// covered by the checksum of the frame it comes in, the whole by those in the block; a
// piece that does not come is asked for again.
func (f *fetches) blocksOf(shard uint64, from string) shard.Fetch {
	return func(ctx context.Context, name string, off int64, size int, use func([]byte) error) error {
		if f.healLimit != nil && f.healing(shard) { // without a slot, so that repairs are not delayed
			if err := f.healLimit.WaitN(ctx, size); err != nil {
				return err
			}
		}
		select {
		case f.slots <- struct{}{}:
			defer func() { <-f.slots }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		req := wire.PutUvarints(wire.PutBytes(nil, name), uint64(off), uint64(size))
		for try := 1; ; try++ {
			if f.limit != nil {
				if err := f.limit.WaitN(ctx, size); err != nil {
					return err
				}
			}
			b, frame, err := f.piece(ctx, shard, from, req)
			if err == nil {
				f.fetched.Add(float64(len(b)))
				err = use(b)
				f.peers.Buffers().Put(frame)
				return err
			}
			if try == fetchTries || !errors.Is(err, model.ErrUnavailable) || ctx.Err() != nil {
				return err
			}
			select {
			case <-time.After(rejoinPause):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
}

// piece returns a piece and, for buffers, what it lies in.
func (f *fetches) piece(ctx context.Context, shard uint64, from string, req []byte) (b, frame []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, transport.AppendWait)
	defer cancel()
	b, err = f.peers.Bulk(from).CallFor(ctx, &frame, nil, rpc.KindFetch, shard, req)
	return b, frame, err
}

// answer answers with a frame of its own, so that the piece is copied nowhere.
func (f *fetches) answer(to *rpc.Wire, id uint64, g *group, req []byte, respond func([]byte, error)) {
	frame, err := g.machine.fetch(f.peers.Buffers().Get(rpc.LargeBuffer)[:rpc.AnswerRoom], req)
	if err != nil {
		respond(nil, err)
		return
	}
	if err := to.AnswerWhole(id, frame); err != nil {
		respond(nil, err)
	}
}
