package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// entrant is what a node says of itself that wants to enter a running cluster.
type entrant struct {
	Name        string `json:"name"`
	Incarnation string `json:"incarnation"`
	Address     string `json:"address"`
	HTTP        string `json:"http"`
	Shards      int    `json:"shards"`
	Protocol    uint64 `json:"protocol,omitempty"` // as in helloAnswer
	Level       int    `json:"level,omitempty"`    // as in helloAnswer
	Held        bool   `json:"held,omitempty"`     // as in helloAnswer

	SeriesCapacity int `json:"seriesCapacity,omitempty"` // as in placement.NodeRecord
	// Topology is recorded together with the membership, so that the node gets no vote or replica before its zone is
	// known.
	Topology placement.Topology `json:"topology"`
}

// admission is the answer: what a member knows from its beginning.
type admission struct {
	Cluster   string            `json:"cluster"`
	Members   map[string]string `json:"members"`
	Grown     bool              `json:"grown,omitempty"`
	Addresses map[string]string `json:"addresses"`
	PairLabel string            `json:"pairLabel,omitempty"`
	Level     int               `json:"level,omitempty"`  // to which the data directory must be raised
	Layout    *model.Layout     `json:"layout,omitempty"` // nil if no shard has been split
}

// enter requests a member to add this node to the cluster map. The node then replicates the metadata, and the
// shards that the map assigns to it. A new node has none.
func (b *bootstrap) enter(ctx context.Context, me *self, at string) (waits []string, _ error) {
	if last := b.storage.replicas.Log().Last(0); last > 0 {
		return nil, fmt.Errorf("%w: %s contains a WAL, but the cluster of the node at %s does not recognise this data directory; restore the node's original directory, or empty this one",
			ErrIdentity, b.opts.Dir, at)
	}
	resp, err := b.requestAdmission(ctx, me, at)
	if errors.Is(err, ErrIdentity) || errors.Is(err, errAdoptShards) {
		return nil, err
	}
	if errors.Is(err, rpc.ErrDown) {
		return []string{b.peers.Link(at).Awaited()}, nil
	}
	if err != nil {
		return []string{fmt.Sprintf("%s (%v)", at, err)}, nil
	}
	var a admission
	if err := json.Unmarshal(resp, &a); err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrMessage, err)
	}
	if a.Layout == nil { // an interrupted join of another cluster may have left a layout with splits
		a.Layout = &model.Layout{Base: b.storage.replicas.Len(), Shards: b.storage.replicas.Len()}
	}
	if err := b.storage.replicas.AdoptLayout(*a.Layout, a.PairLabel); err != nil {
		return nil, err
	}
	if err := b.storage.replicas.RaiseLevel(a.Level); err != nil {
		return nil, err
	}
	b.opts.Logger.Info("cluster: joined", "id", a.Cluster, "by", at)
	return nil, b.storage.identity.change(func(s *self) {
		s.Cluster = a.Cluster
		s.Members = a.Members
		s.Grown = a.Grown
		s.Addresses = a.Addresses
		s.Started = true
		s.Groups = map[uint64]replicaState{wire.MetaGroup: learner}
	})
}

// requestAdmission sends the join request to a member, and returns its response.
func (b *bootstrap) requestAdmission(ctx context.Context, me *self, member string) ([]byte, error) {
	peer, err := helloOn(ctx, b.peers.Link(member))
	if err != nil {
		return nil, err
	}
	if isOutdated(peer.Protocol) {
		return nil, outdatedReason(peer.Name)
	}
	if err := b.adoptClusterShards(&peer); err != nil {
		return nil, err
	}
	req, err := json.Marshal(&entrant{Name: me.Name, Incarnation: me.Incarnation, Address: b.opts.Advertise, HTTP: b.opts.HTTP, Shards: b.storage.replicas.Len(),
		Protocol: wire.ProtocolVersion, Level: b.storage.replicas.MaxLevel(), Held: b.storage.held(),
		SeriesCapacity: b.opts.SeriesCapacity, Topology: b.opts.topology()})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*b.opts.CommitTimeout)
	defer cancel()
	return b.peers.Link(member).Call(ctx, rpc.KindEnter, 0, req)
}

