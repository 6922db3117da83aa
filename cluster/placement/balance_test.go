package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// newMap returns a bootstrapped cluster with one node per letter in zones. "-" is a node without a zone.
func newMap(shards int, zones string) *Map {
	m := &Map{Nodes: map[string]NodeRecord{}, Topology: map[string]Topology{}, Shards: make([]ShardRecord, shards)}
	for _, zone := range zones {
		m.join(strings.Trim(string(zone), "-"), 0)
	}
	for i, on := range Rendezvous(m.Members(StateMember), shards) {
		m.Shards[i].Replicas = on
	}
	return m
}

func (m *Map) join(zone string, weight int) string {
	name := fmt.Sprintf("n%d", len(m.Nodes)+1)
	m.Nodes[name], m.Topology[name] = NodeRecord{Name: name, State: StateMember}, Topology{Zone: zone, Weight: weight}
	return name
}

// apply runs moves and returns their number.
func (m *Map) apply(t *testing.T, moves []Move) int {
	t.Helper()
	for _, x := range moves {
		s := &m.Shards[x.Shard]
		if x.From != "" && !s.On(x.From) || x.To != "" && (s.On(x.To) || m.Nodes[x.To].State != StateMember) {
			t.Fatalf("%s, but the shard is on %v", &x, s.Replicas)
		}
		if x.To != "" {
			s.Replicas = append(s.Replicas, x.To)
		}
		if s.Replicas = slices.DeleteFunc(s.Replicas, func(name string) bool { return name == x.From }); len(s.Replicas) == 0 {
			t.Fatalf("%s removes the last replica", &x)
		}
	}
	return len(moves)
}

// rebalance applies a plan, checks the rules that hold after every rebalance and returns the number of moves.
func (m *Map) rebalance(t *testing.T) int {
	t.Helper()
	moves := m.apply(t, movesOff(t, m, ""))
	zones := map[string]bool{}
	for _, name := range m.Members(StateMember) {
		if zone := m.Zone(name); zone != "" {
			name = "zone " + zone
		}
		zones[name] = true
	}
	want := min(Replication, len(m.Members(StateMember)))
	for i, s := range m.Shards {
		if len(s.Replicas) != want {
			t.Fatalf("shard %d is on %v, want %d replicas", i, s.Replicas, want)
		}
		for _, name := range s.Replicas {
			if m.Nodes[name].State != StateMember || m.InZoneOf(name, s.Replicas) > max(1, want+1-len(zones)) {
				t.Fatalf("shard %d is on %v with topology %v", i, s.Replicas, m.Topology)
			}
		}
	}
	if again := movesOff(t, m, ""); len(again) > 0 {
		t.Fatalf("a second rebalance has %d moves", len(again))
	}
	return moves
}

// share returns the number of replicas that is proportional to a node's weight.
func (m *Map) share(name string) float64 {
	total := 0
	for _, other := range m.Members(StateMember) {
		total += m.Weight(other)
	}
	return float64(Replication*len(m.Shards)*m.Weight(name)) / float64(total)
}

// TestPlacementAtScale runs the planner on 100 nodes and 1,024 shards of equal size. With -v, it reports these figures. The
// first two are relative to the node's share of the replicas.
//
//	layout                         moved when node 100 joins   fullest node   nodes that rebuild a failed node
//	no zones                       1.56                        1.01           5, for 31 replicas
//	3 zones                        0.98                        1.04           5, for 30 replicas
//	5 zones                        1.56                        1.01           5, for 31 replicas
//	3 zones, weights 100 and 200   2.15                        1.03           3, for 20 replicas
//
//tier:long
func TestPlacementAtScale(t *testing.T) {
	for _, tc := range []struct {
		name, zones string
		weights     []int
	}{{"no zones", "-", []int{0}}, {"3 zones", "abc", []int{0}}, {"5 zones", "abcde", []int{0}}, {"3 zones, weights 100 and 200", "abc", []int{100, 200}}} {
		m := newMap(1024, strings.Repeat("-", 99))
		join := func() string {
			i := len(m.Nodes)
			return m.join(strings.Trim(tc.zones[i%len(tc.zones):][:1], "-"), tc.weights[i%len(tc.weights)])
		}
		clear(m.Nodes) // the bootstrap ignores zones and weights
		for range 99 {
			join()
		}
		m.rebalance(t)
		name := join()
		moved := float64(m.rebalance(t)) / m.share(name)
		fullest := 0.0
		for name := range m.Nodes {
			fullest = max(fullest, float64(m.Replicas(name))/m.share(name))
		}
		sizes, spare := m.uniformSpace()
		receivers := map[string]bool{}
		heal := Replace(m, "n1", sizes, spare, nil, nil)
		for _, x := range heal {
			receivers[x.To] = true
		}
		t.Logf("%s: node 100 moves %.2f times its share; the fullest node has %.2f times its share; %d replicas of a failed node go to %d nodes",
			tc.name, moved, fullest, len(heal), len(receivers))
		if moved > 2.2 || moved < 0.9 || fullest > 1.1 || len(heal) != m.Replicas("n1") || len(receivers) < 3 {
			t.Errorf("%s: outside the limits", tc.name)
		}
	}
}

