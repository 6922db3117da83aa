package placement

import (
	"cmp"
	"math"

	"github.com/strandline-db/strandline/shard/model"
)

// SeriesCapacity returns the number of active series in the cluster at which the first node is full. If the
// replicas are spread evenly, that is the capacity of the smallest node, times the number of nodes, divided by
// Replication. A node counts only for the replicas that it has, so a new node raises the result as shards move to it.
//
// baseShards is the number of shards before any split. assumed is the capacity of the nodes that report none.
func (m *Map) SeriesCapacity(baseShards, assumed int) int {
	layout := model.Layout{Base: baseShards, Shards: len(m.Shards)}
	total := 2 * layout.Round() // the hash range, in units of which every shard has a whole number
	held := map[string]int{}
	for i := range m.Shards {
		for _, name := range m.Shards[i].Replicas {
			held[name] += total / layout.Share(i)
		}
	}
	if len(held) == 0 {
		return assumed
	}
	series := int64(math.MaxInt)
	for name, units := range held {
		series = min(series, int64(cmp.Or(m.Nodes[name].SeriesCapacity, assumed))*int64(total)/int64(units))
	}
	return int(series)
}
