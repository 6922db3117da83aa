package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/shard/model"
)

// A subscriber may wait for a write (Wanted.Held). That some replica has it is not enough, since a
// feed may come from another. And the subscriber may share a feed that is open, or get a new one. So
// the open feeds are brought to the write, and for a while those that are opened are too.

// await returns once all open feeds have come to entries that are known to be committed.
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
		if err := j.reach(ctx, applied); err != nil {
			return err
		}
	}
	return nil
}

// awaited returns what subscribers have waited for of late. It is forgotten after that, so that a
// node which is cut off still opens feeds of what it has.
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

// reach returns once the feed has come to these entries, or has ended. Its parts may change
// meanwhile.
func (j *joinedFeed) reach(ctx context.Context, applied model.Applied) error {
	for _, a := range applied {
		for j.behind(a) {
			err := j.flush(ctx) // a part with nothing that matches tells how far it is when asked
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

// behind tells whether the feed goes on and has yet to come to an entry.
func (j *joinedFeed) behind(a model.ShardIndex) bool {
	g := j.n.groups.get(uint64(a.Shard))
	hereHas := g != nil && g.fsm.consumed() >= a.Index
	covers := func(b model.ShardIndex) bool { return b.Shard == a.Shard && b.Index >= a.Index }
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.mu.err != nil:
		return false
	case slices.Contains(j.mu.local.here, a.Shard):
		return !hereHas
	}
	return !slices.ContainsFunc(j.mu.parts, func(x *remotePart) bool { return slices.ContainsFunc(x.applied, covers) })
}
