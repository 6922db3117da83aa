package placement

import (
	"cmp"
	"slices"
)

// layout is a placement under construction. It starts as the current one, so that a replica moves only
// if a rule or the balance requires it.
type layout struct {
	m       *Map
	down    []string // unreachable nodes
	members []string
	targets []string         // the members that can receive replicas
	limit   int              // replicas of a shard per zone
	shards  [][]string       // the nodes of each shard
	held    map[string][]int // the shards of each node
	shared  map[nodePair]int // the number of shards that two nodes have in common, if there are any
}

func newLayout(m *Map, r *Request) *layout {
	l := &layout{m: m, down: r.Down, members: m.Members(StateMember)}
	l.targets = slices.DeleteFunc(slices.Clone(l.members), func(name string) bool { return l.isDown(name) || slices.Contains(r.Full, name) })
	l.limit = m.ZoneLimit(min(Replication, len(l.members)))
	l.reset()
	for s := range m.Shards {
		for _, name := range m.Shards[s].Replicas {
			l.add(s, name)
		}
	}
	return l
}

// reset removes all replicas, without affecting copies of the layout.
func (l *layout) reset() {
	l.shards = make([][]string, len(l.m.Shards))
	l.held = map[string][]int{}
	l.shared = map[nodePair]int{}
}

func (l *layout) add(s int, name string) {
	for _, other := range l.shards[s] {
		l.shared[pairOf(name, other)]++
	}
	l.shards[s] = append(l.shards[s], name)
	l.held[name] = append(l.held[name], s)
}

func (l *layout) remove(s int, name string) {
	l.shards[s] = slices.DeleteFunc(l.shards[s], func(x string) bool { return x == name })
	l.held[name] = slices.DeleteFunc(l.held[name], func(x int) bool { return x == s })
	for _, other := range l.shards[s] {
		pair := pairOf(name, other)
		l.shared[pair]--
		if l.shared[pair] == 0 {
			delete(l.shared, pair)
		}
	}
}

// The imbalance of a layout is the sum of replicas² / weight over all nodes, which is smallest when the
// replicas are proportional to the weights. cost is what one more replica on a node adds to it, and
// gain is what one less subtracts.
func (l *layout) cost(name string) float64 {
	return replicaCost(len(l.held[name]), l.m.Weight(name))
}

func replicaCost(replicas, weight int) float64 { return float64(2*replicas+1) / float64(weight) }

func (l *layout) gain(name string) float64 {
	return float64(2*len(l.held[name])-1) / float64(l.m.Weight(name))
}

// maxSkew is the factor by which the cost of a replica may exceed the lowest one if that avoids another copyset. The
// replicas of a drained or failed node therefore go to about five nodes, instead of a different node each.
const maxSkew = 1.2

// place adds a replica of a shard on an eligible member, and returns that member, or "" if there is none. The
// criteria are, in this order: the fewest replicas of the shard in its zone, a cost within maxSkew, the fewest new
// pairs of nodes with a shard in common, and the lowest cost.
func (l *layout) place(s int, eligible func(name string) bool) string {
	candidates := slices.DeleteFunc(without(l.members, l.shards[s]...), func(name string) bool { return !eligible(name) })
	if len(candidates) == 0 {
		return ""
	}
	inZone := func(name string) int { return l.m.InZoneOf(name, l.shards[s]) }
	cheapest := slices.MinFunc(candidates, func(a, b string) int {
		return cmp.Or(cmp.Compare(inZone(a), inZone(b)), cmp.Compare(l.cost(a), l.cost(b)))
	})
	candidates = slices.DeleteFunc(candidates, func(name string) bool {
		return inZone(name) > inZone(cheapest) || l.cost(name) > maxSkew*l.cost(cheapest)
	})
	best := slices.MinFunc(candidates, func(a, b string) int {
		return cmp.Or(cmp.Compare(l.newPairs(s, a), l.newPairs(s, b)), cmp.Compare(l.cost(a), l.cost(b)), cmp.Compare(weight(b, s), weight(a, s)))
	})
	l.add(s, best)
	return best
}

// newPairs returns the number of a shard's nodes that have no shard in common with the named node.
func (l *layout) newPairs(s int, name string) (n int) {
	for _, other := range l.shards[s] {
		if l.shared[pairOf(name, other)] == 0 {
			n++
		}
	}
	return n
}

// trim removes the replicas of a shard that are not on members, or exceed the zone limit or the
// replication factor.
func (l *layout) trim(s int) {
	for _, name := range l.m.Shards[s].Replicas {
		if l.m.Nodes[name].State != StateMember {
			l.remove(s, name)
		}
	}
	for len(l.shards[s]) > 0 {
		worst := slices.MaxFunc(l.shards[s], func(a, b string) int {
			return cmp.Or(cmp.Compare(l.m.InZoneOf(a, l.shards[s]), l.m.InZoneOf(b, l.shards[s])), cmp.Compare(l.gain(a), l.gain(b)))
		})
		if len(l.shards[s]) <= Replication && l.m.InZoneOf(worst, l.shards[s]) <= l.limit {
			return
		}
		l.remove(s, worst)
	}
}

