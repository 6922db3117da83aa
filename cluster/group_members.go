package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// members returns the newest configuration that the log here has of a group, and whether it is
// known to be committed. The future of Raft's own GetConfiguration has 0 for the index (as of
// v1.7.3), which a change of the members takes for any.
func (g *group) members() (c raftlog.Configuration, committed bool) {
	at, _ := g.machine.mark()
	commit := max(g.raft.CommitIndex(), at.Applied)
	cs := raftlog.NewestConfigurations(&at, g.store.History.Configurations(), commit)
	if len(cs) == 0 {
		return c, false
	}
	c = cs[len(cs)-1]
	return c, c.Index <= commit
}

// voters returns the group's voters in order of their ids; none when Raft has stopped.
func (g *group) voters() []raft.Server {
	f := g.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	var voters []raft.Server
	for _, s := range f.Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s)
		}
	}
	slices.SortFunc(voters, func(a, b raft.Server) int { return cmp.Compare(a.ID, b.ID) })
	return voters
}

// votes tells whether a member is a voter, as far as this node knows.
func (g *group) votes(id raft.ServerID) bool {
	for _, s := range g.voters() {
		if s.ID == id {
			return true
		}
	}
	return false
}

// has tells whether a group's configuration, as known here, has a member.
func (g *group) has(id raft.ServerID) bool {
	f := g.raft.GetConfiguration()
	if f.Error() != nil {
		return false
	}
	c := f.Configuration()
	return suffrageIn(&c, id) != nil
}

// others returns the group's members but this node, also those without a vote: a node that
// only follows the metadata reads there, and a move waits for its target. None when Raft
// has stopped.
func (g *group) others() []raft.Server {
	f := g.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.Configuration().Servers), func(s raft.Server) bool { return s.ID == g.node.raftID })
}

// suffrageIn returns what a member of a configuration is; nil if it is none.
func suffrageIn(c *raft.Configuration, id raft.ServerID) *replicaState {
	for _, s := range c.Servers {
		if s.ID == id {
			state := learner
			if s.Suffrage == raft.Voter {
				state = voter
			}
			return &state
		}
	}
	return nil
}

// firstConfiguration is that of a group of a cluster which forms of members, by name
// with their incarnations.
func firstConfiguration(members map[string]string, group uint64, shards int) *raft.Configuration {
	names := slices.Sorted(maps.Keys(members))
	c := &raft.Configuration{}
	add := func(name string, s raft.ServerSuffrage) {
		c.Servers = append(c.Servers, raft.Server{Suffrage: s, ID: wire.ServerID(name, members[name]), Address: raft.ServerAddress(name)})
	}
	if group != wire.MetaGroup {
		for _, name := range placement.Rendezvous(names, shards)[group] {
			add(name, raft.Voter)
		}
		return c
	}
	for i, name := range names {
		if i < placement.MetaVoters(len(names)) {
			add(name, raft.Voter)
		} else {
			add(name, raft.Nonvoter)
		}
	}
	return c
}

// configures tells whether Raft can decode a configuration; it panics if not.
func configures(b []byte) (ok bool) {
	defer func() { ok = recover() == nil }()
	raft.DecodeConfiguration(b)
	return true
}
