package cluster

import (
	"cmp"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// groups are the Raft groups of which a replica runs here.
type groups struct {
	mu struct {
		sync.Mutex
		byID  map[uint64]*group
		order []*group // shards, then metadata; replaced, never changed
	}
}

// get returns a group by number; nil while this node has no replica of it.
func (s *groups) get(id uint64) *group {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.byID[id]
}

// meta returns the metadata's group, of which every node has a replica.
func (s *groups) meta() *group { return s.get(wire.MetaGroup) }

func (s *groups) running() []*group {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.order
}

// put adds a group, in the place of an earlier one of its number.
func (s *groups) put(g *group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.byID == nil {
		s.mu.byID = map[uint64]*group{}
	}
	s.mu.byID[g.id] = g
	s.mu.order = append(slices.DeleteFunc(slices.Clone(s.mu.order), func(x *group) bool { return x.id == g.id }), g)
	slices.SortFunc(s.mu.order, func(a, b *group) int { return cmp.Compare(a.id, b.id) })
}

// remove takes a group out, and returns it; nil if there is none.
func (s *groups) remove(id uint64) *group {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.mu.byID[id]
	delete(s.mu.byID, id)
	s.mu.order = slices.DeleteFunc(slices.Clone(s.mu.order), func(x *group) bool { return x == g })
	return g
}
