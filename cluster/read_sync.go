package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// Level says what a read must see.
type Level int

// Levels of consistency.
const (
	// Stale reads the local replicas, unless they are still recovering from a restart.
	Stale Level = iota
	// Leader sees what the leaders have committed, as far as they know to be leaders.
	Leader
	// Linearizable sees every write that was acknowledged before the read began.
	Linearizable
)

// ParseLevel reads the name of a level.
func ParseLevel(s string) (Level, error) {
	switch s {
	case "stale":
		return Stale, nil
	case "leader":
		return Leader, nil
	case "linearizable":
		return Linearizable, nil
	}
	return 0, fmt.Errorf("%q is not stale, leader or linearizable", s)
}

// Wanted is what a read asks for.
type Wanted struct {
	Level Level
	// MaxStaleness bounds how old a Stale read may be; what is older is read as at
	// level Leader. 0: any age.
	MaxStaleness time.Duration
	// Applied are entries that must have been applied.
	Applied model.Applied
	// Partial lets a read leave out shards that nobody can be asked for; see Warnings. A node
	// that is lost while series are read that were selected there fails the read all the same.
	Partial bool
	// NoWarnings specifies that the caller cannot report warnings. A Partial read then fails
	// instead of returning data that is older than requested.
	NoWarnings bool
	// Held wants it of all replicas here that feeds come from, for those who read feeds.
	// Otherwise a shard whose leader can't be heard here may be read at another node.
	// Without Partial the feeds themselves come to Applied too, wherever they come from.
	Held bool
	// Metadata wants it of the metadata alone, which lies on every node: nothing is read of
	// shards.
	Metadata bool
}

// Sync returns once a read with the context that it returns gives what is wanted. It also returns
// the maximum age of the data of that read, which is negative if it is unknown.
//
// If a node that was chosen is lost after that, a read at level Stale without MaxStaleness goes on
// at another, whose data may be older: Age tells.
//
// Sync fails with ErrForeign if Applied names a shard that there is not. It fails with
// model.ErrUnavailable if a group has no leader or no majority within ctx and the commit timeout,
// unless Partial allows for it.
func (n *Node) Sync(ctx context.Context, w Wanted) (context.Context, time.Duration, error) {
	unknown := func(a model.ShardIndex) bool { return a.Shard >= n.replicas.Len() }
	if slices.ContainsFunc(w.Applied, unknown) && n.replicas.Level() >= engine.LevelSplits {
		if err := n.learnShards(ctx); err != nil {
			return ctx, 0, err
		}
	}
	if slices.ContainsFunc(w.Applied, unknown) {
		return ctx, 0, ErrForeign
	}
	p := &reading{n: n, wanted: w, age: &atomic.Int64{}, failedOver: &atomic.Bool{}}
	groups := []uint64{wire.MetaGroup}
	if !w.Metadata {
		groups = nil
		for s := range n.replicas.Len() {
			groups = append(groups, uint64(s))
		}
	}
	sctx, cancel := n.liveness.WithQuorum(ctx, n.opts.CommitTimeout, groups)
	defer cancel()
	age, err := p.sync(sctx)
	if err == nil && w.Held && !w.Partial && len(w.Applied) > 0 {
		err = n.feeds.await(sctx, w.Applied)
	}
	p.noteAge(age)
	return context.WithValue(ctx, readingKey{}, p), time.Duration(p.age.Load()), err
}

// sync is Sync for some of the groups that have a replica here.
func (x *readIndex) sync(ctx context.Context, w *Wanted, groups []*group) (time.Duration, error) {
	if err := x.awaitRecovery(ctx, groups); err != nil {
		return 0, err
	}
	for _, a := range w.Applied {
		for _, g := range groups {
			if g.id != uint64(a.Shard) {
				continue
			}
			if err := g.wait(ctx, a.Index); err != nil {
				return 0, err
			}
		}
	}
	level := w.Level
	if level == Stale {
		age := stalest(groups)
		if w.MaxStaleness == 0 || age <= w.MaxStaleness {
			return age, nil
		}
		level = Linearizable // one that leads, for all it knows, may be older than the bound
	}
	return 0, x.catchUp(ctx, level, groups)
}

// wait returns once the replica has come to an entry, or with ErrNoReplica if it leaves.
func (g *group) wait(ctx context.Context, index uint64) error {
	if g.fsm.consumed() >= index {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(g.ctx, func() { cancel(wire.ErrNoReplica) })()
	return g.fsm.wait(ctx, index, 0)
}

// catchUp brings groups here to where their leaders say that the level is reached.
// It asks each leading node once for all of its groups, and again for those of which
// it was none.
func (x *readIndex) catchUp(ctx context.Context, level Level, open []*group) error {
	for {
		byLeader := map[string][]*group{}
		for _, g := range open {
			leader, _ := g.raft.LeaderWithID()
			byLeader[string(leader)] = append(byLeader[string(leader)], g)
		}
		var mu sync.Mutex
		var left []*group
		eg, ectx := errgroup.WithContext(ctx)
		for leader, groups := range byLeader {
			eg.Go(func() error {
				indexes := x.ask(ectx, leader, groups, level)
				for i, g := range groups {
					if i >= len(indexes) || indexes[i] == 0 {
						mu.Lock()
						left = append(left, g)
						mu.Unlock()
					} else if err := g.wait(ectx, indexes[i]); err != nil {
						return err
					} else {
						g.recoverTo.Store(0)
					}
				}
				return nil
			})
		}
		if err := eg.Wait(); err != nil {
			return err
		}
		if open = left; len(open) == 0 {
			return nil
		}
		if peers.Pause(ctx) != nil {
			cause := context.Cause(ctx)
			if !errors.Is(cause, model.ErrUnavailable) {
				cause = fmt.Errorf("%w: %w", model.ErrUnavailable, cause)
			}
			return fmt.Errorf("%w; %s has no leader confirmed by a quorum", cause, open[0].name())
		}
	}
}
