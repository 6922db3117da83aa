package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
)

// Status describes the cluster as this node sees it. Times are in seconds.
type Status struct {
	Node      string           `json:"node"`
	Cluster   string           `json:"cluster"`
	Level     int              `json:"level"`            // of log entries that every node must understand
	Staleness float64          `json:"stalenessSeconds"` // of what lies on this node
	Nodes     []NodeStatus     `json:"nodes"`
	Peers     []PeerStatus     `json:"peers"`
	Groups    []GroupStatus    `json:"groups"`
	Plan      *placement.Plan  `json:"plan,omitempty"` // the last one
	Moves     []placement.Move `json:"moves,omitempty"`

	// LevelHold is set in the week after an upgrade, unless the feature level has been raised.
	LevelHold *engine.LevelHold `json:"levelHold,omitempty"`
	// UnderReplicated lists the shards that have too few replicas on reachable nodes.
	UnderReplicated []int `json:"underReplicated,omitempty"`
	// ZoneWarnings describes where replicas or metadata voters are not spread across zones.
	ZoneWarnings []string `json:"zoneWarnings,omitempty"`
	// DownZone is set if groups lack a quorum only because all nodes of this zone are unreachable.
	DownZone string `json:"downZone,omitempty"`
	// Healing describes when the replicas of a node that is down will be rebuilt, or why they will not. It
	// also names the members that are down and have no replicas left.
	Healing string `json:"healing,omitempty"`
	// HealingPaused reports that an operator has paused automatic plans.
	HealingPaused bool `json:"healingPaused,omitempty"`
	// Isolated reports that the responding node has the isolated setting.
	Isolated bool `json:"isolated,omitempty"`
	// Split reports the number of shards and the progress of a split. SharedBytes covers all reachable nodes.
	Split *engine.SplitStatus `json:"split,omitempty"`
	// RecommendedShards is set while a split is due, because the members cannot be balanced with the current shards.
	RecommendedShards int `json:"recommendedShards,omitempty"`
	// SettingDifferences lists the settings that must be equal on all nodes but are not.
	SettingDifferences []SettingDifference `json:"settingDifferences,omitempty"`
}

// NodeStatus describes a node of the map.
type NodeStatus struct {
	Name     string              `json:"name"`
	Address  string              `json:"address"`
	HTTP     string              `json:"http,omitempty"`
	State    placement.NodeState `json:"state"`
	Level    int                 `json:"level"` // of log entries, the newest that it is known to understand
	Answers  bool                `json:"answers"`
	Waits    string              `json:"waits,omitempty"` // for what its start does
	Replicas int                 `json:"replicas"`        // shards that the map has there
	Leads    int                 `json:"leads"`           // groups
	Bytes    int64               `json:"bytes"`           // of its replicas, on disk and in memory
	// TierBytes is the size of its replicas' blocks in the object-store tier, which is not part of Bytes.
	TierBytes int64  `json:"tierBytes,omitempty"`
	TierError string `json:"tierError,omitempty"` // a current failure of the tier
	Zone      string `json:"zone,omitempty"`
	Weight    int    `json:"weight"`
	DiskFull  bool   `json:"diskFull,omitempty"` // less than min-free-bytes is free, so the node rejects writes
	// Health is the node's health record, as the node that reports the status sees it.
	Health *Health `json:"health,omitempty"`
}

// PeerStatus describes another node.
type PeerStatus struct {
	Name      string `json:"name"`
	Address   string `json:"address"`
	Connected bool   `json:"connected"`
}

// GroupStatus describes one group, as the node From sees it: its leader if that answers.
// Without From nobody who answers has a replica, and all there is is the map's list of members.
type GroupStatus struct {
	Group     string   `json:"group"`
	From      string   `json:"from"`
	Leader    string   `json:"leader"` // empty: none is known
	Leads     bool     `json:"leads"`  // the node that was asked does
	Term      uint64   `json:"term"`
	Last      uint64   `json:"lastIndex"`
	Commit    uint64   `json:"commitIndex"`
	Applied   uint64   `json:"appliedIndex"`
	Flushed   uint64   `json:"flushedIndex"`
	Bytes     int64    `json:"bytes"`
	Staleness float64  `json:"stalenessSeconds"`
	Members   []Member `json:"members"`
	Note      string   `json:"note,omitempty"` // that of the member which From is
	// Abstains is set if the replica on From is new, and does not vote before it has caught up.
	Abstains bool `json:"abstains,omitempty"`
	// Corrupt is set if the replica on From has blocks that are known to be corrupt or missing.
	Corrupt bool `json:"corrupt,omitempty"`
	// TierBytes and TierError are those of NodeStatus, for the replica on From.
	TierBytes int64  `json:"tierBytes,omitempty"`
	TierError string `json:"tierError,omitempty"`
}

