package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/engine"
)

// bootstrap makes a node with a new data directory a member of a cluster.
type bootstrap struct {
	opts     *Options
	storage  *storage
	peers    *peers.Pool
	waitsFor func(why string) // see Node.waitsFor

	awaitsConversion func() bool // see Node.awaitsConversion
}

// run returns once this node belongs to a cluster. A new node sends a hello to all listed peers:
//
//  1. If all are new, they are the founding members. The cluster ID is derived from their incarnations, so each
//     node computes the same one.
//  2. A peer that is already a member reports the founding members. This node adopts them if its incarnation is one
//     of them.
//  3. Otherwise the cluster was bootstrapped without this node, or with an earlier incarnation of it, and this node
//     joins.
//
// A node with Options.Join has no peers, and always joins. Unavailable peers can be excluded; see
// member_without.go. Restored nodes also compare their data; see member_restore.go.
func (b *bootstrap) run(ctx context.Context) error {
	defer b.waitsFor("")
	defer b.opts.reportConversionWait(false)
	var logged time.Time
	for {
		me := b.storage.identity.get()
		if me.Cluster != "" {
			return nil
		}
		waits, err := b.attempt(ctx, &me)
		if err != nil || waits == nil {
			return err
		}
		b.waitsFor("waiting to bootstrap or join a cluster; waiting for " + strings.Join(waits, ", "))
		b.opts.reportConversionWait(b.awaitsConversion())
		if time.Since(logged) > 5*time.Second {
			b.opts.Logger.Info("cluster: waiting to bootstrap or join a cluster", "for", waits)
			logged = time.Now()
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(formWait):
		}
	}
}

// attempt returns what this node is still waiting for, or nil once it belongs to a cluster.
func (b *bootstrap) attempt(ctx context.Context, me *self) (waits []string, _ error) {
	if b.opts.Join != "" {
		return b.enter(ctx, me, b.opts.Join)
	}
	if err := b.checkAgreed(me); err != nil {
		return nil, err
	}
	found, err := b.greetPeers(ctx)
	if err != nil {
		return nil, err
	}

	switch {
	case len(found.formed) > 0 && me.Restored != nil:
		return b.joinRestored(me, found.formed)
	case len(found.formed) > 0:
		return b.joinFormed(ctx, me, found.formed)
	case len(found.outdated) > 0: // They may have a cluster, so they must not be excluded like unavailable peers.
		for _, name := range found.outdated {
			waits = append(waits, fmt.Sprintf("%s (which %v)", name, errOutdated))
		}
		return waits, nil
	}
	return b.foundCluster(me, found.unformed)
}

// respondingPeers are the listed peers that have responded to a hello. Each is in one of the fields.
type respondingPeers struct {
	formed   []self                 // members of a cluster
	unformed map[string]helloAnswer // new nodes, by name
	outdated []string               // see node_outdated.go
}

// greetPeers sends a hello to each listed peer.
func (b *bootstrap) greetPeers(ctx context.Context) (*respondingPeers, error) {
	found := &respondingPeers{unformed: map[string]helloAnswer{}}
	for _, name := range slices.Sorted(maps.Keys(b.opts.Peers)) {
		if name == b.opts.Name {
			continue
		}
		switch peer, err := helloOn(ctx, b.peers.Link(name)); {
		case err != nil: // its link reports the reason
		case peer.Name != name:
			return nil, fmt.Errorf("%w: the node at %s is %q, not %q; check cluster-peers", ErrIdentity, b.opts.Peers[name], peer.Name, name)
		case isOutdated(peer.Protocol):
			found.outdated = append(found.outdated, name)
		case peer.Cluster == "":
			found.unformed[name] = peer
		case len(found.formed) > 0 && found.formed[0].Cluster != peer.Cluster:
			return nil, fmt.Errorf("%w: node %s belongs to cluster %s, but node %s belongs to %s; check cluster-peers, or stop the node of the old cluster",
				ErrIdentity, found.formed[0].Name, found.formed[0].Cluster, name, peer.Cluster)
		default:
			found.formed = append(found.formed, peer.self)
		}
	}
	return found, nil
}

