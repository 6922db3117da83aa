package index

// MatchSet is a set of series that is intersected with many postings lists. It is not safe for concurrent use.
type MatchSet struct {
	IDs []uint32 // sorted

	searches int      // calls with a short list before bits was built
	bits     []uint64 // by ID minus IDs[0]
}

const (
	// shortList is the length up to which testing each element of a list is faster than skipping through both lists.
	shortList = 128
	// stepsPerSearch is the cost of one search without the bitmap, in IDs or words of building it.
	stepsPerSearch = 32
)

// AnyCommon is like the function AnyCommon for a list and the set. It builds a bitmap once the searches have taken
// about as long as that takes.
func (s *MatchSet) AnyCommon(list []uint32, accept func(uint32) bool) bool {
	if len(list) > shortList || len(s.IDs) == 0 {
		return AnyCommon(list, s.IDs, accept)
	}
	first := s.IDs[0]
	span := s.IDs[len(s.IDs)-1] - first
	if s.bits == nil {
		s.searches++
		if s.searches*stepsPerSearch < len(s.IDs)+int(span/64) {
			return AnyCommon(list, s.IDs, accept)
		}
		s.bits = make([]uint64, span/64+1)
		for _, id := range s.IDs {
			s.bits[(id-first)/64] |= 1 << ((id - first) % 64)
		}
	}
	for _, id := range list {
		if i := id - first; i <= span && s.bits[i/64]&(1<<(i%64)) != 0 && accept(id) {
			return true
		}
	}
	return false
}