// LacksQuorum reports whether the group has no leader, and too few reachable voters to elect one.
func (g *GroupStatus) LacksQuorum() bool {
	voters, reachable := 0, 0
	for _, m := range g.Members {
		if m.Voter {
			voters++
		}
		if m.Voter && m.Answers {
			reachable++
		}
	}
	return g.Leader == "" && voters > 0 && reachable <= voters/2
}

// Member of a group; what the node itself has not said is missing.
type Member struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	Answers bool   `json:"answers"`
	Applied uint64 `json:"appliedIndex"`
	Lag     uint64 `json:"lag"` // entries behind what is committed
	Bytes   int64  `json:"bytes"`
	Note    string `json:"note,omitempty"`    // describes a replica that has diverged or was lost
	Corrupt bool   `json:"corrupt,omitempty"` // it has blocks that are known to be corrupt or missing
}

// markWaiting returns a copy of moves with Waiting set, so that clients need not parse Error. The
// stored record holds only the text of the error.
func markWaiting(moves []placement.Move) []placement.Move {
	moves = slices.Clone(moves)
	for i := range moves {
		moves[i].Waiting = strings.Contains(moves[i].Error, wire.ErrBehind.Error())
	}
	return moves
}

// Status returns the state of this node, and of the others that respond within statusWait.
func (n *Node) Status(ctx context.Context) Status {
	me := n.identity.get()
	m := n.clusterMap.Current()
	s := Status{Node: me.Name, Cluster: me.Cluster, Level: m.Level.Level, Staleness: n.Staleness().Seconds(), Plan: m.Plan, Moves: markWaiting(m.Moves)}
	said, there := n.askStatuses(ctx, m.Members(placement.StateMember, placement.StateDraining))
	s.Split = n.splitStatus(there)
	m = n.clusterMap.Current()
	s.RecommendedShards = recommendedShards(s.Split, len(m.Members(placement.StateMember)))
	for id := range groupsOf(len(m.Shards)) {
		g := joinStatuses(wire.GroupName(id), said, there, n.name)
		if g == nil {
			g = groupStatusOf(m, id)
		}
		s.Groups = append(s.Groups, *g)
	}
	explainBlockedSplit(s.Split, &s.Groups[s.Split.Next])
	for _, name := range m.Members(placement.StateMember, placement.StateDraining) {
		x := nodeStatus(m, name, said)
		x.Health = new(n.Health()[name])
		x.Waits = there[name].Waits
		x.Level = max(x.Level, there[name].Level)
		s.LevelHold = joinHolds(s.LevelHold, there[name].LevelHold)
		if p := there[name].Placement; p != nil {
			s.Healing = cmp.Or(p.Healing, s.Healing)
			x.DiskFull = p.Spare < 0
		}
		s.Nodes = append(s.Nodes, x)
		if name != me.Name {
			at := append(n.addresses.Lookup(name), "")[0]
			s.Peers = append(s.Peers, PeerStatus{Name: name, Address: at, Connected: n.peers.Reachable(name)})
		}
	}
	for i := range m.Shards {
		if m.MissingReplicas(i, s.Groups[i].hasReplicaOn) > 0 {
			s.UnderReplicated = append(s.UnderReplicated, i)
		}
	}
	s.DownZone = s.downZone()
	s.Isolated = n.opts.Isolated
	s.SettingDifferences = n.currentSettingDifferences(ctx, there)
	s.ZoneWarnings = m.ZoneWarnings(n.leaders.Voters(wire.MetaGroup))
	s.HealingPaused = m.Automation.Paused
	return s
}

// recommendedShards returns the value of Status.RecommendedShards. It is 0 while a split is in progress.
func recommendedShards(split *engine.SplitStatus, members int) int {
	if split.Target > split.Shards || !placement.SplitIsDue(split.Shards, members) {
		return 0
	}
	return placement.DefaultShards(members)
}

