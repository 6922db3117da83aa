package assign

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/shard/model/topology"
)

// entry is an element of a list.
type entry struct{ key, value uint64 }

// entrySize is the number of bytes of an encoded entry.
const entrySize = 16

func compareEntries(a, b entry) int {
	if a.key != b.key {
		return cmp.Compare(a.key, b.key)
	}
	return cmp.Compare(a.value, b.value)
}

func compareKeys(a, b entry) int { return cmp.Compare(a.key, b.key) }

func (e entry) appendTo(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, e.key)
	return binary.LittleEndian.AppendUint64(b, e.value)
}

// entries are sorted by key, and then by value. They are immutable.
type entries []entry

// without returns the entries for which other has no equal one. compare is compareEntries or compareKeys.
func (s entries) without(other entries, compare func(a, b entry) int) (rest entries) {
	for _, e := range s {
		for len(other) > 0 && compare(other[0], e) < 0 {
			other = other[1:]
		}
		if len(other) == 0 || compare(other[0], e) != 0 {
			rest = append(rest, e)
		}
	}
	return rest
}

// seek removes the entries with lower keys from the front. It returns the value for the key, and whether there is one.
func (s *entries) seek(key uint64) (value uint64, ok bool) {
	for len(*s) > 0 && (*s)[0].key < key {
		*s = (*s)[1:]
	}
	if len(*s) == 0 || (*s)[0].key != key {
		return 0, false
	}
	return (*s)[0].value, true
}

// merge returns the entries of s and other.
func (s entries) merge(other entries) entries {
	if len(other) == 0 {
		return s
	}
	merged := make(entries, 0, len(s)+len(other))
	for _, e := range s {
		for len(other) > 0 && compareEntries(other[0], e) < 0 {
			merged = append(merged, other[0])
			other = other[1:]
		}
		merged = append(merged, e)
	}
	return append(merged, other...)
}

// list is an immutable set of entries. The zero value is the empty list.
type list struct {
	entries entries
	digest  uint64 // identifies the entries on all nodes; 0 if there are none
}

// newList sorts s, which must have no duplicates, and retains it.
func newList(s entries) list {
	if len(s) == 0 {
		return list{}
	}
	slices.SortFunc(s, compareEntries)
	hash := xxhash.New()
	var buffer [entrySize]byte
	for _, e := range s {
		_, _ = hash.Write(e.appendTo(buffer[:0])) // never fails
	}
	return list{entries: s, digest: hash.Sum64() | 1}
}

// The lists of a share. Their numbers are part of the protocol.
const (
	offerList       = iota // the ID and the version of each offered unit
	runningList            // the ID and the cost of each granted unit; the cost is 0 until it is measured
	sourceList             // the ID of a unit, and the ID of a Source that has discovered it
	incompleteList         // the ID of each incomplete Source, and 0
	sizeList               // the ID of each granted unit that has been measured, and its memory in bytes
	unreachableList        // the ID of each offered unit that only other nodes can reach, and 0
	listsPerShare
)

// share is a node's state for one kind of work.
type share [listsPerShare]list

// newShare converts the state of a node to lists. settings is the argument of Member.SetSettings.
func newShare(offers map[uint64]uint64, settings uint64, costs map[uint64]float64, sources map[uint64]topology.Source) (s share) {
	var unsorted [listsPerShare]entries
	for id, version := range offers {
		unsorted[offerList] = append(unsorted[offerList], entry{id, version ^ settings})
	}
	for id, cost := range costs {
		unsorted[runningList] = append(unsorted[runningList], entry{id, math.Float64bits(cost)})
	}
	for sourceID, source := range sources {
		for _, id := range source.Units {
			unsorted[sourceList] = append(unsorted[sourceList], entry{id, sourceID})
		}
		if source.Incomplete {
			unsorted[incompleteList] = append(unsorted[incompleteList], entry{key: sourceID})
		}
	}
	for i := range s {
		s[i] = newList(unsorted[i])
	}
	return s
}