// foundCluster bootstraps a cluster with other new nodes, or returns what it is waiting for.
func (b *bootstrap) foundCluster(me *self, unformed map[string]helloAnswer) (waits []string, err error) {
	without := b.excludedPeers(me, unformed)
	if waits := restoreConflicts(me, unformed); waits != nil {
		return waits, nil
	}
	if err := b.adoptFoundersShards(unformed, without); err != nil {
		return nil, err
	}
	if err := b.checkFoundersSharding(unformed); err != nil {
		return nil, err
	}
	members := map[string]string{me.Name: me.Incarnation}
	level := b.storage.replicas.MaxLevel()
	defaults := engine.DefaultsLabels
	var others []self
	for _, name := range slices.Sorted(maps.Keys(b.opts.Peers)) {
		switch peer, answers := unformed[name]; {
		case name == me.Name || slices.Contains(without, name):
		case !answers:
			waits = append(waits, b.peers.Link(name).Awaited())
		case len(peer.Without) > 0 && !slices.Equal(peer.Without, without):
			waits = append(waits, fmt.Sprintf("%s (which excludes %s, while this node excludes %s; set the same cluster-without on all nodes)", name, listed(peer.Without), listed(without)))
		case b.mayStillAgree(&peer) && peer.BaseShards != b.storage.baseShards():
			waits = append(waits, fmt.Sprintf("%s (which has %d shards, while this node has %d; if that persists, set the same shards on all nodes and empty their data directories)",
				name, peer.BaseShards, b.storage.baseShards()))
		case shardingOf(&peer) != b.storage.sharding():
			waits = append(waits, fmt.Sprintf("%s (whose data directory was created with %v, but that of this node with %v; empty the directory of the misconfigured node and restart it with the same settings)",
				name, shardingOf(&peer), b.storage.sharding()))
		default:
			members[name] = peer.Incarnation
			others = append(others, peer.self)
			level = min(level, peer.Level)
			defaults = min(defaults, peer.Defaults)
		}
	}
	if waits == nil && len(without) > 0 {
		waits, err = b.agree(me, clusterID(members), without, others)
	}
	if waits != nil || err != nil {
		return waits, err
	}
	if me.Restored != nil { // The backup has the record of the original store, if any.
		level = 0
		defaults = 0
	}
	return nil, b.recordMembers(members, level, defaults)
}

// joinFormed joins the cluster that some peers have bootstrapped, with this node or an earlier incarnation of it.
// It tries each of them, because a removed or partitioned peer cannot admit it.
func (b *bootstrap) joinFormed(ctx context.Context, me *self, formed []self) (waits []string, _ error) {
	peer := &formed[0]
	for i := range formed {
		if formed[i].Grown || slices.Contains(formed[i].Without, me.Name) { // this peer expects more nodes
			peer = &formed[i]
		}
	}
	earlier, known := peer.Members[me.Name]
	switch {
	case earlier == me.Incarnation && slices.ContainsFunc(me.Without, func(name string) bool { return peer.Members[name] != "" }):
		return nil, fmt.Errorf("%w: cluster %s of node %s was bootstrapped with nodes that this data directory has committed to exclude (%s); empty the directory to join",
			ErrIdentity, peer.Cluster, peer.Name, listed(me.Without))
	case earlier == me.Incarnation && me.Founding != "" && me.Founding != peer.Cluster: // an older version compares only the names
		return nil, fmt.Errorf("%w: node %s bootstrapped cluster %s, but this data directory has committed to bootstrap %s; upgrade that node, and empty both data directories",
			ErrIdentity, peer.Name, peer.Cluster, me.Founding)
	case earlier == me.Incarnation:
		if clusterID(peer.Members) != peer.Cluster {
			return nil, fmt.Errorf("%w: node %s reports cluster ID %s, which does not match its members", ErrIdentity, peer.Name, peer.Cluster)
		}
		return nil, b.recordMembers(peer.Members, peer.CreationLevel, peer.CreationDefaults)
	case !known && !peer.Grown && !slices.Contains(peer.Without, me.Name):
		return nil, fmt.Errorf("%w: cluster %s was bootstrapped without node %s; start that node with cluster-join", ErrIdentity, peer.Cluster, me.Name)
	}
	for i := range formed {
		why, err := b.enter(ctx, me, formed[i].Name)
		if err != nil || why == nil {
			return nil, err
		}
		waits = append(waits, why...)
	}
	return waits, nil
}

func (b *bootstrap) recordMembers(members map[string]string, creationLevel, creationDefaults int) error {
	id := clusterID(members)
	b.opts.Logger.Info("cluster: bootstrapped", "id", id, "members", len(members))
	return b.storage.identity.change(func(s *self) {
		s.Cluster = id
		s.Members = members
		s.CreationLevel = creationLevel
		s.CreationDefaults = creationDefaults
	})
}
