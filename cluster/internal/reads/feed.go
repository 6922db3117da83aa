package reads

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// noCut is the Cut of a batch without a retention cutoff.
const noCut = math.MinInt64

// Feeder implements cluster.Node.Feeder.
func (svc *Service) Feeder() model.Feeder { return (*feeder)(svc) }

type feeder Service

// openFeeds holds the feeds of this node's subscribers.
type openFeeds struct {
	mu struct {
		sync.Mutex
		open      map[*mergedFeed]struct{}
		awaited   map[int]uint64 // the last entry, by shard; see feed_applied.go
		awaitedAt time.Time
	}
}

func (o *openFeeds) add(j *mergedFeed) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.open == nil {
		o.mu.open = map[*mergedFeed]struct{}{}
	}
	o.mu.open[j] = struct{}{}
}

func (o *openFeeds) remove(j *mergedFeed) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.mu.open, j)
}

// withMatchers returns the feeds with the same matchers.
func (o *openFeeds) withMatchers(ms []*labels.Matcher) (out []*mergedFeed) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for j := range o.mu.open {
		if slices.EqualFunc(j.req.Matchers, ms, func(a, b *labels.Matcher) bool {
			return a == b || a.Type == b.Type && a.Name == b.Name && a.Value == b.Value
		}) {
			out = append(out, j)
		}
	}
	return out
}

// mergedFeed combines the feeds of local replicas and of other nodes.
type mergedFeed struct {
	svc     *Service
	req     model.FeedRequest
	ctx     context.Context
	cancel  context.CancelCauseFunc
	release func() bool
	ready   chan struct{} // capacity 1
	failed  chan struct{} // capacity 1: a part has ended
	wg      sync.WaitGroup
	mu      struct {
		sync.Mutex
		local  localPart
		parts  []*remotePart
		batch  model.FeedBatch // data from the remote parts that has not been polled
		nextID uint32
		woken  bool // since the last Poll
		lacks  bool // some shards have no part
		err    error
	}
}

// localPart is the feed of the local replicas. It is the zero value until it is opened.
type localPart struct {
	feed   model.Feed
	shards []int
	ids    map[uint32]uint32 // maps its series IDs to those of the merged feed
	batch  model.FeedBatch
}

// Subscribe implements model.Feeder.
func (f *feeder) Subscribe(ctx context.Context, req *model.FeedRequest) (model.Feed, error) {
	svc := (*Service)(f)
	j := &mergedFeed{svc: svc, req: *req, ready: make(chan struct{}, 1), failed: make(chan struct{}, 1)}
	if j.req.Buffer <= 0 {
		j.req.Buffer = maxFeedBuffer
	}
	j.req.WakeAt = min(max(j.req.WakeAt, 1), j.req.Buffer)
	j.mu.batch.Cut = noCut
	j.ctx, j.cancel = context.WithCancelCause(ctx)
	j.release = context.AfterFunc(svc.ctx, func() { j.cancel(model.ErrClosed) })
	placed := svc.opts.Map.Raised()
	if err := j.reconcile(true); err != nil {
		j.Close()
		return nil, err
	}
	svc.feeds.add(j)
	j.wg.Go(func() { j.follow(placed) })
	ctx, cancel := context.WithTimeout(ctx, svc.opts.CommitTimeout)
	defer cancel()
	if err := j.awaitApplied(ctx, svc.feeds.awaited()); err != nil {
		j.Close()
		return nil, err
	}
	return j, nil
}

// follow adapts the parts to changes of the placement, until the feed ends.
func (j *mergedFeed) follow(placed <-chan struct{}) {
	wait := reconcileEvery
	for {
		timer := time.NewTimer(wait)
		select {
		case <-placed:
		case <-j.failed:
		case <-timer.C:
		case <-j.ctx.Done():
			timer.Stop()
			j.fail(context.Cause(j.ctx))
			j.free()
			return
		}
		timer.Stop()
		placed, wait = j.svc.opts.Map.Raised(), reconcileEvery
		if err := j.reconcile(false); err != nil {
			if wait = feedRetry; errors.Is(err, model.ErrLimit) {
				j.fail(err)
			}
			j.svc.opts.Logger.Debug("cluster: failed to subscribe a feed to some shards", "err", err)
		}
	}
}

// reconcile opens the missing parts and closes the obsolete ones. A part that is opened after the first call lacks
// the entries in between, which is reported as Reset. It repeats no sample, because its predecessor has ended, and
// its node has caught up with the leader.
func (j *mergedFeed) reconcile(first bool) error {
	j.svc.opts.Locator.AwaitSplit(j.ctx)
	here, far := j.svc.feedRoutes.locate()
	far = j.closeObsolete(far)
	if err := j.reconcileLocal(here, first); err != nil {
		return err
	}
	if err := j.reconcileRemote(far, first); err != nil {
		return err
	}
	j.mu.Lock()
	j.mu.lacks = false
	j.mu.Unlock()
	return nil
}

