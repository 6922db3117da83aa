package forward

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// abandonedAfter is the age of a record, in milliseconds, from which other shards no longer wait for it.
const abandonedAfter = 2 * 60 * 1000

// coordinator claims, saves and releases the cursors of one destination on this node. One goroutine uses it.
type coordinator struct {
	*destination
	started      time.Time      // see startTime
	firstIndexes map[int]uint64 // the end of each log when the destination was added
	saved        time.Time
	backlogSaved time.Time
	shards       map[int]*shardState
}

// shardState is what this node knows about a shard in addition to its record.
type shardState struct {
	rev     uint64    // of the record
	changed time.Time // when this node first saw that revision
	retryAt time.Time // before which this node does not claim the shard

	// These are set while this node owns the shard. A worker that has ended is kept until its cursor is saved.
	worker   *worker
	claimed  time.Time
	asLeader bool
}

// run coordinates until ctx ends, and then stops the workers and releases their shards.
func (c *coordinator) run(ctx context.Context) {
	for {
		c.o.Shards.SetRecorded(c.o.Recorded()) // Any replica can become the owner of its shard.
		c.round(ctx)
		if !clock.Sleep(ctx, clock.Real{}, c.o.tick) {
			break
		}
	}
	for _, s := range c.shards {
		if s.worker != nil {
			s.worker.stop()
		}
	}
	for _, s := range c.shards {
		if s.worker != nil {
			<-s.worker.done
		}
	}
	records := c.load()
	c.supervise(records)
	if err := c.save(context.WithoutCancel(ctx), records); err != nil {
		c.log.Warn("failed to save the remote write cursors; some samples will be sent again", "err", err)
	} else if err := c.saveBacklog(context.WithoutCancel(ctx), c.load(), true); err != nil {
		c.log.Debug("failed to save the remote write backlog", "err", err)
	}
}

// round changes the records of all shards together, because each change is an fsync on every node. After a conflict,
// the next round sees the other node's change.
func (c *coordinator) round(ctx context.Context) {
	records := c.load()
	c.supervise(records)
	saveErr := c.save(ctx, records)
	records = c.load()
	c.publish(records)
	if err := errors.Join(saveErr, c.saveBacklog(ctx, records, false), c.claim(ctx, records)); err != nil && ctx.Err() == nil {
		c.log.Debug("failed to change the remote write cursors", "err", err)
	}
}

// load returns the records, and notes which have changed.
func (c *coordinator) load() map[int]record {
	records := loadRecords(c.o.Store, c.prefix)
	for i := range c.o.Shards.Layout().Shards {
		if c.shards[i] == nil {
			c.shards[i] = &shardState{changed: time.Now()}
		}
		if s := c.shards[i]; s.rev != records[i].rev {
			s.rev = records[i].rev
			s.changed = time.Now()
		}
	}
	return records
}

// supervise ends the workers of the shards that another node has claimed or should claim.
func (c *coordinator) supervise(records map[int]record) {
	var failure error
	if topology.InCluster(c.o.Node) {
		failure = c.takeLastingFailure(c.o.ticks(patienceTicks))
	}
	for i, s := range c.shards {
		switch {
		case s.worker == nil:
		case records[i].Owner != c.o.owner():
			s.worker.cancel(nil)
			<-s.worker.done
			s.worker = nil
		case failure != nil:
			s.worker.cancel(sendError{failure})
		case !c.o.Shards.Current(i):
			s.worker.cancel(nil)
		case !c.o.Shards.Leads(i) && (s.asLeader || time.Since(s.claimed) > c.o.ticks(fallbackTicks)):
			s.worker.stop()
		}
	}
}

// save writes the cursors that are due, and releases the shards whose workers have ended.
func (c *coordinator) save(ctx context.Context, records map[int]record) error {
	isDue := time.Since(c.saved) >= c.o.ticks(saveTicks)
	var change model.RecordChange
	var released []*shardState
	for i, s := range c.shards {
		if s.worker == nil {
			continue
		}
		hasEnded := isClosed(s.worker.done)
		if !hasEnded && !isDue {
			continue
		}
		r := records[i]
		r.cursor = s.worker.checkpoint()
		r.Saved = c.o.Node.Now().UnixMilli()
		r.Oldest = new(s.worker.oldestUndelivered())
		if _, progressed := s.worker.progress(); progressed {
			r.Error = ""
			r.Unreadable = false
		}
		c.reportProblems(&r.status)
		if hasEnded {
			r.Owner = ""
			released = append(released, s)
		}
		if hasEnded && isFailure(s.worker.err) {
			r.Error = api.Redact(s.worker.err.Error())
			r.Unreadable = !errors.As(s.worker.err, new(sendError))
		}
		putRecord(&change, c.prefix, i, r)
	}
	if err := changeRecords(ctx, c.o.Store, &change); err != nil {
		return err
	}
	if isDue {
		c.saved = time.Now()
	}
	for _, s := range released {
		c.release(s)
	}
	return nil
}

