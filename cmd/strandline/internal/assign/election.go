package assign

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// vote is what one node knows about a unit.
type vote struct {
	version     int  // 1 + the index of the offered version in election.versions; 0 if the node lacks the unit
	mayLack     bool // the node's discovery may have missed the unit, or a part of it
	unreachable bool // see unreachableList
}

// outcome is the result of a combination of votes. All units with the same votes share it.
type outcome struct {
	// tiers has the nodes that can run the unit, grouped by preference, best first. It is empty if the unit must not run.
	tiers      [][]*node
	candidates map[string]candidate // the same nodes, by name
}

// candidate is a node that can run a unit.
type candidate struct {
	*node
	vote
	outvoted bool // most nodes have another version
	tier     int
}

// byPreference orders the better candidate first.
func byPreference(a, b candidate) int {
	x, y := a.fitness, b.fitness
	return cmp.Or(compareBools(x.leaving, y.leaving), compareBools(a.outvoted, b.outvoted),
		cmp.Compare(x.penalty, y.penalty), compareBools(x.spared, y.spared))
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// election decides which units run, in which version, and which nodes can run them. It merges the sorted offers of
// the nodes. Nodes rarely disagree, so it counts each distinct combination of votes only once.
type election struct {
	nodes       []*node
	leader      string
	offers      []entries        // of each node, without the units that have been visited
	unreachable []entries        // likewise
	discovered  entries          // likewise, the source lists of all nodes; empty if all sources are complete
	incomplete  map[uint64][]int // the indexes of the nodes on which a source is incomplete
	outcomes    map[string]*outcome

	// The current unit.
	versions []uint64
	votes    []vote // of each node
	key      []byte // of the votes in outcomes
}

func newElection(nodes []*node, leader string) *election {
	e := &election{nodes: nodes, leader: leader, incomplete: map[uint64][]int{}, outcomes: map[string]*outcome{}, votes: make([]vote, len(nodes))}
	for i, n := range nodes {
		e.offers = append(e.offers, n.share[offerList].entries)
		e.unreachable = append(e.unreachable, n.share[unreachableList].entries)
		for _, source := range n.share[incompleteList].entries {
			e.incomplete[source.key] = append(e.incomplete[source.key], i)
		}
	}
	if len(e.incomplete) > 0 {
		for _, n := range nodes {
			e.discovered = e.discovered.merge(n.share[sourceList].entries.without(e.discovered, compareEntries))
		}
	}
	return e
}

// run returns the units that must run, sorted by ID.
func (e *election) run() (units []*placement) {
	for {
		id, ok := e.nextUnit()
		if !ok {
			return units
		}
		e.collectVotes(id)
		if o := e.outcome(); len(o.tiers) > 0 {
			units = append(units, &placement{id: id, versions: slices.Clone(e.versions), outcome: o})
		}
	}
}

// nextUnit returns the lowest ID that has not been visited, and whether there is one.
func (e *election) nextUnit() (id uint64, ok bool) {
	id = math.MaxUint64
	for _, offers := range e.offers {
		if len(offers) > 0 {
			id = min(id, offers[0].key)
			ok = true
		}
	}
	return id, ok
}

// collectVotes makes the result of nextUnit the current unit.
func (e *election) collectVotes(id uint64) {
	e.versions = e.versions[:0]
	for i, offers := range e.offers {
		e.votes[i] = vote{mayLack: e.nodes[i].unsynchronized}
		if len(offers) == 0 || offers[0].key != id {
			continue
		}
		index := slices.Index(e.versions, offers[0].value)
		if index < 0 {
			index = len(e.versions)
			e.versions = append(e.versions, offers[0].value)
		}
		e.votes[i].version = index + 1
		e.offers[i] = offers[1:]
		if len(e.unreachable[i]) > 0 {
			_, e.votes[i].unreachable = e.unreachable[i].seek(id)
		}
	}
	for len(e.discovered) > 0 && e.discovered[0].key <= id {
		if found := e.discovered[0]; found.key == id {
			for _, i := range e.incomplete[found.value] {
				e.votes[i].mayLack = true
			}
		}
		e.discovered = e.discovered[1:]
	}
}

// outcome returns the outcome for the current unit.
func (e *election) outcome() *outcome {
	key := e.key[:0]
	for _, v := range e.votes {
		code := uint64(v.version) << 2
		if v.mayLack {
			code |= 1
		}
		if v.unreachable {
			code |= 2
		}
		key = binary.AppendUvarint(key, code)
	}
	e.key = key
	o, ok := e.outcomes[string(key)]
	if !ok {
		o = e.countVotes()
		e.outcomes[string(key)] = o
	}
	return o
}

func (e *election) countVotes() *outcome {
	if !e.mustRun() {
		return &outcome{}
	}
	elected := e.electVersion()
	var candidates []candidate
	for i, v := range e.votes {
		if v.version != 0 {
			candidates = append(candidates, candidate{node: e.nodes[i], vote: v, outvoted: v.version != elected})
		}
	}
	usable := func(c candidate) bool { return !c.fitness.leaving && !c.unreachable }
	if slices.ContainsFunc(candidates, usable) {
		candidates = slices.DeleteFunc(candidates, func(c candidate) bool { return !usable(c) })
	}
	slices.SortStableFunc(candidates, byPreference)

	o := &outcome{candidates: make(map[string]candidate, len(candidates))}
	for i, c := range candidates {
		if i == 0 || byPreference(candidates[i-1], c) != 0 {
			o.tiers = append(o.tiers, nil)
		}
		c.tier = len(o.tiers) - 1
		o.tiers[c.tier] = append(o.tiers[c.tier], c.node)
		o.candidates[c.name] = c
	}
	return o
}

// mustRun reports whether the leader or at least half of the nodes offer the current unit, not counting the nodes whose
// discovery may have missed it. The leader does not decide alone, because its configuration may be the wrong one.
func (e *election) mustRun() bool {
	var offering, lacking int
	for i, v := range e.votes {
		switch {
		case v.version != 0 && e.nodes[i].name == e.leader:
			return true
		case v.version != 0:
			offering++
		case !v.mayLack:
			lacking++
		}
	}
	return offering >= lacking
}

// electVersion returns the most common version of the current unit, or the leader's in a tie. The version of an
// unsynchronized node may lack a part of the unit, such as one of two groups with the same name, so it wins only if a
// synchronized node has it too, or if there is none.
func (e *election) electVersion() (version int) {
	counts := make([]int, len(e.versions)+1)
	anySynchronized := false
	for _, v := range e.votes {
		if v.version != 0 {
			counts[v.version]++
			anySynchronized = anySynchronized || !v.mayLack
		}
	}
	for i, v := range e.votes {
		if v.version == 0 || v.mayLack && anySynchronized {
			continue
		}
		if counts[v.version] > counts[version] || counts[v.version] == counts[version] && e.nodes[i].name == e.leader {
			version = v.version
		}
	}
	return version
}