// TestRandomLayouts changes small clusters at random. Each rebalance must satisfy the placement rules.
//
//tier:long
func TestRandomLayouts(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		zones := []string{"a", "b", "c", "d", ""}[:1+rng.IntN(5)]
		m := newMap(1+rng.IntN(24), "a")
		for range 10 {
			members := m.Members(StateMember)
			if name := members[rng.IntN(len(members))]; len(members) > 1 && rng.IntN(3) == 0 {
				m.Nodes[name] = NodeRecord{Name: name, State: StateDraining}
				if m.apply(t, movesOff(t, m, name)); m.Replicas(name) > 0 {
					t.Fatalf("seed %d: %s has replicas after its drain", seed, name)
				}
			} else {
				m.join(zones[rng.IntN(len(zones))], 50*rng.IntN(5))
			}
			m.rebalance(t)
		}
	}
}

func TestFewestMovesGoOnlyToNewNode(t *testing.T) {
	m := newMap(64, "abc")
	for _, zone := range "abcabc" {
		name := m.join(string(zone), 0)
		p, err := (&Request{FewestMoves: true}).Propose(m)
		if err != nil {
			t.Fatal(err)
		}
		if moves := m.apply(t, p.Moves); moves != m.Replicas(name) || moves == 0 {
			t.Errorf("%s received %d replicas in %d moves", name, m.Replicas(name), moves)
		}
	}
}

func TestReplaceRespectsSpaceAndZones(t *testing.T) {
	m := newMap(8, "abc")
	m.join("a", 0) // n4
	m.join("b", 0) // n5
	sizes := map[int]int64{0: 100, 1: 10, 2: 10, 3: 10, 5: 10}
	var got []string
	for _, x := range Replace(m, "n1", sizes, map[string]int64{"n1": 1000, "n4": 25, "n5": 1000}, nil, nil) {
		got = append(got, x.String())
	}
	if want := []string{"shard 1: from n1 to n4", "shard 2: from n1 to n4"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVoters(t *testing.T) {
	for zones, want := range map[string]int{"-----": 5, "aabbc": 5, "aaabc": 3, "aaab-": 5, "aaabb": 5, "aabc": 3, "aaaaaabbc": 5} {
		if got := newMap(1, zones).Voters(); got != want {
			t.Errorf("zones %s: %d voters, want %d", zones, got, want)
		}
	}
}

func TestZoneWarnings(t *testing.T) {
	for zones, want := range map[string]string{
		"---":  "",
		"abc":  "",
		"ab-":  "no cluster-zone is set on n3; each of these nodes is treated as a zone of its own",
		"aab":  "zone a has more than one replica of 4 of 4 shards; add nodes so that there are three zones|the metadata group loses its quorum if zone a fails; add nodes so that there are three zones",
		"aabc": "zone a has more than one replica of 4 of 4 shards; run `strandline cluster rebalance`|the metadata group loses its quorum if zone a fails; the voters are reassigned automatically when the nodes in the other zones are reachable",
	} {
		m := newMap(4, zones[:3])
		for _, zone := range zones[3:] {
			m.join(string(zone), 0)
		}
		if got := strings.Join(m.ZoneWarnings([]string{"n1", "n2", "n3"}), "|"); got != want {
			t.Errorf("zones %s: got %q, want %q", zones, got, want)
		}
	}
}

func TestZoneWarningsDuringBootstrap(t *testing.T) {
	m := &Map{Nodes: map[string]NodeRecord{}, Topology: map[string]Topology{}, Shards: []ShardRecord{{Replicas: []string{"a1", "a2", "b1"}}}}
	for _, name := range []string{"a1", "a2", "b1", "c1"} {
		m.Nodes[name], m.Topology[name] = NodeRecord{Name: name, State: StateMember}, Topology{Zone: name[:1]}
	}
	m.Automation.Initial = true
	for want, plan := range map[string]*Plan{"starts automatically": nil, "plan in progress": {State: PlanRunning}, "cluster rebalance": {State: PlanCancelled}} {
		if m.Plan = plan; !strings.Contains(m.ZoneWarnings(nil)[0], want) {
			t.Errorf("%q lacks %q", m.ZoneWarnings(nil), want)
		}
	}
}