// hasReplicaOn reports whether a member of the group is running on the named node.
func (g *GroupStatus) hasReplicaOn(name string) bool {
	return slices.ContainsFunc(g.Members, func(m Member) bool { return m.Address == name && m.Answers })
}

// downZone returns the value of DownZone.
func (s *Status) downZone() string {
	down, zoneOf := map[string]bool{}, map[string]string{}
	for _, x := range s.Nodes {
		zoneOf[x.Name], down[x.Zone] = x.Zone, true
	}
	for _, x := range s.Nodes {
		if x.Answers || x.Zone == "" {
			delete(down, x.Zone)
		}
	}
	missing := map[string]bool{} // the zones of the missing voters
	for _, g := range s.Groups {
		for _, m := range g.Members {
			if m.Voter && !m.Answers && g.LacksQuorum() {
				missing[zoneOf[m.Address]] = true
			}
		}
	}
	for zone := range missing {
		if len(missing) == 1 && down[zone] {
			return zone
		}
	}
	return ""
}

// underReplicated returns the shards that have too few replicas on nodes that are up.
func underReplicated(m *placement.Map, up func(name string) bool) (shards []int) {
	for i := range m.Shards {
		if m.MissingReplicas(i, up) > 0 {
			shards = append(shards, i)
		}
	}
	return shards
}

// groupStatusOf is what the map says of a shard of which nobody who answers has a replica.
func groupStatusOf(m *placement.Map, id uint64) *GroupStatus {
	g := &GroupStatus{Group: wire.GroupName(id)}
	if id < uint64(len(m.Shards)) {
		for _, name := range m.Shards[id].Replicas {
			g.Members = append(g.Members, Member{ID: string(wire.ServerID(name, m.Nodes[name].Incarnation)), Address: name, Voter: true})
		}
	}
	return g
}

func nodeStatus(m *placement.Map, name string, said map[string][]GroupStatus) NodeStatus {
	x := m.Nodes[name]
	groups, answers := said[name]
	s := NodeStatus{Name: name, Address: x.Address, HTTP: x.HTTP, State: x.State, Level: x.Level, Answers: answers,
		Replicas: m.Replicas(name), Zone: m.Zone(name), Weight: m.Weight(name)}
	for i := range groups {
		s.Bytes += groups[i].Bytes
		s.TierBytes, s.TierError = s.TierBytes+groups[i].TierBytes, cmp.Or(s.TierError, groups[i].TierError)
		if groups[i].Leads {
			s.Leads++
		}
	}
	return s
}

// askStatuses asks nodes, this one too, how their replicas are, which one that is starting can't
// tell, and who they are.
func (n *Node) askStatuses(ctx context.Context, names []string) (said map[string][]GroupStatus, there map[string]helloAnswer) {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	var mu sync.Mutex
	said, there = map[string][]GroupStatus{}, map[string]helloAnswer{}
	var wg sync.WaitGroup
	for _, name := range names {
		wg.Go(func() {
			b, err := n.peers.Call(ctx, name, rpc.KindStatus, 0, nil)
			var groups []GroupStatus
			if err == nil {
				err = json.Unmarshal(b, &groups)
			}
			hello, _ := n.hello(ctx, name) // or it is down
			mu.Lock()
			defer mu.Unlock()
			if there[name] = hello; err == nil {
				said[name] = groups
			}
		})
	}
	wg.Wait()
	return said, there
}

// answerStatus says how the replicas here are.
func (n *Node) answerStatus() ([]byte, error) {
	now := n.ageClock.Now()
	groups := []GroupStatus{}
	for _, g := range n.groups.running() {
		groups = append(groups, g.status(now))
	}
	return json.Marshal(groups)
}

// joinStatuses combines the nodes' reports on a group. It returns nil if none of them knows the members.
func joinStatuses(name string, said map[string][]GroupStatus, there map[string]helloAnswer, asked string) *GroupStatus {
	by := map[string]*GroupStatus{}
	var best *GroupStatus
	leads := false
	for _, from := range slices.Sorted(maps.Keys(said)) {
		for i := range said[from] {
			g := &said[from][i]
			if g.Group != name {
				continue
			}
			by[from] = g
			leads = leads || from == asked && g.Leads
			if len(g.Members) > 0 && (best == nil || g.supersedes(best, asked)) {
				best = g
			}
		}
	}
	if best == nil {
		return nil
	}
	out := *best
	out.Leads = leads
	for i := range out.Members {
		x := &out.Members[i]
		hello, g := there[x.Address], by[x.Address]
		switch {
		case hello.Incarnation != "" && x.ID != string(wire.ServerID(x.Address, hello.Incarnation)):
			x.Note = "is lost, because the node is running with a different data directory"
		case g != nil && !(x.Voter && g.Abstains):
			x.Answers, x.Applied, x.Bytes, x.Note = true, g.Applied, g.Bytes, g.Note
			x.Corrupt = g.Corrupt
			x.Lag = out.Commit - min(out.Commit, g.Applied)
		}
	}
	return &out
}