// reconcileRemote opens parts for remote shards. A part covers all of its shards or none. After a failure, each
// shard is tried individually, so that one without a reachable leader does not block the others.
func (j *mergedFeed) reconcileRemote(far []int, first bool) error {
	err := j.openParts(far, first)
	if err == nil || first || len(far) == 1 {
		return err
	}
	errs := make([]error, len(far))
	var wg sync.WaitGroup
	for i, s := range j.uncovered(far) {
		wg.Go(func() { errs[i] = j.openParts([]int{s}, false) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// openParts opens parts that together cover the shards. Unless first is set, each of them causes a Reset.
func (j *mergedFeed) openParts(shards []int, first bool) error {
	p := &Read{svc: j.svc, layout: j.svc.opts.Replicas.Layout()}
	if first { // a replica that cannot catch up may serve the first part, so prefer a current one
		ctx, cancel := context.WithTimeout(j.ctx, j.svc.opts.CommitTimeout)
		_, _ = p.syncAtOnce(ctx, shards) // open reports the errors
		cancel()
		p.mu.failed = nil
	}
	return p.each(j.ctx, shards, false, func(ctx context.Context, name string, of []int) error {
		err := j.open(ctx, name, of, first)
		if err == nil && !first {
			j.reset()
		}
		return err
	})
}

// uncovered returns the shards that no part covers.
func (j *mergedFeed) uncovered(shards []int) []int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(shards), func(s int) bool {
		return slices.ContainsFunc(j.mu.parts, func(x *remotePart) bool { return slices.Contains(x.shards, s) })
	})
}

// closeObsolete closes the parts that have ended, or have a shard that is not in far or has left their node. It
// returns the shards of far that no part covers.
func (j *mergedFeed) closeObsolete(far []int) []int {
	m := j.svc.opts.Map.Current()
	useless := func(x *remotePart) bool {
		return x.ended() || slices.ContainsFunc(x.shards, func(s int) bool { return !slices.Contains(far, s) || !m.Shards[s].On(x.node) })
	}
	j.mu.Lock()
	var old, kept []*remotePart
	lacking := slices.Clone(far)
	for _, x := range j.mu.parts {
		if useless(x) {
			old = append(old, x)
			continue
		}
		kept = append(kept, x)
		lacking = slices.DeleteFunc(lacking, func(s int) bool { return slices.Contains(x.shards, s) })
	}
	j.mu.parts = kept
	j.mu.lacks = j.mu.lacks || len(lacking) > 0
	j.mu.Unlock()
	for _, x := range old {
		x.cancel()
		<-x.done
	}
	return lacking
}

// reconcileLocal makes the local part cover the given shards. The old part continues until the added replicas have
// caught up with their leaders, which may take long.
func (j *mergedFeed) reconcileLocal(here []int, first bool) error {
	j.mu.Lock()
	old := j.mu.local
	if old.feed != nil && slices.Equal(old.shards, here) {
		j.mu.Unlock()
		return nil
	}
	j.mu.lacks = true
	j.mu.Unlock()
	if !first {
		came := slices.DeleteFunc(slices.Clone(here), func(s int) bool { return slices.Contains(old.shards, s) })
		if err := j.svc.catchUpWithLeaders(j.ctx, came); err != nil {
			return err
		}
	}
	if old.feed != nil {
		j.mu.Lock()
		j.mu.local = localPart{} // its successor would repeat any further samples
		j.mu.Unlock()
		old.feed.Close()
	}
	req := j.req
	req.Wake = func() { j.wake(false) }
	feed, err := j.svc.opts.Replicas.Subscribe(j.ctx, here, &req)
	if err != nil {
		return err
	}
	j.mu.Lock()
	j.mu.local = localPart{feed: feed, shards: here, ids: map[uint32]uint32{}}
	j.mu.Unlock()
	if !first {
		j.reset()
	}
	return nil
}

// reset notifies the subscriber of a gap.
func (j *mergedFeed) reset() {
	j.mu.Lock()
	j.mu.batch.Reset = true
	j.mu.Unlock()
	j.wake(false)
}

func (j *mergedFeed) fail(err error) {
	j.mu.Lock()
	if j.mu.err == nil {
		j.mu.err = err
	}
	j.mu.Unlock()
	j.wake(true)
}

// wake notifies the subscriber that there is data. Unless again is set, it does so only once between two polls.
func (j *mergedFeed) wake(again bool) {
	j.mu.Lock()
	was := j.mu.woken
	j.mu.woken = true
	j.mu.Unlock()
	if was && !again {
		return
	}
	select {
	case j.ready <- struct{}{}:
	default:
	}
	if j.req.Wake != nil {
		j.req.Wake()
	}
}

// merge adds a batch from a remote part.
func (j *mergedFeed) merge(x *remotePart, in *model.FeedBatch) error {
	j.mu.Lock()
	b := &j.mu.batch
	for _, s := range in.Series {
		x.ids[s.ID] = j.mu.nextID
		b.Series = append(b.Series, model.FeedSeries{ID: j.mu.nextID, Labels: s.Labels})
		j.mu.nextID++
	}
	for i := range in.Samples {
		id, ok := x.ids[in.Samples[i].Series]
		if !ok {
			j.mu.Unlock()
			return rpc.ErrMessage
		}
		in.Samples[i].Series = id
	}
	if b.Lost > 0 || len(b.Samples)+len(in.Samples) > j.req.Buffer {
		b.Lost += int64(len(in.Samples))
	} else {
		b.Samples = append(b.Samples, in.Samples...)
	}
	b.Lost += in.Lost
	b.Reset = b.Reset || in.Reset
	b.Cut, b.Expired = max(b.Cut, in.Cut), max(b.Expired, in.Expired)
	x.applied = in.Applied
	wake := len(b.Samples) >= j.req.WakeAt || b.Lost > 0 || b.Reset
	j.mu.Unlock()
	if wake {
		j.wake(false)
	}
	return nil
}

// Poll implements model.Feed.
func (j *mergedFeed) Poll(dst *model.FeedBatch) error {
	clear(dst.Series)
	clear(dst.Samples)
	applied := dst.Applied[:0]
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.woken = false
	*dst, j.mu.batch = j.mu.batch, model.FeedBatch{Series: dst.Series[:0], Samples: dst.Samples[:0], Cut: noCut}
	dst.Lacks = j.mu.lacks
	for _, x := range j.mu.parts {
		applied = append(applied, x.applied...)
		dst.Lacks = dst.Lacks || x.ended()
	}
	dst.Applied = applied
	if j.mu.err != nil {
		return j.mu.err
	}
	if err := j.pollLocalLocked(dst); err != nil {
		return err
	}
	slices.SortFunc(dst.Applied, func(a, b model.ShardIndex) int { return a.Shard - b.Shard })
	return nil
}

// pollLocalLocked adds the data of the local part to dst.
func (j *mergedFeed) pollLocalLocked(dst *model.FeedBatch) error {
	l := &j.mu.local
	if l.feed == nil { // it is being replaced
		return nil
	}
	if err := l.feed.Poll(&l.batch); err != nil {
		return err
	}
	for _, s := range l.batch.Series {
		l.ids[s.ID] = j.mu.nextID
		dst.Series = append(dst.Series, model.FeedSeries{ID: j.mu.nextID, Labels: s.Labels})
		j.mu.nextID++
	}
	for _, s := range l.batch.Samples {
		s.Series = l.ids[s.Series]
		dst.Samples = append(dst.Samples, s)
	}
	dst.Lost, dst.Matched = dst.Lost+l.batch.Lost, l.batch.Matched
	dst.Reset = dst.Reset || l.batch.Reset
	dst.Cut, dst.Expired = max(dst.Cut, l.batch.Cut), max(dst.Expired, l.batch.Expired)
	dst.Applied = append(dst.Applied, l.batch.Applied...)
	dst.Lacks = dst.Lacks || j.svc.anyOutOfContact(l.shards)
	return nil
}

// Next implements model.Feed.
func (j *mergedFeed) Next(ctx context.Context, dst *model.FeedBatch) error {
	for {
		if err := j.Poll(dst); err != nil || !dst.Empty() {
			return err
		}
		select {
		case <-j.ready:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Close implements model.Feed.
func (j *mergedFeed) Close() {
	j.release()
	j.cancel(model.ErrClosed)
	j.wg.Wait()
	j.free()
}

// free releases the resources of the feed.
func (j *mergedFeed) free() {
	j.svc.feeds.remove(j)
	j.mu.Lock()
	feed := j.mu.local.feed
	j.mu.Unlock()
	if feed != nil {
		feed.Close()
	}
}

// sources adds the source of each of the feed's shards to from.
func (j *mergedFeed) sources(from map[int][]Source) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, s := range j.mu.local.shards {
		from[s] = append(from[s], Source{j.svc.name, j.svc.opts.Life})
	}
	for _, x := range j.mu.parts {
		if x.ended() {
			continue
		}
		for _, s := range x.shards {
			from[s] = append(from[s], Source{x.node, x.life})
		}
	}
}

// flush waits until the feed has received all current data of its parts. It does not wait for a part that fails
// meanwhile, because that causes a Reset.
func (j *mergedFeed) flush(ctx context.Context) error {
	j.mu.Lock()
	parts := j.mu.parts
	j.mu.Unlock()
	for _, x := range parts {
		if err := x.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}
