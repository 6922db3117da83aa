package mover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// coordinator is the role of the metadata leader. It seeds the map, maintains the members of the Raft
// groups and starts automatic plans. Its durable state is in the map.
type coordinator struct {
	*Mover
	term    uint64    // see Map.Term
	strays  time.Time // time of the last successful removeStrays
	removed int       // number of removed nodes at that time
	healer  healer
}

// Coordinate runs the coordinator until ctx ends. It acts only while this node leads the metadata group. It is safe
// if two nodes believe that they lead, because changes to the map are guarded by revisions, and changes to a group
// by the index of its configuration.
func (mv *Mover) Coordinate(ctx context.Context) {
	c := &coordinator{Mover: mv}
	var saw uint64
	for {
		wait := CoordinateEvery
		if c.setTerm(mv.Map.Term()); c.term != 0 {
			again, err := c.round(ctx)
			if err != nil && ctx.Err() == nil {
				mv.Logger.Debug("cluster: coordinator step failed", "err", err)
			}
			if again {
				wait = coordinateSoon
			}
		}
		if !mv.Map.Wait(ctx, &saw, wait) {
			return
		}
	}
}

// setTerm discards the observations of an earlier term. A node that was down then may have been up since.
func (c *coordinator) setTerm(term uint64) {
	if term != c.term {
		*c = coordinator{Mover: c.Mover, term: term}
		c.healing.Store(nil)
	}
}

func (c *coordinator) round(ctx context.Context) (again bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*peers.ChangeWait)
	defer cancel()
	m, err := c.Map.AsLeader(ctx)
	if err != nil {
		return true, err
	}
	if !m.Seeded {
		return true, c.seed(c.Map.Current())
	}
	return false, errors.Join(c.keepVoters(ctx, m), c.automate(ctx, m), c.removeStrays(ctx, m))
}

// seed stores the initial map, which is derived from the founding members.
func (c *coordinator) seed(m *placement.Map) error {
	return c.Map.Change(func(ch *model.RecordChange) error {
		if c.InitialRecords != nil {
			ch.Changes = append(ch.Changes, c.InitialRecords()...)
		}
		for i := range m.Shards {
			if err := placement.Put(ch, placement.ShardKey(i), 0, &m.Shards[i]); err != nil {
				return err
			}
		}
		if err := placement.Put(ch, placement.LevelKey, 0, &m.Level); err != nil {
			return err
		}
		if len(m.Nodes) > placement.Replication {
			if err := placement.Put(ch, placement.AutomationKey, 0, &placement.Automation{Initial: true}); err != nil {
				return err
			}
		}
		for _, name := range m.Members(placement.StateMember) {
			x := m.Nodes[name]
			if at := c.Prober.Addresses(name); len(at) > 0 && x.Rev == 0 {
				x.Address = at[0]
			}
			if err := placement.Put(ch, placement.NodePrefix+name, x.Rev, &x); err != nil {
				return err
			}
		}
		return nil
	})
}

// keepVoters gives the votes of the metadata group to the result of wantedVoters, and then removes the nodes that
// have left the cluster from the group.
func (c *coordinator) keepVoters(ctx context.Context, m *placement.Map) error {
	id := wire.MetaGroup
	v, err := c.Membership.View(ctx, id)
	if err != nil {
		return err
	}
	wanted, enough := c.wantedVoters(ctx, m, v)
	for _, s := range v.Servers {
		if state := m.Nodes[s.Node].State; s.Voter && !slices.Contains(wanted, s.ID) && (state == "" || !enough && state != placement.StateRemoved) {
			wanted = append(wanted, s.ID)
		}
	}
	if slices.ContainsFunc(v.Servers, func(s wire.ServerView) bool { return s.Voter != slices.Contains(wanted, s.ID) }) {
		if err = c.setVoters(ctx, id, wanted, v); err == nil {
			return nil
		}
	}
	for _, s := range v.Servers {
		if m.Nodes[s.Node].State == placement.StateRemoved {
			return c.remove(ctx, id, v, s)
		}
	}
	return err
}