// answerEnter adds a node to the map: a new one, or one that has lost its data directory.
func (n *Node) answerEnter(ctx context.Context, data []byte) ([]byte, error) {
	var e entrant
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrMessage, err)
	}
	if isOutdated(e.Protocol) {
		return nil, fmt.Errorf("%w: %w", ErrIdentity, outdatedReason(e.Name))
	}
	m := n.clusterMap.Current()
	if m == nil || !m.Seeded {
		return nil, errForming
	}
	if n.registrar.wasRemoved() { // it would never learn that the other node has joined
		return nil, fmt.Errorf("%w: node %s was removed from this cluster; set cluster-join to a current member", model.ErrUnavailable, n.name)
	}
	layout := n.replicas.Layout()
	if e.Shards < layout.Base || e.Shards > layout.Shards {
		return nil, fmt.Errorf("%w: this cluster was created with %d shards, but the data directory of node %s was created with %d; empty that directory, and restart the node with shards set to %[2]d",
			ErrIdentity, layout.Base, e.Name, e.Shards)
	}
	if e.Level < m.Level.Level && e.Held {
		return nil, fmt.Errorf("%w: this cluster uses feature level %d, but max-feature-level holds node %s at level %d; raise or remove that setting",
			ErrIdentity, m.Level.Level, e.Name, e.Level)
	}
	if e.Level < m.Level.Level {
		return nil, fmt.Errorf("%w: the version of node %s does not support all Raft log entry types that this cluster uses; upgrade that node", ErrIdentity, e.Name)
	}
	was := m.Nodes[e.Name]
	if was.Incarnation != e.Incarnation || was.State == placement.StateRemoved {
		if err := n.checkMayReplace(ctx, &was, &e); err != nil {
			return nil, err
		}
		now := placement.NodeRecord{Name: e.Name, Incarnation: e.Incarnation, Address: e.Address, HTTP: e.HTTP, State: placement.StateMember, Level: m.Level.Level,
			SeriesCapacity: e.SeriesCapacity}
		if was.State == placement.StateDraining {
			now.State = placement.StateDraining
		}
		err := n.clusterMap.Change(func(c *model.RecordChange) error {
			c.Guards = append(c.Guards, model.Guard{Key: placement.LevelKey, Rev: m.Level.Rev})
			if err := putTopology(c, m, e.Name, e.Topology); err != nil {
				return err
			}
			return placement.Put(c, placement.NodePrefix+e.Name, was.Rev, &now)
		})
		if err != nil {
			return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		n.opts.Logger.Warn("cluster: a node joined", "node", e.Name, "address", e.Address, "incarnation", e.Incarnation, "was", was.Incarnation)
	}
	me := n.identity.get()
	a := admission{Cluster: me.Cluster, Members: me.Members, Grown: me.Grown, Addresses: map[string]string{n.name: n.addr}, PairLabel: n.replicas.PairLabel(), Level: m.Level.Level}
	if layout.Shards > layout.Base {
		a.Layout = &layout
	}
	for name := range m.Nodes {
		if at := n.addresses.Lookup(name); len(at) > 0 && name != e.Name {
			a.Addresses[name] = at[0]
		}
	}
	return json.Marshal(&a)
}

// checkMayReplace refuses a second node of a name while the first one is there.
func (n *Node) checkMayReplace(ctx context.Context, was *placement.NodeRecord, e *entrant) error {
	if was.Rev == 0 || was.State == placement.StateRemoved {
		return nil
	}
	if e.Name == n.name {
		return fmt.Errorf("%w: %s is the name of the node that received the join request; give the new node a different cluster-node", ErrIdentity, n.name)
	}
	there, err := n.hello(ctx, e.Name)
	if err == nil && there.Name == e.Name && there.Incarnation == was.Incarnation {
		return fmt.Errorf("%w: a node named %s is already running; give the new node a different cluster-node", ErrIdentity, e.Name)
	}
	return nil
}
