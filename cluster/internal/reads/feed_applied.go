package reads

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/shard/model"
)

// A subscriber may wait for a write (Wanted.Held). It is not enough that some replica has the write, because a feed
// may come from another one. The subscriber may also share an open feed or get a new one. All open feeds therefore
// wait for the write, and so do the feeds that are opened within feedAwaited.

// await waits until all open feeds include some committed entries.
func (o *openFeeds) await(ctx context.Context, applied model.Applied) error {
	o.mu.Lock()
	if o.mu.awaited == nil {
		o.mu.awaited = map[int]uint64{}
	}
	for _, a := range applied {
		o.mu.awaited[a.Shard] = max(o.mu.awaited[a.Shard], a.Index)
	}
	o.mu.awaitedAt = time.Now()
	open := slices.Collect(maps.Keys(o.mu.open))
	o.mu.Unlock()
	for _, j := range open {
		if err := j.awaitApplied(ctx, applied); err != nil {
			return err
		}
	}
	return nil
}

// awaited returns the entries that subscribers have recently waited for. They expire, so that a partitioned node
// can still open feeds of its data.
func (o *openFeeds) awaited() (applied model.Applied) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.mu.awaitedAt) > feedAwaited {
		return nil
	}
	for s, index := range o.mu.awaited {
		applied = append(applied, model.ShardIndex{Shard: s, Index: index})
	}
	return applied
}

// awaitApplied waits until the feed includes some entries, or has ended. Its parts may change meanwhile.
func (j *mergedFeed) awaitApplied(ctx context.Context, applied model.Applied) error {
	for _, a := range applied {
		for j.behind(a) {
			err := j.flush(ctx) // a part without matching samples reports its index only on request
			if err == nil && j.behind(a) {
				err = peers.Pause(ctx)
			}
			if err != nil {
				return fmt.Errorf("%w: the replica that serves the feed of shard %d has not applied a required write: %w", model.ErrUnavailable, a.Shard, err)
			}
		}
	}
	return nil
}

// behind reports whether the feed is open and does not include an entry yet.
func (j *mergedFeed) behind(a model.ShardIndex) bool {
	g := j.svc.opts.Locator.Replica(uint64(a.Shard))
	hereHas := g != nil && g.Applied() >= a.Index
	covers := func(b model.ShardIndex) bool { return b.Shard == a.Shard && b.Index >= a.Index }
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.mu.err != nil:
		return false
	case slices.Contains(j.mu.local.shards, a.Shard):
		return !hereHas
	}
	return !slices.ContainsFunc(j.mu.parts, func(x *remotePart) bool { return slices.ContainsFunc(x.applied, covers) })
}
