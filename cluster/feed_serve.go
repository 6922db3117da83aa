package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	maxServedFeeds = 8192    // of other nodes, open here
	maxFeedBuffer  = 1 << 16 // samples that wait for another node, a feed
)

// feedServer serves other nodes with feeds of the replicas here.
type feedServer struct {
	n     *Node
	feeds *peerHandles[*servedFeed]
}

func newFeedServer(n *Node) *feedServer {
	return &feedServer{n, newPeerHandles("feeds", maxServedFeeds, (*servedFeed).close)}
}

// servedFeed is one that another node has open here.
type servedFeed struct {
	shards []int
	feed   model.Feed
	memory budget.Meter  // guarded by busy, except for its Read
	kick   chan struct{} // capacity 1: there is something to tell
	idle   *time.Timer   // ends it when nobody polls
	busy   sync.Mutex    // one poll at a time
	batch  model.FeedBatch
	told   uint64 // the last nudge that was covered
	mu     struct {
		sync.Mutex
		nudge uint64
	}
}

func (x *servedFeed) wake() {
	select {
	case x.kick <- struct{}{}:
	default:
	}
}

func (x *servedFeed) close() {
	x.idle.Stop()
	x.feed.Close()
	x.memory.Read.Close()
}

// charge raises the feed's charge to cover its two buffers and a response, after the feed has been polled.
func (x *servedFeed) charge() error {
	return x.memory.GrowTo(3 * (cap(x.batch.Samples)*int(unsafe.Sizeof(model.FeedSample{})) + cap(x.batch.Series)*int(unsafe.Sizeof(model.FeedSeries{}))))
}

// open opens a feed of shards that lie here. They are brought to what their leaders
// have first, so that whoever was told of a write finds it. If these can't be asked, the
// feed begins with what is here, unless it goes on where one from elsewhere has ended: it
// would bring again what that one has brought. A recovering replica serves no feed. A node that does
// not receive a leader's heartbeats serves no feed that another could.
func (f *feedServer) open(ctx context.Context, from *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	id, buffer := d.Uvarint(), d.Uvarint()
	shards, req := d.SelectRequest()
	goesOn := len(d.B) > 0 && d.Bool()
	if err := d.End(); err != nil {
		return nil, err
	}
	if !f.n.feedRoutes.serves(shards) {
		return nil, wire.ErrNoReplica
	}
	if err := f.n.catchUpWithLeaders(ctx, shards); err != nil {
		if goesOn || f.n.anyRecovering(shards) || f.n.currentElsewhere(ctx, shards) {
			return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		f.n.opts.Logger.Debug("cluster: failed to catch up before starting a feed; using the local data", "err", err)
	}
	x := &servedFeed{shards: shards, kick: make(chan struct{}, 1)}
	var err error
	ctx, x.memory.Read = f.n.opts.Budget.Hold(ctx, peerRequest(ctx, fmt.Sprint("feed of ", req.Matchers)))
	if err = wire.CompileMatchers(x.memory.Read, req); err == nil {
		x.feed, err = f.n.replicas.Subscribe(ctx, shards, &model.FeedRequest{Matchers: req.Matchers, MaxSeries: req.MaxSeries,
			Buffer: int(min(buffer, maxFeedBuffer)), Wake: x.wake})
	}
	if err != nil {
		if x.memory.Read.Close(); tooManySeries(err) {
			return wire.PutUvarints(wire.PutBool(nil, true), f.n.life), nil
		}
		return nil, feedError(err)
	}
	x.idle = time.AfterFunc(feedIdle, func() { f.feeds.end(id, from) })
	if err := f.feeds.add(ctx, id, from, x); err != nil {
		x.close()
		return nil, err
	}
	if x.memory.Read != nil {
		context.AfterFunc(ctx, func() { f.feeds.end(id, from) }) // when the budget evicts it
	}
	if from.Ended() || !f.n.feedRoutes.serves(shards) {
		f.feeds.end(id, from)
		return nil, errFeed
	}
	return wire.PutUvarints(wire.PutBool(nil, false), f.n.life), nil
}

// feedError returns the error of a feed for another node, which reopens the feed unless it can never fit.
func feedError(err error) error {
	if errors.Is(err, model.ErrLimit) || errors.Is(err, model.ErrOverloaded) {
		return err
	}
	return fmt.Errorf("%w: %w", errFeed, err)
}

// poll waits until a feed has something to tell, or is nudged, or for feedWait.
//
// While the leader of a shard is not heard, there may be much that this node does not know of. So
// the feed ends. The other node then looks for one that hears the leader, and knows what it lacks
// while nobody does.
func (f *feedServer) poll(ctx context.Context, from *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	id := d.Uvarint()
	if err := d.End(); err != nil {
		return nil, err
	}
	x, ok := f.feeds.get(id, from)
	if !ok {
		return nil, errFeed
	}
	if !x.busy.TryLock() {
		return nil, rpc.ErrMessage
	}
	defer x.busy.Unlock()
	x.idle.Reset(feedIdle)
	timer := time.NewTimer(feedWait)
	defer timer.Stop()
	for last := false; ; {
		nudge := x.nudged()
		err := x.feed.Poll(&x.batch)
		if tooManySeries(err) {
			return wire.PutBool(nil, true), nil
		}
		if err == nil {
			err = x.charge()
		}
		if err != nil {
			return nil, feedError(err)
		}
		switch {
		case !f.n.feedRoutes.serves(x.shards):
			return nil, wire.ErrNoReplica
		case f.leaderSilent(x.shards):
			return nil, wire.ErrLeaderUnreachable
		}
		if last || nudge > x.told || !x.batch.Empty() || x.batch.Cut > noCut || x.batch.Expired != 0 {
			x.told = nudge
			return wire.PutFeedBatch(wire.PutUvarints(wire.PutBool(nil, false), nudge), &x.batch, maxFeedBytes), nil
		}
		select {
		case <-x.kick:
		case <-timer.C:
			last = true
		case <-ctx.Done():
			return nil, errFeed
		}
	}
}

// leaderSilent tells whether the leader of one of these shards has not been heard here for long.
// One that is heard and goes ahead of the replica is not meant: a feed elsewhere would be no
// faster.
func (f *feedServer) leaderSilent(shards []int) bool {
	return slices.ContainsFunc(shards, func(s int) bool {
		g := f.n.groups.get(uint64(s))
		return g == nil || !g.leads() && time.Since(g.raft.LastContact()) > feedLeaderTimeout
	})
}

func (x *servedFeed) nudged() uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.mu.nudge
}

// nudge makes a feed tell at once what it has by now.
func (f *feedServer) nudge(from *rpc.Wire, data []byte) error {
	d := wire.Decode(data)
	id, nudge := d.Uvarint(), d.Uvarint()
	if err := d.End(); err != nil {
		return err
	}
	x, ok := f.feeds.get(id, from)
	if !ok {
		return errFeed
	}
	x.mu.Lock()
	x.mu.nudge = max(x.mu.nudge, nudge)
	x.mu.Unlock()
	x.wake()
	return nil
}

// maxFeedBytes bounds the samples of one answer; what goes past it is lost to the feed.
const maxFeedBytes = 32 << 20