// balance moves replicas to the least loaded nodes until no single move reduces the imbalance.
func (l *layout) balance() {
	for changed := true; changed; {
		changed = false
		for open := slices.Clone(l.targets); len(open) > 0; {
			to := slices.MinFunc(open, func(a, b string) int { return cmp.Compare(l.cost(a), l.cost(b)) })
			if l.pull(to) {
				changed = true
			} else {
				open = slices.DeleteFunc(open, func(name string) bool { return name == to })
			}
		}
	}
}

// pull moves one replica to a node from the most loaded node that has a suitable one. It returns false if
// no such move reduces the imbalance.
func (l *layout) pull(to string) bool {
	type source struct {
		name string
		gain float64
	}
	var sources []source
	cost := l.cost(to)
	for _, name := range l.members {
		if gain := l.gain(name); gain > cost {
			sources = append(sources, source{name, gain})
		}
	}
	slices.SortStableFunc(sources, func(a, b source) int { return cmp.Compare(b.gain, a.gain) })
	for _, from := range sources {
		if s, ok := l.movable(from.name, to); ok {
			l.remove(s, from.name)
			l.add(s, to)
			return true
		}
	}
	return false
}

// movable returns a shard whose replica may move between two nodes. It prefers the shard that adds the
// least copying to the plan, and otherwise chooses by hash.
func (l *layout) movable(from, to string) (shard int, ok bool) {
	copies := func(s int) (n int) {
		if !l.m.Shards[s].On(to) {
			n++
		}
		if !l.m.Shards[s].On(from) {
			n--
		}
		return n
	}
	for _, s := range l.held[from] {
		if slices.Contains(l.shards[s], to) || !l.m.SameZone(from, to) && l.m.InZoneOf(to, l.shards[s]) >= l.limit {
			continue
		}
		if !ok || cmp.Or(cmp.Compare(copies(s), copies(shard)), cmp.Compare(weight(to, shard), weight(to, s))) < 0 {
			shard, ok = s, true
		}
	}
	return shard, ok
}

// moves returns the moves from the current placement to the layout: first those that restore redundancy, and then
// the others, each in the order of the shards.
func (l *layout) moves() []Move {
	var restoring, others []Move
	for s := range l.shards {
		for _, x := range l.movesOf(s) {
			if x.Restores {
				restoring = append(restoring, x)
			} else {
				others = append(others, x)
			}
		}
	}
	return append(restoring, others...)
}

// movesOf returns the moves of one shard, in the order in which they must run.
func (l *layout) movesOf(s int) (moves []Move) {
	have := l.m.Shards[s].Replicas
	sources, destinations := without(have, l.shards[s]...), without(l.shards[s], have...)
	restore := func(from string) {
		have, sources = without(have, from), without(sources, from)
		to := slices.MinFunc(destinations, func(a, b string) int { return cmp.Compare(l.m.InZoneOf(a, have), l.m.InZoneOf(b, have)) })
		have, destinations = append(have, to), without(destinations, to)
		moves = append(moves, Move{Shard: s, From: from, To: to, Phase: PhasePlanned, Restores: true})
	}
	for _, name := range l.down {
		if slices.Contains(sources, name) && len(destinations) > 0 {
			restore(name)
		}
	}
	for len(have) < len(l.shards[s]) {
		restore("")
	}
	for _, to := range destinations { // within a zone if possible, so that the zone rule also holds between the moves
		from := sources[max(0, slices.IndexFunc(sources, func(name string) bool { return l.m.SameZone(name, to) }))]
		sources = without(sources, from)
		moves = append(moves, Move{Shard: s, From: from, To: to, Phase: PhasePlanned})
	}
	for _, name := range sources {
		moves = append(moves, Move{Shard: s, From: name, Phase: PhasePlanned})
	}
	return moves
}

// without returns a copy of names without the excluded ones.
func without(names []string, excluded ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(excluded, name) })
}

// Replace returns moves that rebuild the replicas of a node that is down on other members. sizes are the
// bytes of the shards that can be copied, and spare is the disk space of the members that can receive
// them. A replica is left in place if no member has space for it within the zone limit.
//
// A member also needs free memory for the series of the shard. One that is missing in freeMemory has no limit.
func Replace(m *Map, down string, sizes map[int]int64, spare map[string]int64, memory map[int]int64, freeMemory map[string]int64) []Move {
	l := newLayout(m, &Request{Down: []string{down}})
	used := map[string]int64{}
	usedMemory := map[string]int64{}
	for _, s := range slices.Clone(l.held[down]) {
		size, ok := sizes[s]
		if !ok {
			continue
		}
		l.remove(s, down)
		to := l.place(s, func(name string) bool {
			free, limited := freeMemory[name]
			fits := spare[name]-used[name] > size && (!limited || free-usedMemory[name] >= memory[s])
			return name != down && fits && m.InZoneOf(name, l.shards[s]) < l.limit
		})
		if to == "" {
			l.add(s, down)
		}
		used[to] += size
		usedMemory[to] += memory[s]
	}
	return l.moves()
}