func isFailure(workerErr error) bool {
	return workerErr != nil && !errors.Is(workerErr, context.Canceled) && !errors.Is(workerErr, shard.ErrTailReplaced)
}

func (c *coordinator) release(s *shardState) {
	err := s.worker.err
	s.worker = nil
	if !isFailure(err) {
		return
	}
	pause := saveTicks
	if topology.InCluster(c.o.Node) {
		pause = pauseTicks
	}
	s.retryAt = time.Now().Add(c.o.ticks(pause))
	if !errors.As(err, new(sendError)) { // observe has logged those
		c.log.Warn("failed to read samples for remote write; retrying", "err", err)
	}
}

// publish updates the lag, and the positions of the shards that can make progress.
func (c *coordinator) publish(records map[int]record) {
	now := c.o.Node.Now().UnixMilli()
	slowest := int64(math.MaxInt64)
	lag := lagStatus{since: now, gaps: gapsOf(records)}
	var positions []position
	for i, s := range c.shards {
		r := records[i]
		p := position{at: r.Saved, oldest: *cmp.Or(r.Oldest, new(int64(noSamples)))}
		if s.worker != nil {
			r.cursor, _ = s.worker.progress()
			p = position{at: now, oldest: s.worker.oldestUndelivered()}
		}
		p.since = r.Since
		switch {
		case r.err != nil:
			r.Error = r.err.Error()
			r.Since = c.started.UnixMilli()
		case !r.exists():
			r.Since = now - time.Since(s.changed).Milliseconds()
			positions = append(positions, p) // Workers can start before the next call, and must wait for each other.
		case !r.Unreadable && (s.worker != nil || now-r.Saved < abandonedAfter || c.mayClaim(i, r)):
			slowest = min(slowest, r.Since)
			positions = append(positions, p)
		}
		if c.isPeer() { // Its history was written before it was added.
			r.Since = max(r.completeUntil(), r.Start)
		}
		r.Withheld = r.recentlyWithheld(time.UnixMilli(now))
		lag.add(r)
	}
	c.slowest.Store(slowest)
	c.positions.Store(&positions)
	c.lag.Store(&lag)
	c.metrics.lag.Set(float64(now-lag.since) / 1000)
	c.ownsMetadata.Store(c.shards[0].worker != nil)
}

// mayClaim reports whether it is this node's turn to send a shard.
func (c *coordinator) mayClaim(i int, r record) bool {
	s := c.shards[i]
	if s.worker != nil || r.err != nil || time.Now().Before(s.retryAt) || !c.o.Shards.Current(i) {
		return false
	}
	wait := 0
	if r.Owner != "" && r.Owner != c.o.owner() {
		wait += takeoverTicks
	}
	if !c.o.Shards.Leads(i) {
		wait += followerTicks
	}
	return time.Since(s.changed) >= c.o.ticks(wait)
}

// claim takes the shards that have no working owner, and starts their workers.
func (c *coordinator) claim(ctx context.Context, records map[int]record) error {
	layout := c.o.Shards.Layout()
	var change model.RecordChange
	tails := map[int]*shard.Tail{}
	cursors := map[int]cursor{}
	startTime := c.startTime(records)
	for i := range c.shards {
		r := records[i]
		if !c.mayClaim(i, r) || !r.exists() && awaitsParent(records, layout, i) {
			continue
		}
		if !r.exists() {
			r.Start = startTime
		}
		tail := c.o.Shards.Open(i, c.tailBytes(layout))
		start, ok := c.startingCursor(i, r, tail, layout)
		if !ok {
			tail.Close()
			continue
		}
		for child := max(start.Split, layout.Base); child < tail.LastSplit(); child++ {
			if layout.Parent(child) == i && !records[child].exists() {
				inherited := record{cursor: start, Saved: c.o.Node.Now().UnixMilli(), Start: r.Start}
				inherited.Split = child + 1
				putRecord(&change, c.prefix, child, inherited)
			}
		}
		start.Split = tail.LastSplit()
		r.cursor = start
		r.Owner = c.o.owner()
		r.Saved = c.o.Node.Now().UnixMilli()
		putRecord(&change, c.prefix, i, r)
		tails[i] = tail
		cursors[i] = start
	}
	err := changeRecords(ctx, c.o.Store, &change)
	if err == nil && len(records) == 0 && len(tails) > 0 && !c.isPeer() {
		c.log.Info("remote write has no saved position, so it begins with the samples that are written from now on; send earlier ones with strandline copy")
	}
	for i, tail := range tails {
		if err != nil {
			tail.Close()
			continue
		}
		s := c.shards[i]
		s.worker = startWorker(c.destination, tail, cursors[i])
		s.claimed = time.Now()
		s.asLeader = c.o.Shards.Leads(i)
	}
	return err
}
