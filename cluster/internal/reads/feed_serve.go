package reads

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
	maxServedFeeds = 8192    // maximum number of open feeds for other nodes
	maxFeedBuffer  = 1 << 16 // maximum number of buffered samples per feed
)

// feedServer serves feeds of the local replicas to other nodes.
type feedServer struct {
	svc   *Service
	feeds *handles[*servedFeed]
}

func newFeedServer(svc *Service) *feedServer {
	return &feedServer{svc, newHandles("feeds", maxServedFeeds, (*servedFeed).close)}
}

// servedFeed is a feed that another node has opened.
type servedFeed struct {
	shards  []int
	feed    model.Feed
	memory  budget.Meter  // guarded by busy, except for its Read
	kick    chan struct{} // capacity 1: there is data or a nudge
	idle    *time.Timer   // closes the feed if it is not polled
	busy    sync.Mutex    // one poll at a time
	batch   model.FeedBatch
	covered uint64 // the last nudge that a response has covered
	mu      struct {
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

// open opens a feed of local shards. They first catch up with their leaders, so that the feed includes all
// acknowledged writes. If that fails, the feed starts with the local data, unless
//
//  1. it replaces another feed, whose samples it would repeat,
//  2. a replica is recovering, or
//  3. another node has a current replica.
func (f *feedServer) open(ctx context.Context, from *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	id, buffer := d.Uvarint(), d.Uvarint()
	shards, req := d.SelectRequest()
	replaces := len(d.B) > 0 && d.Bool()
	if err := d.End(); err != nil {
		return nil, err
	}
	if !f.svc.feedRoutes.serves(shards) {
		return nil, wire.ErrNoReplica
	}
	if err := f.svc.catchUpWithLeaders(ctx, shards); err != nil {
		if replaces || f.svc.anyRecovering(shards) || f.svc.currentElsewhere(ctx, shards) {
			return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		f.svc.opts.Logger.Debug("cluster: failed to catch up before starting a feed; using the local data", "err", err)
	}
	x := &servedFeed{shards: shards, kick: make(chan struct{}, 1)}
	var err error
	ctx, x.memory.Read = f.svc.opts.Budget.Hold(ctx, peerRequest(ctx, fmt.Sprint("feed of ", req.Matchers)))
	if err = wire.CompileMatchers(x.memory.Read, req); err == nil {
		x.feed, err = f.svc.opts.Replicas.Subscribe(ctx, shards, &model.FeedRequest{Matchers: req.Matchers, MaxSeries: req.MaxSeries,
			Buffer: int(min(buffer, maxFeedBuffer)), Wake: x.wake})
	}
	if err != nil {
		if x.memory.Read.Close(); tooManySeries(err) {
			return wire.PutUvarints(wire.PutBool(nil, true), f.svc.opts.Life), nil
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
	if from.Ended() || !f.svc.feedRoutes.serves(shards) {
		f.feeds.end(id, from)
		return nil, errFeed
	}
	return wire.PutUvarints(wire.PutBool(nil, false), f.svc.opts.Life), nil
}

// feedError returns the error of a feed for another node, which reopens the feed unless it can never fit.
func feedError(err error) error {
	if errors.Is(err, model.ErrLimit) || errors.Is(err, model.ErrOverloaded) {
		return err
	}
	return fmt.Errorf("%w: %w", errFeed, err)
}

// poll waits until a feed has data or is nudged, but at most for feedWait.
//
// It fails if the leader of a shard is silent, because this node may be missing many writes. The other node then
// looks for a replica that is in contact with the leader, and reports the gap until it finds one.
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
		case !f.svc.feedRoutes.serves(x.shards):
			return nil, wire.ErrNoReplica
		case f.leaderSilent(x.shards):
			return nil, wire.ErrLeaderUnreachable
		}
		if last || nudge > x.covered || !x.batch.Empty() || x.batch.Cut > noCut || x.batch.Expired != 0 {
			x.covered = nudge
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

// leaderSilent reports whether the leader of one of the shards has been silent for feedLeaderTimeout. A replica
// that only lags does not count, because another node's feed would be no faster.
func (f *feedServer) leaderSilent(shards []int) bool {
	return slices.ContainsFunc(shards, func(s int) bool {
		g := f.svc.opts.Locator.Replica(uint64(s))
		return g == nil || g.LeaderSilentFor(feedLeaderTimeout)
	})
}

func (x *servedFeed) nudged() uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.mu.nudge
}

// nudge makes the pending poll of a feed respond immediately.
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

// maxFeedBytes limits the samples in one response. The rest are reported as lost.
const maxFeedBytes = 32 << 20
