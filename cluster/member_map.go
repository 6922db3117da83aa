package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// clusterMap is the cluster's map as this node knows it: which nodes there are, where each shard
// lies, and the plan of moves.
type clusterMap struct {
	n       *Node
	now     atomic.Pointer[placement.Map]
	decoder placement.Decoder
	*changeSignal
	grew atomic.Pointer[time.Time] // when the number of shards last increased
}

// Current returns the map as this node knows it. Before it is first written, it follows from the nodes
// that bootstrapped the cluster. It has at least as many shards as the engine had before the call.
func (c *clusterMap) Current() *placement.Map {
	for {
		m := c.now.Load()
		if m == nil || len(m.Shards) >= c.n.replicas.Len() {
			return m
		}
		c.replace(m, m.Inherit(c.n.replicas.Layout()))
	}
}

// replace installs a map, unless old is no longer the current one.
func (c *clusterMap) replace(old, m *placement.Map) bool {
	if old != nil && len(m.Shards) > len(old.Shards) {
		now := time.Now()
		c.grew.Store(&now)
	}
	if !c.now.CompareAndSwap(old, m) {
		return false
	}
	c.Raise()
	return true
}

// grewAt returns when this node last learned of a split, or the zero time.
func (c *clusterMap) grewAt() time.Time {
	c.Current()
	if at := c.grew.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// read builds the map from the local records, and adds the shards that they list to the engine.
func (c *clusterMap) read() (*placement.Map, error) {
	records := c.n.replicas.Records(placement.Prefix)
	shards := c.decoder.RecordedShards(records)
	m, err := c.decoder.Read(records, max(shards, c.n.replicas.Layout().Shards)) // more than the engine has until it is loaded
	if err != nil {
		return nil, err
	}
	if err := c.n.storage.checkRecordedShards(m); err != nil {
		return nil, err
	}
	if err := c.n.replicas.Grow(shards); err != nil {
		return nil, err
	}
	return m.Inherit(c.n.replicas.Layout()), nil
}

// Holders returns the nodes that have a replica of a group.
func (c *clusterMap) Holders(id uint64) []string {
	m := c.Current()
	if id == wire.MetaGroup {
		return m.Members(placement.StateMember, placement.StateDraining)
	}
	if id >= uint64(len(m.Shards)) { // another node knows of a later split
		return nil
	}
	return m.Shards[id].Replicas
}

// load reads the map anew.
func (c *clusterMap) load() error {
	m, err := c.read()
	if err != nil {
		return err
	}
	if !m.Seeded {
		me := c.n.identity.get()
		names := slices.Sorted(maps.Keys(me.Members))
		on := names
		if len(names)+len(me.Without) <= placement.Replication { // those that were left out are to come
			on = slices.Sorted(slices.Values(slices.Concat(names, me.Without)))
		}
		m.Level.Level = engine.LevelFloor
		if me.Restored != nil {
			m.Level.Level = c.n.replicas.Level()
		}
		if me.Grown && me.founded() {
			m.Level.Level = c.n.replicas.Level()              // of the data that the cluster begins with
			if len(c.n.opts.Peers) <= placement.Replication { // those that are to come
				on = slices.Sorted(maps.Keys(c.n.opts.Peers))
			}
		}
		for i, replicas := range placement.Rendezvous(on, len(m.Shards)) {
			m.Shards[i] = placement.ShardRecord{Replicas: replicas}
		}
		for _, name := range names {
			if _, known := m.Nodes[name]; !known {
				m.Nodes[name] = placement.NodeRecord{Name: name, Incarnation: me.Members[name], State: placement.StateMember}
			}
		}
	}
	for name, x := range m.Nodes {
		if x.Address != "" {
			c.n.addresses.SetListed(name, x.Address)
		}
	}
	if own := c.n.opts.SeriesCapacity; own > 0 {
		c.n.replicas.SetMaxSeries(m.SeriesCapacity(c.n.replicas.Layout().Base, own))
	}
	for !c.replace(c.now.Load(), m) {
	}
	return nil
}

// watch is the goroutine that follows the map.
func (c *clusterMap) watch(changed <-chan struct{}, stop func()) {
	defer stop()
	for {
		select {
		case <-changed:
		case <-c.n.ctx.Done():
			return
		}
		if err := c.load(); err != nil {
			c.n.fail(fmt.Errorf("cluster map: %w", err))
			return
		}
	}
}

// Fresh returns a private copy of the map with all changes that were acknowledged before the call.
func (c *clusterMap) Fresh(ctx context.Context) (*placement.Map, error) {
	ctx, cancel := context.WithTimeout(ctx, c.n.opts.CommitTimeout)
	defer cancel()
	if _, err := c.n.readIndex.sync(ctx, &Wanted{Level: Linearizable}, []*group{c.n.groups.meta()}); err != nil {
		return nil, err
	}
	m, err := c.read()
	if err == nil && !m.Seeded {
		err = errForming
	}
	return m, err
}

// Change commits a change to the map.
func (c *clusterMap) Change(build func(*model.RecordChange) error) error {
	var r model.RecordChange
	if err := build(&r); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.n.ctx, c.n.opts.CommitTimeout)
	defer cancel()
	return c.n.ChangeRecords(ctx, &r)
}

// IgnoreConflictIf returns the outcome of a change to the map. If the response to its first attempt was lost, the
// retry conflicts with it, although the change is done. ChangeRecords detects that only until the records change
// again (see recordsMatch), which the coordinator soon causes.
func (c *clusterMap) IgnoreConflictIf(ctx context.Context, err error, done func(*placement.Map) bool) error {
	if !errors.Is(err, model.ErrConflict) {
		return err
	}
	if m, merr := c.Fresh(ctx); merr == nil && done(m) {
		return nil
	}
	return fmt.Errorf("%w: %w: the cluster was changed concurrently; check the cluster status and retry", ErrRefused, err)
}

// AsLeader returns the map with all changes of earlier metadata leaders and all completed changes of this node.
// Current lags slightly behind it.
func (c *clusterMap) AsLeader(ctx context.Context) (*placement.Map, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.ChangeWait)
	defer cancel()
	g := c.n.groups.meta()
	if err := g.fsm.wait(ctx, 0, g.raft.CurrentTerm()); err != nil {
		return nil, err
	}
	return c.read()
}

// Term returns the term in which this node leads the metadata group, which stores the map, or 0.
func (c *clusterMap) Term() uint64 { return c.n.MetadataTerm() }
