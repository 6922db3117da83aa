package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// Live recovery restores the groups that have lost their quorum, while the surviving nodes keep running.
// It needs no quorum itself, so it is driven by whichever node receives the request:
//
//  1. The members that respond are the survivors. The others are lost, as the operator confirms.
//  2. Every survivor durably adopts a new cluster ID. All versions reject nodes of another cluster, so a
//     lost node that returns cannot vote or replicate. The new ID also selects a new store in the bucket.
//  3. The survivors report their logs again, which the lost nodes can no longer change. A survivor that was
//     waiting for the lost nodes in log recovery can start first.
//  4. If the metadata group has no quorum, the survivor with the most advanced log becomes its only voter.
//  5. The lost nodes are removed from the map.
//  6. Each shard without a quorum is re-formed as in step 4.
//
// Steps 5 and 6 are repeated until the re-formed shards have applied their logs, because these may contain splits.
//
// No group is re-formed before all survivors have completed step 2. Each run derives its work from the state
// of the survivors, so an interrupted recovery is completed by running it again on any of them. A node that
// was fenced by an earlier run stays lost, even if it responds.

// QuorumRecovery describes a live recovery.
type QuorumRecovery struct {
	// ID identifies the lost nodes and the groups. It is empty if there is nothing to recover.
	ID     string           `json:"id"`
	Lost   []string         `json:"lost,omitempty"`   // the nodes that are removed
	Groups []RecoveredGroup `json:"groups,omitempty"` // those without a quorum
}

// RecoveredGroup describes a group that has lost its quorum, and the replica from which it is re-formed.
type RecoveredGroup struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	// Last is the last log entry that is kept. It is 0 if no data survives.
	Last uint64 `json:"lastIndex"`
	// Complete is false if the replica was still being copied or repaired, so that older data may be missing.
	Complete bool `json:"complete"`
	// Staleness is the time since the replica last had every acknowledged write. It is 0 if that is unknown.
	Staleness float64 `json:"stalenessSeconds"`
}

// quorumRecovery is one run of a live recovery.
type quorumRecovery struct {
	n         *Node
	links     *peers.Pool
	survivors map[raft.ServerID]string // the cluster ID of each
	lost      []string
	fenced    []raft.ServerID
	resumed   bool                       // an earlier run was interrupted
	reports   map[uint64][]replicaReport // by group, the most advanced first
	layout    model.Layout               // that all survivors had when they reported
}

// PlanRecovery returns what RecoverQuorum would do, and changes nothing.
func (n *Node) PlanRecovery(ctx context.Context) (*QuorumRecovery, error) {
	return n.withRecovery(ctx, func(_ context.Context, r *quorumRecovery) (*QuorumRecovery, error) { return r.plan(), nil })
}

// RecoverQuorum permanently removes the nodes that are unreachable, and re-forms each group that has lost its
// quorum from its most advanced surviving replica. Writes that only the removed nodes have are lost. id must
// be the result of PlanRecovery; it fails with ErrRefused if the plan has changed. After any other error,
// plan and run the recovery again.
func (n *Node) RecoverQuorum(ctx context.Context, id string) (*QuorumRecovery, error) {
	return n.withRecovery(ctx, func(ctx context.Context, r *quorumRecovery) (*QuorumRecovery, error) {
		switch p := r.plan(); {
		case p.ID == "":
			return nil, fmt.Errorf("%w: every Raft group has a quorum, so there is nothing to recover", ErrRefused)
		case p.ID != id:
			return nil, fmt.Errorf("%w: the recovery plan is %s, not %q; review it again", ErrRefused, p.ID, id)
		}
		p, err := r.run(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: the recovery is incomplete, run it again: %w", model.ErrUnavailable, err)
		}
		return p, nil
	})
}

func (n *Node) withRecovery(ctx context.Context, do func(context.Context, *quorumRecovery) (*QuorumRecovery, error)) (*QuorumRecovery, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryWait)
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()
	links, closeLinks := n.visit(ctx)
	defer closeLinks()
	r, m := &quorumRecovery{n: n, links: links, survivors: map[raft.ServerID]string{}}, n.clusterMap.Current()
	if !m.Seeded {
		return nil, errForming
	}
	if err := r.findSurvivors(ctx, m); err != nil {
		return nil, err
	}
	if err := r.collect(ctx); err != nil {
		return nil, err
	}
	for _, report := range r.reports[wire.MetaGroup] {
		for _, s := range report.Servers {
			if _, known := m.Nodes[string(s.Address)]; !known {
				return nil, errOutdatedMap(n.name, string(s.Address))
			}
		}
	}
	return do(ctx, r)
}

