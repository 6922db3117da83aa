package placement

import (
	"fmt"
	"slices"
	"strings"
)

// Request describes the plan to propose. The zero value balances a cluster whose nodes are all available.
type Request struct {
	// Away limits the plan to the moves off this node.
	Away string
	// Successor is the member that replaces Away, which must then still have its previous state in the map.
	Successor string
	// Down are the unreachable nodes. Their replicas do not count towards the redundancy of a shard.
	Down []string
	// Full are the nodes that have no disk space for more replicas.
	Full []string
	// FewestMoves makes a rebalance move only the replicas that the zones and the balance require, instead of also
	// forming copysets. It needs less temporary disk space.
	FewestMoves bool
}

func (r *Request) plan(m *Map) ([]Move, error) {
	l := newLayout(m, r)
	switch {
	case r.Successor != "":
		return l.replace(r.Away, r.Successor)
	case r.Away != "":
		return l.drain(r.Away), nil
	}
	return l.rebalance(r.FewestMoves), nil
}

// rebalance returns the moves that give every shard its replicas on reachable members, spread them across zones and
// balance them by weight. If a shard would remain under-replicated, it returns only the moves that restore others.
// It forms copysets only if all members are available.
func (l *layout) rebalance(fewestMoves bool) []Move {
	var restoring []Move
	if len(l.targets) < len(l.members) || len(l.down) > 0 {
		for s := range l.shards {
			l.restore(s)
		}
		restoring = l.moves()
		if !l.redundant() {
			return restoring
		}
	}
	for s := range l.shards {
		l.trim(s)
	}
	for s := range l.shards {
		l.fill(s)
	}
	if !l.redundant() { // an unavailable node would have to receive a trimmed replica
		return restoring
	}
	if fewestMoves || len(l.members) < MinCopysetNodes || len(l.targets) < len(l.members) {
		l.balance()
		return l.moves()
	}
	return l.balanceInCopysets().moves()
}

// restore replaces the replicas of a shard that are missing or down, as far as the zone limit allows.
func (l *layout) restore(s int) {
	if !l.hasQuorum(s) {
		return
	}
	for _, name := range l.m.Shards[s].Replicas {
		if !l.isDown(name) {
			continue
		}
		l.remove(s, name)
		if l.placeOnTarget(s) == "" {
			l.add(s, name)
		}
	}
	l.fill(s)
}

// fill adds the replicas that a shard lacks, as far as the zone limit allows.
func (l *layout) fill(s int) {
	for range Replication - len(l.shards[s]) {
		l.placeOnTarget(s)
	}
}

// placeOnTarget is place for the available members within the zone limit.
func (l *layout) placeOnTarget(s int) string {
	return l.place(s, func(name string) bool { return l.accepts(name, s) })
}

func (l *layout) accepts(name string, s int) bool {
	return slices.Contains(l.targets, name) && !slices.Contains(l.shards[s], name) && l.m.InZoneOf(name, l.shards[s]) < l.limit
}

func (l *layout) isDown(name string) bool { return slices.Contains(l.down, name) }

// hasQuorum reports whether most of the current replicas of a shard are reachable, which any move requires.
func (l *layout) hasQuorum(s int) bool {
	replicas := l.m.Shards[s].Replicas
	return len(without(replicas, l.down...)) > len(replicas)/2
}

// redundant reports whether every shard has as many replicas as the members allow, and none of them is down.
func (l *layout) redundant() bool {
	return !slices.ContainsFunc(l.shards, func(replicas []string) bool {
		return len(replicas) < min(Replication, len(l.members)) || slices.ContainsFunc(replicas, l.isDown)
	})
}

// drain returns the moves off a node. A member that is unavailable receives a replica only if no other can, so that
// the shard does not lose one.
func (l *layout) drain(away string) []Move {
	for _, s := range slices.Clone(l.held[away]) {
		l.remove(s, away)
		if len(l.shards[s]) < Replication && l.placeOnTarget(s) == "" {
			l.place(s, func(string) bool { return true })
		}
	}
	return l.moves()
}

