package placement

import (
	"testing"

	"github.com/strandline-db/strandline/shard/model"
)

func FuzzMap(f *testing.F) {
	f.Add(ShardKey(3), []byte(`{"replicas":["n1"]}`))
	f.Add(NodePrefix+"n1", []byte(`{"name":"n1","state":"member"}`))
	f.Add(TopologyPrefix+"n1", []byte(`{"zone":"a","weight":200}`))
	f.Add(AutomationKey, []byte(`{"paused":true}`))
	f.Add(PlanKey, []byte(`{"id":"x","state":"running"}`))
	f.Add(MoveKey(0), []byte(`{"shard":1,"from":"a","to":"b","phase":"adding"}`))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		if m, err := Read([]model.Record{{Key: key, Value: value}}, 4); err == nil {
			if _, err := new(Request).Propose(m); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// TestRendezvous: three different nodes a shard, an even spread, and little that moves.
func TestRendezvous(t *testing.T) {
	four, five := Rendezvous([]string{"a", "b", "c", "d"}, 64), Rendezvous([]string{"e", "d", "c", "b", "a"}, 64)
	load, moved := map[string]int{}, 0
	for s := range five {
		seen := map[string]bool{}
		for _, n := range five[s] {
			seen[n] = true
			load[n]++
		}
		if len(seen) != Replication {
			t.Fatalf("shard %d is on %v", s, five[s])
		}
		for _, n := range four[s] {
			if !seen[n] {
				moved++
			}
		}
	}
	for n, k := range load {
		if k < 26 || k > 48 {
			t.Errorf("%s has %d of %d replicas", n, k, 64*Replication)
		}
	}
	if moved > 64*Replication*2/5 {
		t.Errorf("a fifth node moves %d of %d replicas", moved, 64*Replication)
	}
	for _, x := range []struct{ nodes, voters int }{{1, 1}, {2, 1}, {3, 3}, {4, 3}, {5, 5}, {9, 5}} {
		if got := MetaVoters(x.nodes); got != x.voters {
			t.Errorf("%d nodes have %d voters", x.nodes, got)
		}
	}
}

// TestDrainMoves: a drain moves what is on the node, and nothing else: to nodes that had no part
// yet, too.
func TestDrainMoves(t *testing.T) {
	m := &Map{Nodes: map[string]NodeRecord{}, Shards: make([]ShardRecord, 64)}
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} { // e and f have entered, and have been given nothing
		m.Nodes[name] = NodeRecord{Name: name, State: StateMember}
	}
	held := map[string]int{}
	for i, on := range Rendezvous([]string{"a", "b", "c", "d"}, len(m.Shards)) {
		m.Shards[i].Replicas = on
		for _, name := range on {
			held[name]++
		}
	}
	if len(movesOff(t, m, "")) == 0 {
		t.Fatal("nothing is out of balance")
	}
	for _, name := range []string{"e", "d"} {
		x := m.Nodes[name]
		x.State = StateDraining
		m.Nodes[name] = x
		moves := movesOff(t, m, name)
		if len(moves) != held[name] {
			t.Errorf("%d moves off %s, which holds %d replicas", len(moves), name, held[name])
		}
		for i := range moves {
			if k := &moves[i]; k.From != name || k.To == "" || m.Shards[k.Shard].On(k.To) || m.Nodes[k.To].State != StateMember {
				t.Errorf("off %s: %s", name, k)
			}
		}
	}
	m.Nodes["c"] = NodeRecord{Name: "c", State: StateDraining} // on a shard with another that drains
	m.Nodes["d"] = NodeRecord{Name: "d", State: StateMember}
	m.Shards = []ShardRecord{{Replicas: []string{"b", "c", "e"}}}
	for _, k := range movesOff(t, m, "e") {
		if k.From != "e" || k.To == "" {
			t.Error(&k)
		}
	}
}

// movesOff returns the moves off a node, or those of a rebalance if away is empty.
func movesOff(t *testing.T, m *Map, away string) []Move {
	t.Helper()
	p, err := (&Request{Away: away}).Propose(m)
	if err != nil {
		t.Fatal(err)
	}
	return p.Moves
}