func errOutdatedMap(here, other string) error {
	return fmt.Errorf("%w: node %s has outdated information about node %s; send the request to another node", ErrRefused, here, other)
}

// greet returns the hellos of the nodes that respond.
func (r *quorumRecovery) greet(ctx context.Context, names []string) map[string]helloAnswer {
	hellos := map[string]helloAnswer{r.n.name: r.n.sayHello(r.n.name)}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, name := range peers.Without(names, r.n.name) {
		wg.Go(func() {
			if hello, err := helloOn(ctx, r.links.Link(name)); err == nil {
				mu.Lock()
				defer mu.Unlock()
				hellos[name] = hello
			}
		})
	}
	wg.Wait()
	return hellos
}

// findSurvivors divides the members into survivors and lost nodes.
func (r *quorumRecovery) findSurvivors(ctx context.Context, m *placement.Map) error {
	names, me := m.Members(placement.StateMember, placement.StateDraining), r.n.identity.get()
	hellos := r.greet(ctx, names)
	for name, hello := range hellos {
		if hello.Incarnation == m.Nodes[name].Incarnation && !slices.Contains(me.Fenced, wire.ServerID(name, hello.Incarnation)) {
			r.fenced = append(r.fenced, hello.Fenced...)
			if err := r.n.replicas.Grow(hello.shards()); err != nil {
				return err
			}
		}
	}
	if r.n.registrar.wasRemoved() || slices.Contains(r.fenced, r.n.raftID) {
		return fmt.Errorf("%w: node %s was removed from the cluster; send the request to another node", ErrRefused, r.n.name)
	}
	for _, name := range names {
		id := wire.ServerID(name, m.Nodes[name].Incarnation)
		switch hello, responds := hellos[name]; {
		case slices.Contains(r.fenced, id):
			r.lost = append(r.lost, name)
			r.resumed = true
		case hello.Incarnation == m.Nodes[name].Incarnation:
			r.survivors[id] = hello.Cluster
			r.resumed = r.resumed || hello.Cluster != me.Cluster
		case hello.Cluster == me.Cluster:
			return errOutdatedMap(r.n.name, name)
		default: // down, or running with another data directory
			for other, hello := range hellos {
				if !responds && slices.Contains(hello.Connected, name) {
					return fmt.Errorf("%w: node %s did not respond, but node %s is still connected to it; retry, or stop it if it is to be removed", ErrRefused, name, other)
				}
			}
			r.lost = append(r.lost, name)
		}
	}
	for name, x := range m.Nodes {
		if id := wire.ServerID(name, x.Incarnation); r.survivors[id] == "" {
			r.fenced = append(r.fenced, id)
		}
	}
	slices.Sort(r.fenced)
	r.fenced = slices.Compact(r.fenced)
	return nil
}

// ask sends a request to a survivor.
func (r *quorumRecovery) ask(ctx context.Context, id raft.ServerID, req recoveryRequest) ([]byte, error) {
	var link *rpc.Link
	if id != r.n.raftID {
		link = r.links.Link(wire.NodeName(id))
	}
	req.To, req.Cluster, req.Shards = id, r.survivors[id], r.layout.Shards
	b, err := r.n.askRecovery(ctx, link, &req)
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", wire.NodeName(id), err)
	}
	return b, nil
}

// collect requests the reports of all survivors.
func (r *quorumRecovery) collect(ctx context.Context) error {
	r.reports, r.layout = map[uint64][]replicaReport{}, r.n.replicas.Layout()
	for _, id := range slices.Sorted(maps.Keys(r.survivors)) {
		b, err := r.ask(ctx, id, recoveryRequest{})
		if err != nil {
			return err
		}
		var reports []replicaReport
		if err := json.Unmarshal(b, &reports); err != nil {
			return fmt.Errorf("%w: %w", rpc.ErrMessage, err)
		}
		for _, x := range reports {
			x.node = id
			r.reports[x.Group] = append(r.reports[x.Group], x)
		}
	}
	for id := range r.reports {
		if id != wire.MetaGroup && id >= uint64(r.layout.Shards) { // a survivor has split a shard
			if err := r.n.replicas.Grow(int(id) + 1); err != nil {
				return err
			}
			return r.collect(ctx)
		}
	}
	for _, reports := range r.reports {
		slices.SortStableFunc(reports, func(a, b replicaReport) int { return int(one(a.End.Before(b.End)) - one(b.End.Before(a.End))) })
	}
	return nil
}

