package reads

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// remotePart is the part of a feed that comes from another node.
type remotePart struct {
	feed    *mergedFeed
	node    string
	life    uint64 // of the node
	shards  []int
	link    *rpc.Link
	id      uint64
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{}
	ids     map[uint32]uint32 // maps the node's series IDs to the feed's; guarded by the feed's lock, like applied
	applied model.Applied
	mu      struct {
		sync.Mutex
		nudge uint64        // the last that was sent
		seen  uint64        // the last that a response covers
		next  chan struct{} // is closed at the next response
	}
}

// open adds a part with the shards from another node. Unless first is set, it replaces an earlier part.
func (j *mergedFeed) open(ctx context.Context, name string, shards []int, first bool) error {
	x := &remotePart{feed: j, node: name, shards: shards, link: j.svc.opts.Peers.Bulk(name), id: rand.Uint64() | 1, done: make(chan struct{}), ids: map[uint32]uint32{}}
	x.mu.next = make(chan struct{})
	req := wire.PutUvarints(nil, x.id, uint64(j.req.Buffer))
	req = wire.PutSelect(req, shards, &model.SelectRequest{Matchers: j.req.Matchers, MaxSeries: j.req.MaxSeries})
	if !first {
		req = wire.PutBool(req, true)
	}
	cctx, cancel := context.WithTimeout(ctx, j.svc.opts.CommitTimeout)
	defer cancel()
	b, err := x.link.Call(cctx, rpc.KindFeed, splitsOf(j.svc.opts.Replicas.Layout()), req)
	if err != nil {
		x.closeRemote()
		return err
	}
	d := wire.Decode(b)
	over := d.Bool()
	x.life = d.Uvarint()
	if err := d.End(); err != nil {
		return err
	}
	if over {
		return x.limitError()
	}
	x.ctx, x.cancel = context.WithCancel(j.ctx)
	j.mu.Lock()
	j.mu.parts = append(j.mu.parts[:len(j.mu.parts):len(j.mu.parts)], x)
	j.mu.Unlock()
	j.wg.Go(x.run)
	return nil
}

func (x *remotePart) limitError() error {
	return &model.LimitError{What: "series", Limit: int64(x.feed.req.MaxSeries), Flag: "live-max-series"}
}

// run polls the other node until the part ends.
func (x *remotePart) run() {
	defer x.closeRemote()
	err := x.fetch()
	x.feed.svc.opts.Logger.Debug("cluster: feed from a node ended", "from", x.node, "shards", x.shards, "err", err)
	x.cancel()
	close(x.done)
	if errors.Is(err, model.ErrLimit) {
		x.feed.fail(err)
	}
	select {
	case x.feed.failed <- struct{}{}:
	default:
	}
}

func (x *remotePart) fetch() error {
	var batch model.FeedBatch
	for {
		b, err := x.link.Call(x.ctx, rpc.KindFeedPoll, 0, wire.PutUvarints(nil, x.id))
		if err != nil {
			return err
		}
		d := wire.Decode(b)
		if d.Bool() {
			return x.limitError()
		}
		nudge := d.Uvarint()
		batch = model.FeedBatch{Series: batch.Series[:0], Samples: batch.Samples[:0]}
		d.FeedBatch(&batch)
		if err := d.End(); err != nil {
			return err
		}
		if err := x.feed.merge(x, &batch); err != nil {
			return err
		}
		x.mu.Lock()
		x.mu.seen = max(x.mu.seen, nudge)
		close(x.mu.next)
		x.mu.next = make(chan struct{})
		x.mu.Unlock()
	}
}

// closeRemote closes the feed on the other node.
func (x *remotePart) closeRemote() {
	x.link.Start(rpc.KindFeedClose, 0, wire.PutUvarints(nil, x.id), func([]byte, error) {})
}

// ended reports whether the part delivers no more data.
func (x *remotePart) ended() bool { return x.ctx.Err() != nil }

// flush waits until the data that the node had at the time of the call has arrived, or the part has ended.
func (x *remotePart) flush(ctx context.Context) error {
	x.mu.Lock()
	x.mu.nudge++
	nudge := x.mu.nudge
	x.mu.Unlock()
	x.link.Start(rpc.KindFeedNudge, 0, wire.PutUvarints(nil, x.id, nudge), func([]byte, error) {})
	for {
		x.mu.Lock()
		seen, next := x.mu.seen, x.mu.next
		x.mu.Unlock()
		if seen >= nudge {
			return nil
		}
		select {
		case <-next:
		case <-x.done:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
