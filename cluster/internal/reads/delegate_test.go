package reads

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
)

func TestChooseHome(t *testing.T) {
	names := []string{"n1", "n2", "n3"}
	m := &placement.Map{Nodes: map[string]placement.NodeRecord{}, Shards: []placement.ShardRecord{{Replicas: names}, {Replicas: names}}}
	for _, name := range append(names, "n4") { // which has no shards
		m.Nodes[name] = placement.NodeRecord{State: placement.StateMember}
	}
	all := func(string) bool { return true }
	load := map[string]int{}
	for key := range uint64(3000) {
		home := chooseHome(m, "n1", key, all)
		load[home]++
		require.Equal(t, home, chooseHome(m, "n2", key, all))
		require.Equal(t, home, chooseHome(m, "n3", key, all))
		withoutN3 := chooseHome(m, "n1", key, func(name string) bool { return name != "n3" })
		require.NotEqual(t, "n3", withoutN3)
		require.True(t, home == "n3" || home == withoutN3, "only the queries of n3 may move")
	}
	for _, name := range names {
		require.InDelta(t, 1000, load[name], 100, name)
	}

	m.Topology = map[string]placement.Topology{"n1": {Zone: "a"}, "n2": {Zone: "a"}, "n3": {Zone: "b"}}
	for key := range uint64(100) {
		require.Equal(t, chooseHome(m, "n1", key, all), chooseHome(m, "n2", key, all))
		require.NotEqual(t, "n3", chooseHome(m, "n1", key, all))
		require.Equal(t, "n3", chooseHome(m, "n3", key, all))
	}
}
