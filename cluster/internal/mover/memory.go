package mover

import (
	"fmt"
	"math"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// A replica must load all active series of its shard. If they exceed the memory of its node, every shard on that node
// rejects new series, or the node runs out of memory.

// memoryNeeds returns the memory that a new replica of each shard needs, if any replica has reported it. That includes
// a margin for the series that are added later.
func (s *Survey) memoryNeeds() map[int]int64 {
	needs := map[int]int64{}
	for _, node := range s.Nodes {
		if node.Placement == nil {
			continue
		}
		margin := node.memoryMargin()
		for shard, bytes := range node.Placement.SeriesBytes {
			needs[shard] = max(needs[shard], bytes+int64(margin*float64(bytes)))
		}
	}
	return needs
}

// memoryMargin returns the fraction that memoryNeeds adds to the shards of a node. It is at most half of the margin that
// they have there, so that a node of the same size can replace a nearly full one.
func (n *NodeReport) memoryMargin() float64 {
	const maxMargin = 1.0 / 8
	var used int64
	for _, bytes := range n.Placement.SeriesBytes {
		used += bytes
	}
	if n.FreeSeriesBytes == nil || used <= 0 {
		return maxMargin
	}
	return min(maxMargin, float64(max(0, *n.FreeSeriesBytes))/float64(2*used))
}

// freeMemory returns the memory for series that is left on the nodes that have a limit.
func (s *Survey) freeMemory() map[string]int64 {
	free := map[string]int64{}
	for name, node := range s.Nodes {
		if node.FreeSeriesBytes != nil {
			free[name] = *node.FreeSeriesBytes
		}
	}
	return free
}

// checkMemory fails with ErrRefused if moves would give a node more series than fit in its memory.
func (s *Survey) checkMemory(moves []placement.Move) error {
	const unlimited = math.MaxInt64 / 2
	needs := s.memoryNeeds()
	excess := map[string]int64{}
	for _, x := range moves {
		excess[x.To] = -unlimited
	}
	for name, free := range s.freeMemory() {
		excess[name] = -free
	}
	x := firstMisfit(moves, needs, excess, 0)
	if x == nil {
		return nil
	}
	return fmt.Errorf("%w: the series of shard %d need %d bytes of memory, but node %s would have only %d left for them; raise its memory limit, or add a node",
		wire.ErrRefused, x.Shard, needs[x.Shard], x.To, max(0, -excess[x.To]))
}
