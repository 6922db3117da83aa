package app

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

var errNodeStarting = errors.New("the node is starting")

// clusterNode is the localNode of a member of a cluster.
//
// The engine and the cluster node depend on each other: the node replicates into the engine's shards, and the engine commits
// through the node. The engine therefore pauses while it opens, sends its replicas, and resumes when it receives the node.
type clusterNode struct {
	// Node is set before isStarted. The methods that may be called earlier check that first.
	*cluster.Node
	isStarted atomic.Bool
	*pairRole

	name       string
	assignment *assign.Member
	replicas   chan *engine.Replicas
	resume     chan error // the result of starting Node

	// accessCompared is set once this node has compared its access settings with those of the other nodes.
	accessCompared atomic.Bool
	// isLeaving is set by a graceful shutdown. Only the main loop uses it.
	isLeaving bool
}

func newClusterNode(c *config.Config, role *pairRole) *clusterNode {
	n := &clusterNode{pairRole: role, name: c.ClusterNode, replicas: make(chan *engine.Replicas), resume: make(chan error)}
	n.assignment = assign.New(assign.Options{Cluster: n, Node: n.name, Heartbeat: c.ClusterHeartbeat})
	return n
}

// NodeName implements topology.Node.
func (n *clusterNode) NodeName() string { return n.name }

// Now implements topology.Node.
func (n *clusterNode) Now() time.Time {
	if !n.isStarted.Load() {
		return time.Now()
	}
	return n.Node.Now()
}

// Sync implements topology.Node. It reports a consistency token from another cluster as a client error.
func (n *clusterNode) Sync(ctx context.Context, f topology.Freshness) (context.Context, time.Duration, error) {
	ctx, age, err := n.Node.Sync(ctx, f)
	if errors.Is(err, cluster.ErrForeign) {
		err = &query.Error{Kind: query.BadData, Err: err}
	}
	return ctx, age, err
}

// SyncMetadata implements topology.Node.
func (n *clusterNode) SyncMetadata(ctx context.Context) error {
	if !n.isStarted.Load() {
		return errNodeStarting
	}

	_, _, err := n.Node.Sync(ctx, topology.Freshness{Level: topology.Linearizable, Metadata: true})
	return err
}

// Warnings implements topology.Node.
func (*clusterNode) Warnings(ctx context.Context) []string { return cluster.Warnings(ctx) }

// Age implements topology.Node.
func (*clusterNode) Age(ctx context.Context) time.Duration { return cluster.Age(ctx) }

// Work implements topology.Node.
func (n *clusterNode) Work(kind topology.Kind) topology.Lease {
	if kind == topology.RuleGroups {
		return n.assignment.Work(assign.RuleGroups)
	}
	return n.assignment.Work(assign.Targets)
}

// Subscriptions implements topology.Node.
func (n *clusterNode) Subscriptions() topology.Grants { return n.assignment.Subscriptions() }

// Penalty implements assign.Cluster.
func (n *clusterNode) Penalty(member string, kind assign.Kind) int {
	if kind == assign.RuleGroups {
		return n.Node.Penalty(member, cluster.DutyRules)
	}
	return n.Node.Penalty(member, cluster.DutyScrape)
}

func (n *clusterNode) prepareEngine(o *engine.Options) error {
	o.Replicate = func(r *engine.Replicas) (engine.Committer, error) {
		n.replicas <- r
		err := <-n.resume
		return n.Node, err
	}
	return nil
}

// openStorage bootstraps, joins or rejoins the cluster. Closing the engine closes the node.
func (n *clusterNode) openStorage(ctx context.Context, starting *engine.Starting, options func() (*cluster.Options, error)) (wiring.Data, error) {
	var db *engine.DB
	opened := make(chan error, 1)
	go func() {
		var err error
		db, err = starting.Wait()
		opened <- err
	}()

	select {
	case err := <-opened: // The engine has failed before it needed the node.
		return wiring.Data{}, err
	case replicas := <-n.replicas:
		n.resume <- n.start(ctx, options, replicas) // After an error, the engine cleans up and returns it.
	}

	if err := <-opened; err != nil {
		return wiring.Data{}, err
	}
	return wiring.Data{DB: db, Stored: n.Reader(), Feeder: n.Feeder(), FeedReader: n.FeedReader()}, nil
}

func (n *clusterNode) start(ctx context.Context, options func() (*cluster.Options, error), replicas *engine.Replicas) error {
	o, err := options()
	if err != nil {
		return err
	}
	if n.Node, err = cluster.Start(ctx, o, replicas); err != nil {
		return err
	}

	n.isStarted.Store(true)
	return nil
}

func (n *clusterNode) serveQueries(q *query.Engine) { n.Node.Work(q.Fragment) }

// awaitCreation waits for the first map of the cluster, or a later one.
func (*clusterNode) awaitCreation(ctx context.Context, store model.WatchableRecordStore) error {
	changed, stop := store.WatchRecords(placement.ShardKey(0))
	defer stop()

	for len(store.Records(placement.ShardKey(0))) == 0 {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (n *clusterNode) leave() {
	n.isLeaving = true
	n.assignment.Leave()
}

func (n *clusterNode) checkReady() error {
	if !n.isStarted.Load() { // The server is not ready before its routes are mounted anyway.
		return nil
	}
	return n.Ready()
}

// readsWithoutQuorum is true for a node that is partitioned from all others, because it cannot distinguish that from their failure.
func (n *clusterNode) readsWithoutQuorum() bool {
	return n.isStarted.Load() && n.LacksQuorum() && n.CheckHealth() == nil
}

func (n *clusterNode) hasUnfitMember() bool {
	for _, record := range n.Health() {
		if record.Penalty(cluster.DutyScrape) > 0 || record.Has("targets") {
			return true
		}
	}
	return false
}

func (n *clusterNode) problems() []condition.Problem {
	return append(healthProblems(n.Node), settingProblems(n.Node)...)
}

func (n *clusterNode) installationID(*engine.DB) string { return n.ClusterID() }

func (n *clusterNode) setSeriesCapacity(_ *engine.DB, series int) { n.SetSeriesCapacity(series) }

func (n *clusterNode) member() *cluster.Node { return n.Node }