// supersedes reports whether g is a better source for the status than other: a leader, or else the longer log.
func (g *GroupStatus) supersedes(other *GroupStatus, asked string) bool {
	if g.Leads || other.Leads {
		return g.Leads && (!other.Leads || g.Term > other.Term)
	}
	return g.Last > other.Last || g.Last == other.Last && g.From == asked
}

func (g *group) status(now time.Time) GroupStatus {
	_, leader := g.raft.LeaderWithID()
	at, _ := g.machine.mark()
	s := GroupStatus{Group: g.name(), From: g.node.name, Leader: string(leader), Leads: g.leads(), Term: g.raft.CurrentTerm(), Last: g.raft.LastIndex(),
		Commit: g.raft.CommitIndex(), Applied: g.fsm.consumed(), Flushed: at.Applied, Staleness: g.Staleness(now).Seconds(), Note: g.note(),
		Abstains: g.node.storage.abstains(g.id)}
	if g.id != wire.MetaGroup {
		replica := g.node.replicas.Shard(int(g.id))
		stats := replica.Stats()
		s.Bytes = stats.LocalBytes()
		s.Corrupt = !replica.Sound()
		s.TierBytes = stats.Objects.Bytes
		s.TierError = g.node.replicas.TierFailure(int(g.id))
	}
	if f := g.raft.GetConfiguration(); f.Error() == nil {
		for _, m := range f.Configuration().Servers {
			s.Members = append(s.Members, Member{ID: string(m.ID), Address: string(m.Address), Voter: m.Suffrage == raft.Voter})
		}
	}
	return s
}

// Down returns the HTTP addresses of the nodes that are down or still starting, by name. It returns none unless this
// node leads the metadata group.
func (n *Node) Down() map[string]string {
	if !n.LeadsMetadata() {
		return nil
	}
	m := n.clusterMap.Current()
	records := n.Health()
	down := map[string]string{}
	for _, name := range m.Members(placement.StateMember, placement.StateDraining) {
		if name != n.name && records[name].Has(health.CauseDown) {
			down[name] = m.Nodes[name].HTTP
		}
	}
	return down
}

// withoutLeader counts the groups here of which no node that answers knows a leader. One that only
// this node does not hear takes its writes by way of another.
func (n *Node) withoutLeader() int {
	unled := map[string]bool{}
	for _, g := range n.groups.running() {
		if g.leader() == "" {
			unled[g.name()] = true
		}
	}
	if len(unled) == 0 {
		return 0
	}
	said, _ := n.askStatuses(n.ctx, n.peers.Connected())
	for _, groups := range said {
		for i := range groups {
			if groups[i].Leader != "" {
				delete(unled, groups[i].Group)
			}
		}
	}
	return len(unled)
}

// Drain hands the leadership of every group to other nodes, as far as they take it
// before ctx ends, and refuses to get any.
func (n *Node) Drain(ctx context.Context) {
	n.draining.Store(true)
	n.groups.handOverAll(ctx)
}

// Hash is a hash of everything that a replica holds of a shard above the retention
// cut, in hex. Replicas at the same index have the same.
type Hash struct {
	Shard int    `json:"shard"`
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
}

// Hashes reads all shards that lie here, one after another.
func (n *Node) Hashes(ctx context.Context) ([]Hash, error) {
	out := []Hash{}
	for i := range n.replicas.Len() {
		if !n.shards.Holds(i) {
			continue
		}
		index, sum, err := n.replicas.Replica(i).Hash(ctx)
		if err != nil {
			return nil, err
		}
		if n.shards.Holds(i) {
			out = append(out, Hash{Shard: i, Index: index, Hash: fmt.Sprintf("%016x", sum)})
		}
	}
	return out, nil
}
