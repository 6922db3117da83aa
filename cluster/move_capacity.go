package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// A node whose replicas exceed retention-bytes deletes the oldest samples of every shard that it leads. Moves and
// healing therefore treat that limit like the size of a disk.

// survey is the state of the nodes, as they report it.
type survey struct {
	groups map[string][]GroupStatus
	hellos map[string]helloAnswer
	limit  int64 // retention-bytes; 0: none
}

// survey requests the state of the named nodes.
func (n *Node) survey(ctx context.Context, names []string) *survey {
	s := &survey{limit: n.replicas.RetentionBytes()}
	s.groups, s.hellos = n.askStatuses(ctx, names)
	return s
}

// size returns the space that a replica needs. The object-store tier counts only against retention-bytes.
func (s *survey) size(g *GroupStatus) int64 {
	if s.limit > 0 {
		return g.Bytes + g.TierBytes
	}
	return g.Bytes
}

// sizes returns the size of each shard that has a leader.
func (s *survey) sizes(m *placement.Map) map[int]int64 {
	led := map[string]int64{}
	for _, groups := range s.groups {
		for i := range groups {
			if groups[i].Leads {
				led[groups[i].Group] = s.size(&groups[i])
			}
		}
	}
	sizes := map[int]int64{}
	for i := range m.Shards {
		if size, ok := led[wire.GroupName(uint64(i))]; ok {
			sizes[i] = size
		}
	}
	return sizes
}

// used returns the total size of a node's replicas.
func (s *survey) used(name string) (bytes int64) {
	for i := range s.groups[name] {
		bytes += s.size(&s.groups[name][i])
	}
	return bytes
}

// spare returns the space that each running node has for more replicas.
func (s *survey) spare() map[string]int64 {
	spare := map[string]int64{}
	for name := range s.groups {
		if p := s.hellos[name].Placement; p != nil {
			if spare[name] = p.Spare; s.limit > 0 {
				spare[name] = min(p.Spare, s.limit-s.used(name))
			}
		}
	}
	return spare
}

// checkRetentionBytes fails with ErrRefused if moves would take a node above retention-bytes.
func (n *Node) checkRetentionBytes(ctx context.Context, m *placement.Map, moves []placement.Move) error {
	if n.replicas.RetentionBytes() <= 0 {
		return nil
	}
	var names []string
	for _, x := range moves {
		names = append(append(names, m.Shards[x.Shard].Replicas...), x.To)
	}
	s := n.survey(ctx, slices.Compact(slices.Sorted(slices.Values(peers.Without(names, "")))))
	sizes, used := s.sizes(m), map[string]int64{}
	for _, x := range moves {
		if _, known := sizes[x.Shard]; x.To != "" && (!known || s.groups[x.To] == nil) {
			return wire.Unavailable("cannot determine whether shard %d fits into the retention-bytes of node %s, because that node or the shard's leader did not respond", x.Shard, x.To)
		}
		used[x.To] = s.used(x.To)
	}
	if x := firstMisfit(moves, sizes, used, s.limit); x != nil {
		return fmt.Errorf("%w: with shard %d, node %s would store %d bytes, so retention-bytes (%d) would delete its oldest samples; raise retention-bytes, or add a node",
			ErrRefused, x.Shard, x.To, used[x.To]+sizes[x.Shard], s.limit)
	}
	return nil
}

// firstMisfit applies to used every move that fits, until none does, and returns the first remaining one or nil.
// A destination needs the space before the source frees it, so two full nodes cannot exchange shards.
func firstMisfit(moves []placement.Move, sizes map[int]int64, used map[string]int64, limit int64) *placement.Move {
	for len(moves) > 0 {
		var waiting []placement.Move
		blocked := map[int]bool{} // the moves of a shard run in order
		for _, x := range moves {
			if size := sizes[x.Shard]; blocked[x.Shard] || x.To != "" && used[x.To]+size > limit {
				waiting, blocked[x.Shard] = append(waiting, x), true
			} else {
				used[x.To] += size
				used[x.From] -= size
			}
		}
		if len(waiting) == len(moves) {
			return &waiting[0]
		}
		moves = waiting
	}
	return nil
}

// arrivals returns the replicas that the destination of x is about to receive: that of x, and the incomplete copies.
func arrivals(m *placement.Map, x *placement.Move) []placement.Move {
	moves := []placement.Move{{Shard: x.Shard, To: x.To}}
	for i := range m.Moves {
		if other := &m.Moves[i]; other.To == x.To && other.Phase != placement.PhasePlanned && copies(other) {
			moves = append(moves, placement.Move{Shard: other.Shard, To: x.To})
		}
	}
	return moves
}
