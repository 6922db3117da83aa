package serieskeys

import (
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/postings"
)

// listStore holds the postings lists of a Table at fixed positions, and tracks their memory.
type listStore struct {
	lists      []postings.List
	free       []uint32 // unused positions
	entryBytes int      // the sum of List.Bytes
}

// put stores a list, and returns its position.
func (s *listStore) put(list postings.List) uint32 {
	s.entryBytes += list.Bytes()
	if len(s.free) == 0 {
		s.lists = append(s.lists, list)
		return uint32(len(s.lists) - 1)
	}

	position := s.free[len(s.free)-1]
	s.free = s.free[:len(s.free)-1]
	s.lists[position] = list
	return position
}

// add calls List.Add for the list at a position.
func (s *listStore) add(position, no uint32) bool {
	list := &s.lists[position]
	before := list.Bytes()
	added := list.Add(no)
	s.entryBytes += list.Bytes() - before
	return added
}

func (s *listStore) remove(position uint32) {
	s.entryBytes -= s.lists[position].Bytes()
	s.lists[position] = postings.List{}
	s.free = append(s.free, position)
}

func (s *listStore) bytes() int {
	return cap(s.lists)*int(unsafe.Sizeof(postings.List{})) + 4*cap(s.free) + s.entryBytes
}
