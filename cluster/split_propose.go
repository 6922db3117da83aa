package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// Split implements engine.Committer.
func (n *Node) Split(ctx context.Context, id int, payload []byte) error {
	p, err := shard.ParseSplit(payload)
	if err != nil {
		return errors.Join(rpc.ErrMessage, err)
	}
	g := n.groups.get(uint64(id))
	if g == nil {
		return wire.ErrNoReplica
	}
	if n.clusterMap.Current().Moving(id) {
		return fmt.Errorf("%w: waiting for a move of the shard to finish", model.ErrUnavailable)
	}
	if p.Child() < n.replicas.Len() { // the split is being repeated
		m, err := n.clusterMap.Fresh(ctx)
		if err != nil {
			return err
		}
		if m.Shards[p.Child()].Rev > 0 {
			payload = shard.WithoutFork(payload)
		}
	}
	if err := g.confirmSplit(ctx); err != nil {
		return err
	}
	if err := g.flushReplicas(ctx); err != nil {
		return err
	}
	f := g.raft.Apply(payload, n.opts.CommitTimeout)
	if err := until(g, f).Error(); err != nil {
		return raftError(err)
	}
	a, _ := f.Response().(applied)
	if a.err != nil {
		return a.err
	}
	n.announcements.add(g, raftlog.Position{Term: a.term, Index: f.Index()})
	if child := n.groups.get(uint64(p.Child())); child != nil {
		child.standFirst()
		n.clusterMap.Raise() // see recordShard
	}
	return nil
}

// flushReplicas flushes all reachable replicas of a group, so that the split has little left to write. It
// fails if one of them is out of disk space.
func (g *group) flushReplicas(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, splitFlushWait)
	defer cancel()
	var all errgroup.Group
	all.Go(func() error { return g.flush(ctx) })
	for _, s := range g.voters() {
		if name := string(s.Address); name != g.node.name && g.node.peers.Reachable(name) {
			all.Go(func() error {
				if _, err := g.node.peers.Link(name).Call(ctx, rpc.KindFlush, g.id, nil); errors.Is(err, model.ErrReadOnly) {
					return fmt.Errorf("node %s: %w", name, err)
				}
				return nil
			})
		}
	}
	return all.Wait()
}

// answerFlush is the other side of flushReplicas.
func (g *group) answerFlush(ctx context.Context) error {
	if g.node.replicas.Disk().ReadOnly {
		return fmt.Errorf("%w: the disk is nearly full", model.ErrReadOnly)
	}
	ctx, cancel := context.WithTimeout(ctx, splitFlushWait)
	defer cancel()
	return g.flush(ctx)
}

// standFirst starts the first election of a new group as soon as a quorum runs it, instead of after an
// election timeout. It returns when the group has a leader, or after splitWait.
func (g *group) standFirst() {
	ctx, cancel := context.WithTimeout(g.ctx, splitWait)
	defer cancel()
	voters := g.voters()
	running := make(chan struct{}, len(voters))
	var probes errgroup.Group
	defer func() { cancel(); _ = probes.Wait() }() // none returns an error
	for _, s := range voters {
		probes.Go(func() error {
			for name := string(s.Address); name != g.node.name && ctx.Err() == nil; time.Sleep(splitPoll) {
				if _, err := g.node.peers.Link(name).Call(ctx, rpc.KindLeader, g.id, nil); err == nil {
					break
				}
			}
			running <- struct{}{}
			return nil
		})
	}
	for range len(voters)/2 + 1 {
		<-running
	}
	if ctx.Err() == nil && g.leader() == "" {
		g.trans.Campaign()
	}
	for g.leader() == "" && ctx.Err() == nil {
		time.Sleep(splitPoll)
	}
}

// recordShard adds a shard that a split has created to the cluster map, if this node leads it. Until then,
// all nodes assume the placement of its parent, and some do not know of the shard.
func (rc *reconciler) recordShard(m *placement.Map, shard int) error {
	g := rc.groups.get(uint64(shard))
	if g == nil || !g.leads() {
		return wire.ErrNotLeader
	}
	record := placement.ShardRecord{Replicas: slices.Clone(m.Shards[shard].Replicas)} // one of them may have no vote yet
	for _, s := range g.voters() {                                                    // a concurrent move may have changed the parent
		record.Replicas = append(record.Replicas, string(s.Address))
	}
	record.Replicas = slices.DeleteFunc(record.Replicas, func(name string) bool { return m.Nodes[name].State == placement.StateRemoved })
	slices.Sort(record.Replicas)
	record.Replicas = slices.Compact(record.Replicas)
	return rc.clusterMap.Change(func(c *model.RecordChange) error { return placement.Put(c, placement.ShardKey(shard), 0, &record) })
}

// learnShards asks all nodes how many shards there are.
func (n *Node) learnShards(ctx context.Context) error {
	var all errgroup.Group
	for _, name := range n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining) {
		all.Go(func() error {
			if there, err := n.hello(ctx, name); err == nil {
				return n.replicas.Grow(there.shards())
			}
			return nil
		})
	}
	return all.Wait()
}

// splitStatus combines the progress that the nodes report.
func (n *Node) splitStatus(there map[string]helloAnswer) *engine.SplitStatus {
	st := n.replicas.SplitStatus()
	for name, h := range there {
		if name == n.name || h.Split == nil {
			continue
		}
		st.SharedBytes += h.Split.SharedBytes
		if st.Error == "" && h.Split.Error != "" {
			st.Error = "node " + name + ": " + h.Split.Error
		}
	}
	return &st
}

// explainBlockedSplit sets the error if the next shard has no leader, because then no node attempts to split it.
func explainBlockedSplit(st *engine.SplitStatus, next *GroupStatus) {
	switch {
	case st.Target <= st.Shards:
	case next.LacksQuorum():
		st.Error = next.Group + " has no leader, because it has no quorum"
	case next.Leader == "" && st.Error == "":
		st.Error = next.Group + " has no leader"
	}
}