// collectStarted is like collect, but fails while a survivor is in log recovery.
func (r *quorumRecovery) collectStarted(ctx context.Context) error {
	if err := r.collect(ctx); err != nil {
		return err
	}
	for _, x := range r.reports[wire.MetaGroup] {
		if x.Waiting {
			return fmt.Errorf("node %s is still starting; see its server log", wire.NodeName(x.node))
		}
	}
	return nil
}

// hasQuorum reports whether one of the replicas can win an election with the votes of the others.
func hasQuorum(reports []replicaReport) bool {
	reports = slices.DeleteFunc(slices.Clone(reports), func(x replicaReport) bool { return x.Waiting || x.Abstains })
	return slices.ContainsFunc(reports, func(candidate replicaReport) bool {
		c := raft.Configuration{Servers: candidate.Servers}
		if state := suffrageIn(&c, candidate.node); state == nil || *state != voter || candidate.End.Before(candidate.Floor) {
			return false
		}
		members := raftlog.Configuration{Data: raft.EncodeConfiguration(c)}
		return members.HasMajority(func(id raft.ServerID) bool {
			return slices.ContainsFunc(reports, func(x replicaReport) bool {
				return x.node == id && !candidate.End.Before(x.End) && !candidate.End.Before(x.Floor)
			})
		})
	})
}

// source returns the replica from which a group is re-formed. If there is none, it assigns the group to a
// survivor.
func (r *quorumRecovery) source(id uint64) replicaReport {
	if reports := r.reports[id]; len(reports) > 0 {
		return reports[0]
	}
	survivors := slices.Sorted(maps.Keys(r.survivors))
	return replicaReport{node: survivors[id%uint64(len(survivors))]}
}

// hasData reports whether any survivor has a replica of a group that is not empty.
func (r *quorumRecovery) hasData(id uint64) bool { return r.source(id).End.Index > 0 }

// followsParent reports whether a shard without a quorum must wait, because a split may still create replicas
// of it.
func (r *quorumRecovery) followsParent(shard int) bool {
	if shard < r.layout.Base || shard >= r.layout.Shards || hasQuorum(r.reports[uint64(shard)]) {
		return false
	}
	forks := func(x replicaReport) bool { return slices.Contains(x.Forks, shard) }
	return slices.ContainsFunc(r.reports[wire.MetaGroup], forks) || !r.hasData(uint64(shard)) && !hasQuorum(r.reports[uint64(r.layout.Parent(shard))])
}

// origin is like source, but returns the replica of an ancestor if only that still has a shard's series.
func (r *quorumRecovery) origin(id uint64) replicaReport {
	for _, x := range r.reports[wire.MetaGroup] {
		if !r.hasData(id) && slices.Contains(x.Forks, int(id)) {
			return r.origin(uint64(r.layout.Parent(int(id))))
		}
	}
	return r.source(id)
}

func (r *quorumRecovery) plan() *QuorumRecovery {
	p, sum := &QuorumRecovery{Lost: r.lost}, sha256.New()
	fmt.Fprintln(sum, r.lost)
	for id := range groupsOf(r.layout.Shards) {
		if x := r.origin(id); !hasQuorum(r.reports[id]) {
			p.Groups = append(p.Groups, RecoveredGroup{Group: wire.GroupName(id), Node: wire.NodeName(x.node), Last: x.End.Index, Complete: x.Complete, Staleness: x.Age})
			fmt.Fprintln(sum, id, x.node)
		}
	}
	if len(p.Groups) == 0 && !r.resumed {
		return &QuorumRecovery{}
	}
	p.ID = hex.EncodeToString(sum.Sum(nil)[:6])
	return p
}