// replace returns the moves of all replicas of a node to its successor. Another member receives those that the
// successor already has, or cannot have within the zone limit.
func (l *layout) replace(old, successor string) ([]Move, error) {
	l.targets = without(l.targets, old)
	for _, s := range slices.Clone(l.held[old]) {
		if !l.hasQuorum(s) {
			return nil, fmt.Errorf("shard %d has no quorum, so its replicas cannot move; %s", s, quorumAdvice)
		}
		l.remove(s, old)
		inherits := l.m.SameZone(old, successor) && !slices.Contains(l.shards[s], successor)
		switch {
		case inherits || l.accepts(successor, s):
			l.add(s, successor)
		case l.placeOnTarget(s) != "":
		case slices.Contains(l.shards[s], successor):
			return nil, fmt.Errorf("%s already has a replica of shard %d, and no other member can receive it; choose a new node", successor, s)
		default:
			return nil, fmt.Errorf("with %s, shard %d would have too many replicas in zone %s, and no other member can receive it; "+
				"choose a node in the zone of %s, or run `strandline cluster drain %[4]s` to stop using that zone", successor, s, l.m.Zone(successor), old)
		}
	}
	return l.moves(), nil
}

const quorumAdvice = "start the unreachable nodes, or run `strandline cluster recover --server URL` if they are permanently lost"

// after returns a copy of the map in which the moves have been completed.
func (m *Map) after(moves []Move) *Map {
	after := *m
	after.Shards = slices.Clone(m.Shards)
	for _, x := range moves {
		s := &after.Shards[x.Shard]
		s.Replicas = without(append(slices.Clone(s.Replicas), x.To), x.From, "")
	}
	return &after
}

// assess returns the values of Proposal.UnderReplicated and Proposal.Warnings for a plan that changes m to after.
func (r *Request) assess(m, after *Map) (underReplicated []int, warnings []string) {
	for _, name := range r.Down {
		warning := fmt.Sprintf("node %s is unreachable", name)
		if moved := m.Replicas(name) - after.Replicas(name); moved > 0 {
			warning += fmt.Sprintf("; the plan rebuilds %d of its %d replicas on other nodes", moved, m.Replicas(name))
		}
		warnings = append(warnings, warning)
	}
	for _, name := range without(r.Full, r.Away) {
		warnings = append(warnings, fmt.Sprintf("node %s has less than min-free-bytes of disk space, and cannot receive replicas", name))
	}
	var blocked, short []int
	l := newLayout(m, r)
	for s := range m.Shards {
		if after.MissingReplicas(s, func(name string) bool { return !l.isDown(name) }) == 0 {
			continue
		}
		underReplicated = append(underReplicated, s)
		if l.hasQuorum(s) {
			short = append(short, s)
		} else {
			blocked = append(blocked, s)
		}
	}
	if len(blocked) > 0 {
		warnings = append(warnings, fmt.Sprintf("these shards have no quorum and will remain under-replicated: %s; %s", numbers(blocked), quorumAdvice))
	}
	if len(short) > 0 {
		warnings = append(warnings, fmt.Sprintf("these shards will remain under-replicated: %s; %s", numbers(short), r.redundancyAdvice()))
	}
	return underReplicated, warnings
}

func (r *Request) redundancyAdvice() string {
	switch {
	case len(r.Down) == 0:
		return "each needs three available members; add nodes, and run `strandline cluster rebalance`"
	case r.Away != "":
		return "start the unreachable nodes, or run `strandline cluster rebalance` after this plan"
	}
	return "no available member can receive them within the zone rules, and replicas are not balanced until then; " +
		"start the unreachable nodes, or replace each with a new node in its zone"
}

func numbers(shards []int) string { return strings.Trim(fmt.Sprint(shards), "[]") }
