package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Level is the consistency level of a read.
type Level = topology.Level

// Consistency levels.
const (
	// Stale reads the local replicas while they are current, and otherwise the freshest reachable ones.
	Stale = topology.Stale
	// Leader sees all writes that the leaders have committed, without confirming that they still lead.
	Leader = topology.Leader
	// Linearizable sees every write that was acknowledged before the read began.
	Linearizable = topology.Linearizable
)

// Wanted specifies the consistency and completeness that a read requires. The manual shows it and the levels under these names.
type Wanted = topology.Freshness

// Sync waits until a read can meet the requirements w, and returns the context for that read. It also returns the
// maximum age of the data, which is negative if it is unknown.
//
// If a chosen node fails afterwards, a Stale read without MaxStaleness continues on another, whose data may be
// older. Age reports that.
//
// Sync fails with ErrForeign if Applied names a shard that does not exist. It fails with model.ErrUnavailable if a
// group has no leader or no quorum before ctx ends or the commit timeout expires, unless Partial allows that.
func (n *Node) Sync(ctx context.Context, w Wanted) (context.Context, time.Duration, error) {
	unknown := func(a model.ShardIndex) bool { return a.Shard >= n.replicas.Len() }
	if slices.ContainsFunc(w.Applied, unknown) {
		if err := n.learnShards(ctx); err != nil {
			return ctx, 0, err
		}
	}
	if slices.ContainsFunc(w.Applied, unknown) {
		return ctx, 0, ErrForeign
	}
	return n.reads.Sync(ctx, w)
}

// Reader returns a reader of the whole cluster. It prefers local replicas. With a context from Sync, it meets the
// requirements of that call. With any other context, it reads at level Leader.
func (n *Node) Reader() model.Reader { return n.reads.Reader() }

// Warnings describes the data that a read with a context from Sync has omitted, and reports whether it has used an
// outdated replica without a MaxStaleness that allows it.
func Warnings(ctx context.Context) []string { return reads.Warnings(ctx) }

// Age returns the maximum age of the data that a read with a context from Sync has seen so far. It exceeds the
// result of Sync if the read has failed over to an older replica, and is negative if it is unknown.
func Age(ctx context.Context) time.Duration { return reads.Age(ctx) }

// Work sets the function that evaluates query fragments on the local shards, for this node and for others.
func (n *Node) Work(f model.FragmentFunc) { n.reads.Work(f) }

// Feeder returns a source of feeds of the whole cluster, for use with FeedReader.
//
//  1. The samples of a local shard are delivered when the local replica applies them.
//  2. The samples of other shards come from a node with a replica. So do those of a local shard while only another
//     node can reach its leader.
//  3. If a shard moves or its source fails, the feed continues from another replica, and reports a Reset.
//
// FeedRequest.MaxSeries applies per node.
func (n *Node) Feeder() model.Feeder { return n.reads.Feeder() }

// FeedReader is like Reader, except for a Select with the same matchers as open feeds of Feeder. Such a Select
// reads each shard from the source of the feeds, and returns once they include all selected samples.
//
// A local replica that has not caught up with its leader since it started must do so first, because a client that
// resumes could otherwise receive less than it already has. Select fails with model.ErrUnavailable while that is
// impossible.
func (n *Node) FeedReader() model.Reader { return n.reads.FeedReader() }

func (n *Node) readsOptions() reads.Options {
	return reads.Options{
		Map: n.clusterMap, Locator: n.shards, Freshness: n.readIndex, Liveness: n.liveness, Peers: n.peers, Replicas: n.replicas,
		Healthy: func(name string) bool { return n.Penalty(name, DutyServe) == 0 },
		Life:    n.life, Now: n.ageClock.Now, Heartbeat: n.opts.Heartbeat, LivenessTimeout: n.opts.livenessTimeout(), CommitTimeout: n.opts.CommitTimeout,
		Budget: n.opts.Budget, Fragments: n.metrics.worked, Logger: n.opts.Logger,
	}
}