// wantedVoters returns the members of the metadata group that should vote, and whether there are enough
// of them. A voter keeps its vote unless there are too many, its zone has more than its share, or healing
// has replaced its replicas. In the last two cases, it keeps the vote until another node can take it.
func (c *coordinator) wantedVoters(ctx context.Context, m *placement.Map, v *wire.GroupView) (wanted []raft.ServerID, enough bool) {
	idOf := func(name string) raft.ServerID { return wire.ServerID(name, m.Nodes[name].Incarnation) }
	near := func(name string) bool { return c.Membership.CaughtUp(ctx, name, wire.MetaGroup, v) }
	var voters, others, chosen []string
	for _, name := range m.Members(placement.StateMember) {
		if v.Votes(idOf(name)) {
			voters = append(voters, name)
		} else if v.Find(idOf(name)) != nil {
			others = append(others, name)
		}
	}
	count := m.Voters()
	if len(voters) > count { // reachable voters first
		away := slices.DeleteFunc(slices.Clone(voters), near)
		voters = append(slices.DeleteFunc(voters, func(name string) bool { return slices.Contains(away, name) }), away...)
	}
	choose := func(names []string, perZone int, ok func(string) bool) {
		for _, name := range names {
			if len(chosen) < count && !slices.Contains(chosen, name) && m.InZoneOf(name, chosen) < perZone && ok(name) {
				chosen, wanted = append(chosen, name), append(wanted, idOf(name))
			}
		}
	}
	limit := m.ZoneLimit(count)
	choose(voters, limit, func(name string) bool { return !c.replaced(m, name) })
	choose(others, limit, near)
	choose(voters, count, func(string) bool { return true })
	choose(others, count, near)
	if len(chosen) < count && len(chosen) == len(voters)+1 {
		if added := slices.IndexFunc(chosen, func(name string) bool { return slices.Contains(others, name) }); m.WeakensVoters(voters, chosen[added]) {
			wanted = slices.Delete(wanted, added, added+1)
		}
	}
	return wanted, len(wanted) == count && count > 0
}

// removeStrays removes the members of shard groups that the map does not list. They remain after a node is removed
// by force.
func (c *coordinator) removeStrays(ctx context.Context, m *placement.Map) error {
	removed := len(m.Members(placement.StateRemoved))
	if removed == c.removed && time.Since(c.strays) < strayEvery {
		return nil
	}
	var errs []error
	for i := range m.Shards {
		s := &m.Shards[i]
		if m.Moving(i) || s.Rev == 0 { // a shard from a split is not in the map yet
			continue
		}
		v, err := c.Membership.View(ctx, uint64(i))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		for _, x := range v.Servers {
			if !s.On(x.Node) && s.Learner != x.Node && !c.Map.Current().Moving(i) {
				c.Logger.Warn("cluster: removing a Raft group member that is not in the cluster map", "group", wire.GroupName(uint64(i)), "id", x.ID)
				errs = append(errs, c.removeStray(ctx, i, v, x), wire.ErrBehind)
				break
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	c.strays, c.removed = time.Now(), removed
	return nil
}

// removeStray removes a member from a shard's group unless the map lists it. It reads the map again after v was
// read, because this node may have been deposed and used an outdated one. If the next coordinator adds the node
// later, the configuration differs from v, and the leader rejects the change.
func (mv *Mover) removeStray(ctx context.Context, shard int, v *wire.GroupView, s wire.ServerView) error {
	m, err := mv.Map.Fresh(ctx)
	if err != nil {
		return err
	}
	if x := &m.Shards[shard]; x.On(s.Node) || x.Learner == s.Node {
		return fmt.Errorf("%w: the cluster map has since placed shard %d on %s", wire.ErrBehind, shard, s.Node)
	}
	return mv.remove(ctx, uint64(shard), v, s)
}
