package placement

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSeriesCapacity(t *testing.T) {
	for _, c := range []struct {
		name       string
		base       int
		shards     string         // the replicas of each shard; a letter is a node
		capacities map[string]int // the others are assumed to have 600
		want       int
	}{
		{"no placement", 1, "", nil, 600},
		{"one node", 2, "a a", nil, 600},
		{"three nodes", 2, "abc abc", nil, 600},
		{"three nodes, one smaller", 2, "abc abc", map[string]int{"b": 300}, 300},
		{"all nodes larger than assumed", 2, "abc abc", map[string]int{"a": 900, "b": 800, "c": 900}, 800},
		{"a small node without replicas", 2, "abc abc", map[string]int{"d": 1}, 600},
		{"four nodes", 4, "abc abd acd bcd", nil, 800},
		{"six nodes", 2, "abc def", nil, 1200},
		{"six nodes, one smaller", 2, "abc def", map[string]int{"f": 300}, 600},
		{"an unfinished rebalance", 4, "abc abd acd abc", nil, 600},
		{"a larger node with more replicas", 2, "abc ade", map[string]int{"a": 1200}, 1200},
		{"one of two shards is split", 2, "abc def ghi", map[string]int{"a": 200}, 800},
	} {
		m := &Map{Nodes: map[string]NodeRecord{}}
		for name, capacity := range c.capacities {
			m.Nodes[name] = NodeRecord{SeriesCapacity: capacity}
		}
		for _, replicas := range strings.Fields(c.shards) {
			m.Shards = append(m.Shards, ShardRecord{Replicas: strings.Split(replicas, "")})
		}
		require.Equal(t, c.want, m.SeriesCapacity(c.base, 600), c.name)
	}
}
