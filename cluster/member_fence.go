package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"path"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// This file is a node's part in a live recovery; see member_quorum.go.

// recoveryRequest is the body of rpc.KindRecover. It is accepted regardless of the sender's cluster ID,
// because recovery changes that ID. Without Switch, Reform or Expel, it requests a []replicaReport.
type recoveryRequest struct {
	To      raft.ServerID `json:"to"`
	Cluster string        `json:"cluster"`          // the recipient's current ID
	Shards  int           `json:"shards,omitempty"` // as far as the sender knows

	Switch *clusterSwitch `json:"switch,omitempty"`
	Reform *reform        `json:"reform,omitempty"`
	Expel  raft.ServerID  `json:"expel,omitempty"` // a survivor that has fenced the recipient
}

// clusterSwitch moves a survivor to a new cluster ID.
type clusterSwitch struct {
	Cluster string          `json:"cluster"`
	Fenced  []raft.ServerID `json:"fenced"`
}

// reform makes the recipient the only voter of a group.
type reform struct {
	Group     uint64          `json:"group"`
	Term      uint64          `json:"term"`      // the highest of all survivors
	Followers []raft.ServerID `json:"followers"` // the other survivors that hold the group
}

// replicaReport describes a replica.
type replicaReport struct {
	Group    uint64           `json:"group"`
	Term     uint64           `json:"term"`
	End      raftlog.Position `json:"end"`
	Floor    raftlog.Position `json:"floor"`   // see logrecovery.go
	Servers  []raft.Server    `json:"servers"` // the latest configuration
	Complete bool             `json:"complete"`
	Age      float64          `json:"age"`                // staleness in seconds; 0: unknown
	Abstains bool             `json:"abstains,omitempty"` // see group_votes.go
	// Waiting is set if the node cannot start until its peers have reported their logs; see logrecovery.go.
	Waiting bool `json:"waiting"`
	// Applied is the last entry that a running replica has applied.
	Applied uint64 `json:"applied,omitempty"`
	// Forks lists the shards that the node will create by applying splits. Only the metadata group has it.
	Forks []int `json:"forks,omitempty"`

	node raft.ServerID // set by the receiver
}

// visit returns links that name no cluster, and a function that closes them. A node rejects connections
// from another cluster, but accepts these for hellos, joins and recovery.
func (n *Node) visit(ctx context.Context) (_ *peers.Pool, closeLinks func()) {
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	o := n.linkOptions()
	o.Greet = func(conn net.Conn, name string) error { return greeting{Name: n.name, To: name}.send(conn) }
	o.RequireProtocol = nil
	o.Gone = func(string) {}
	return peers.NewPool(ctx, &wg, n.name, o, nil), func() { cancel(); wg.Wait() }
}

// answerRecovery handles rpc.KindRecover.
func (n *Node) answerRecovery(ctx context.Context, data []byte) ([]byte, error) {
	var r recoveryRequest
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrMessage, err)
	}
	select {
	case n.recoveryToken <- struct{}{}:
		defer func() { <-n.recoveryToken }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	switch me, waiting := n.identity.get(), n.logRecovery.tails.Load(); {
	case r.To != n.raftID || r.Cluster != me.Cluster || me.fenced():
		return nil, fmt.Errorf("%w: the identity of node %s has changed; another recovery may be running", model.ErrUnavailable, n.name)
	case n.replicas.Grow(r.Shards) != nil:
		return nil, fmt.Errorf("%w: node %s failed to add shards; see its server log", model.ErrUnavailable, n.name)
	case r.Expel != "":
		return nil, n.expel(r.Expel)
	case r.Switch != nil:
		return nil, n.switchCluster(r.Switch)
	case r.Reform == nil && waiting != nil:
		return n.storage.reportWaiting(waiting)
	case !n.started.Load() || n.starts.old.Load():
		return nil, fmt.Errorf("%w: node %s is starting; wait for it, or stop it to recover without its data", model.ErrUnavailable, n.name)
	case r.Reform != nil:
		return nil, n.reformGroup(r.Reform)
	}
	return n.reportReplicas()
}

func (n *Node) reportReplicas() ([]byte, error) {
	var forks []int
	for i := range n.replicas.Len() { // before the groups are listed, so that a concurrent fork is in one list
		if n.shards.awaitsFork(i) || n.shards.splitting.Load() > 0 && i >= n.replicas.Layout().Base && n.groups.get(uint64(i)) == nil {
			forks = append(forks, i)
		}
	}
	var reports []replicaReport
	for _, g := range n.groups.running() {
		t, err := tailOf(n.replicas.Log(), g.id, g.machine, g.store.History.Configurations(), 0)
		if err != nil {
			return nil, err
		}
		r := n.storage.reportOf(g.id, t)
		if r.Applied = g.fsm.consumed(); g.id == wire.MetaGroup {
			r.Forks = forks
		}
		if age := g.Staleness(n.ageClock.Now()); age != wire.NeverFresh {
			r.Age = age.Seconds()
		}
		reports = append(reports, r)
	}
	return json.Marshal(reports)
}

// reportWaiting is reportReplicas for a node that is in log recovery.
func (st *storage) reportWaiting(tails *tails) ([]byte, error) {
	var reports []replicaReport
	for id, t := range tails.groups {
		r := st.reportOf(id, t)
		r.Waiting = true
		reports = append(reports, r)
	}
	return json.Marshal(reports)
}

func (st *storage) reportOf(id uint64, t tail) replicaReport {
	me := st.identity.get()
	_, lost := me.Lost[id]
	r := replicaReport{Group: id, Term: t.term, End: t.end, Floor: me.Floors[id], Abstains: st.abstains(id)}
	r.Complete = me.Groups[id] == voter && !lost && !r.End.Before(r.Floor)
	if len(t.members) > 0 {
		r.Servers = t.members[len(t.members)-1].Servers()
	}
	return r
}