// run performs steps 2 to 6, and waits until every group has a leader.
func (r *quorumRecovery) run(ctx context.Context) (*QuorumRecovery, error) {
	var random [8]byte
	if _, err := rand.Read(random[:]); err != nil {
		return nil, err
	}
	to := &clusterSwitch{Cluster: hex.EncodeToString(random[:]), Fenced: r.fenced}
	for _, id := range slices.Sorted(maps.Keys(r.survivors)) {
		if _, err := r.ask(ctx, id, recoveryRequest{Switch: to}); err != nil {
			return nil, err
		}
		r.survivors[id] = to.Cluster
	}
	if err := peers.Retry(ctx, func() error { return r.collectStarted(ctx) }); err != nil {
		return nil, err
	}
	p := r.plan()
	if err := r.reform(ctx, wire.MetaGroup); err != nil {
		return nil, err
	}
	if err := r.reformShards(ctx); err != nil {
		return nil, err
	}
	for id := range r.n.storage.allGroups() {
		if err := peers.Retry(ctx, func() error { _, err := r.n.membership.View(ctx, id); return err }); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// reformShards performs steps 5 and 6.
func (r *quorumRecovery) reformShards(ctx context.Context) error {
	ends := map[uint64]uint64{} // of the re-formed logs
	for first := true; ; first = false {
		var due []uint64
		var waiting error
		for i := range r.layout.Shards {
			switch id := uint64(i); {
			case r.followsParent(i):
				waiting = fmt.Errorf("shard %d has not been split from shard %d yet", i, r.layout.Parent(i))
			case !hasQuorum(r.reports[id]):
				due, ends[id] = append(due, id), r.source(id).End.Index
			case !slices.ContainsFunc(r.reports[id], func(x replicaReport) bool { return x.Applied >= ends[id] }):
				waiting = fmt.Errorf("shard %d has not applied its log yet", i)
			}
		}
		if first || len(due) > 0 {
			if err := peers.Retry(ctx, func() error { return r.updateMap(ctx) }); err != nil {
				return err
			}
		} else if waiting == nil {
			return nil
		}
		for _, id := range due {
			if err := r.reform(ctx, id); err != nil {
				return err
			}
		}
		select {
		case <-time.After(recoveryPoll):
		case <-ctx.Done():
			return cmp.Or(waiting, context.Cause(ctx))
		}
		if err := r.collect(ctx); err != nil {
			return err
		}
	}
}

// reform re-forms a group unless it has a quorum.
func (r *quorumRecovery) reform(ctx context.Context, id uint64) error {
	if hasQuorum(r.reports[id]) {
		return nil
	}
	source, req := r.source(id).node, &reform{Group: id}
	for _, x := range r.reports[id] {
		req.Term = max(req.Term, x.Term, x.End.Term, x.Floor.Term)
		if x.node != source {
			req.Followers = append(req.Followers, x.node)
		}
	}
	_, err := r.ask(ctx, source, recoveryRequest{Reform: req})
	return err
}

// updateMap removes the lost nodes, assigns each shard without a quorum to its source, and ends the moves that
// involve either.
func (r *quorumRecovery) updateMap(ctx context.Context) error {
	m, err := r.n.clusterMap.Fresh(ctx)
	if err != nil {
		return err
	}
	lost := func(name string) bool {
		return slices.Contains(r.fenced, wire.ServerID(name, m.Nodes[name].Incarnation))
	}
	return r.n.clusterMap.Change(func(c *model.RecordChange) error {
		c.Guards = append(c.Guards, model.Guard{Key: placement.PlanKey, Rev: m.Plan.Revision()})
		for _, name := range m.Members(placement.StateMember, placement.StateDraining) {
			x := m.Nodes[name]
			if !lost(name) {
				if r.survivors[wire.ServerID(name, x.Incarnation)] == "" {
					return fmt.Errorf("node %s has joined since the recovery was planned", name)
				}
				continue
			}
			x.State = placement.StateRemoved
			if err := placement.Put(c, placement.NodePrefix+name, x.Rev, &x); err != nil {
				return err
			}
		}
		return r.putShards(c, m, lost)
	})
}

func (r *quorumRecovery) putShards(c *model.RecordChange, m *placement.Map, lost func(name string) bool) error {
	for i, x := range m.Moves {
		if x.Ended() || !lost(x.From) && !lost(x.To) && hasQuorum(r.reports[uint64(x.Shard)]) {
			continue
		}
		if m.Shards[x.Shard].Learner == x.To {
			m.Shards[x.Shard].Learner = ""
		}
		x.Phase, x.Error = placement.PhaseUndone, ""
		if err := placement.Put(c, placement.MoveKey(i), x.Rev, &x); err != nil {
			return err
		}
	}
	for i, s := range m.Shards[:r.layout.Shards] {
		if r.followsParent(i) && !r.hasData(uint64(i)) { // the split may then fill it; see Node.Split
			c.Changes = append(c.Changes, model.Change{Key: placement.ShardKey(i), Delete: true})
			continue
		}
		s.Replicas = slices.DeleteFunc(slices.Clone(s.Replicas), lost)
		if source := wire.NodeName(r.source(uint64(i)).node); !s.On(source) && (len(s.Replicas) == 0 || !hasQuorum(r.reports[uint64(i)])) {
			s.Replicas = append(s.Replicas, source)
		}
		if err := placement.Put(c, placement.ShardKey(i), s.Rev, &s); err != nil {
			return err
		}
	}
	return nil
}