// hasFenced reports whether this node has fenced a member, given as a Raft ID or as the name of a node.
func (n *Node) hasFenced(who string) bool {
	id := raft.ServerID(who)
	if x, named := n.clusterMap.Current().Nodes[who]; named {
		id = wire.ServerID(who, x.Incarnation)
	}
	return slices.Contains(n.identity.get().Fenced, id)
}

// switchCluster adopts a new cluster ID. From then on, this node exchanges no Raft message with a node
// that has the old one.
func (n *Node) switchCluster(to *clusterSwitch) error {
	if to.Cluster == "" || slices.Contains(to.Fenced, n.raftID) {
		return rpc.ErrMessage
	}
	if err := n.identity.change(func(s *self) { s.Cluster, s.Fenced = to.Cluster, to.Fenced }); err != nil {
		return err
	}
	n.opts.Logger.Warn("cluster: recovery has changed the cluster ID to fence the lost nodes", "id", to.Cluster, "fenced", to.Fenced)
	n.peers.Reconnect()
	return nil
}

// reformGroup restarts the local replica of a group as its only voter, or creates an empty one. The new
// configuration is an ordinary log entry in a new term, so the replica commits its whole log, and Raft
// brings the followers into line with it. They are promoted when they have caught up.
func (n *Node) reformGroup(r *reform) error {
	if r.Group != wire.MetaGroup && r.Group >= uint64(n.replicas.Len()) || slices.Contains(r.Followers, n.raftID) {
		return rpc.ErrMessage
	}
	c := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: n.raftID, Address: raft.ServerAddress(n.name)}}}
	for _, id := range r.Followers {
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Nonvoter, ID: id, Address: raft.ServerAddress(wire.NodeName(id))})
	}
	n.opts.Logger.Warn("cluster: re-forming a Raft group that has lost its quorum from the local replica", "group", wire.GroupName(r.Group))
	log, stream := n.replicas.Log(), wal.StreamID(r.Group)
	err := n.runner.restartGroup(r.Group, func() error {
		t, err := tailOf(log, r.Group, n.storage.machine(r.Group), nil, 0)
		if err != nil {
			return err
		}
		term := max(r.Term, t.term, t.end.Term) + 1
		if err := raftlog.SpendVote(log, stream, term); err != nil {
			return err
		}
		entry := wal.Entry{Stream: stream, Index: t.end.Index + 1, Term: term, Type: uint8(raft.LogConfiguration), Data: raft.EncodeConfiguration(c)}
		if err := log.Append([]wal.Entry{entry}); err != nil {
			return err
		}
		if err := n.identity.setGroup(r.Group, voter); err != nil {
			return err
		}
		return n.identity.change(func(s *self) { // no other replica can supply what this one lacks
			s.Lost = maps.Clone(s.Lost)
			delete(s.Lost, r.Group)
		})
	})
	if err != nil {
		n.fail(fmt.Errorf("failed to re-form %s: %w", wire.GroupName(r.Group), err)) // the replica is halted
	}
	return err
}

// fenced reports whether this data directory was removed from its cluster.
func (s *self) fenced() bool { return slices.Contains(s.Fenced, wire.ServerID(s.Name, s.Incarnation)) }

// WasRemoved reports whether dir is the data directory of a node that was removed from its cluster. It returns
// false if the node's identity cannot be read, which Start reports as an error.
func WasRemoved(fsys vfs.FS, dir string) bool {
	var s self
	b, err := vfs.ReadFile(fsys, path.Join(dir, identityName))
	return err == nil && vfs.VerifyChecksum(b) == nil && json.Unmarshal(b, &s) == nil && s.fenced()
}

func errFenced(dir string) error {
	return fmt.Errorf("%.0wthis node was removed by `strandline cluster remove` or `strandline cluster recover`; to rejoin, move %s away and start with an empty data directory", ErrIdentity, dir)
}

// notifyFenced stops a fenced node whose connection was rejected. The survivors are safe without this, but
// the node would serve outdated data, and several fenced nodes could form a quorum and accept writes.
func (n *Node) notifyFenced(ctx context.Context, from *greeting) {
	ctx, cancel := context.WithTimeout(ctx, peers.HelloWait)
	defer cancel()
	for _, id := range n.identity.get().Fenced {
		if wire.NodeName(id) != from.Name || from.Address == "" {
			continue
		}
		links, closeLinks := n.visit(ctx)
		_, err := n.askRecovery(ctx, links.Link(from.Address), &recoveryRequest{To: id, Cluster: from.Cluster, Expel: n.raftID})
		closeLinks()
		n.opts.Logger.Debug("cluster: notified a fenced node", "id", id, "err", err)
	}
}

// expel permanently stops this node. If both sides of a partition were recovered, neither stops the other.
func (n *Node) expel(by raft.ServerID) error {
	if slices.Contains(n.identity.get().Fenced, by) {
		return nil
	}
	err := n.storage.fenceSelf()
	n.shards.removed.Store(true)
	n.fail(stopError{errFenced(n.opts.Dir)})
	return err
}

// fenceSelf prevents this data directory from starting again.
func (st *storage) fenceSelf() error {
	return st.identity.change(func(s *self) { s.Fenced = append(slices.Clone(s.Fenced), wire.ServerID(s.Name, s.Incarnation)) })
}

// askRecovery sends a request over a link, or to this node if the link is nil.
func (n *Node) askRecovery(ctx context.Context, link *rpc.Link, r *recoveryRequest) ([]byte, error) {
	data, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	if link == nil {
		return n.answerRecovery(ctx, data)
	}
	return link.Call(ctx, rpc.KindRecover, 0, data)
}
