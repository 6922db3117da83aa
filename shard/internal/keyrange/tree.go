package keyrange

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sort"
)

const (
	// maxChildren is the maximum number of ranges into which one pass divides a range.
	maxChildren = 128
	// samplesPerChild is the number of sampled keys per bound. More samples give ranges of more equal size.
	samplesPerChild = 4
	// typicalBytes estimates the cost of a series before the first pass has measured it.
	typicalBytes = 768
)

// Span is the positions [From, To) of a table.
type Span struct{ Table, From, To uint32 }

// Set is a set of positions.
type Set []Span

// Add adds a position that is not in the set.
func (s *Set) Add(table, position uint32) {
	if n := len(*s); n > 0 && (*s)[n-1].Table == table && (*s)[n-1].To == position {
		(*s)[n-1].To++
		return
	}
	*s = append(*s, Span{Table: table, From: position, To: position + 1})
}

// Len returns the number of positions.
func (s Set) Len() (n int) {
	for _, span := range s {
		n += int(span.To - span.From)
	}
	return n
}

// sample returns about n positions. They are random, because equal steps would pick the same series in similar tables.
func (s Set) sample(n int) (picked Set) {
	random := rand.New(rand.NewPCG(uint64(n), uint64(s.Len())))
	step := max(1, s.Len()/n)
	offset := random.IntN(step)
	for _, span := range s {
		size := int(span.To - span.From)
		for ; offset < size; offset += 1 + random.IntN(2*step-1) {
			picked.Add(span.Table, span.From+uint32(offset))
		}
		offset -= size
	}
	return picked
}

// Entry is a series at one position.
type Entry struct {
	Table, Position uint32
	Key             []byte // valid until the callback returns
	Bytes           int    // memory that the series uses in a piece; 0 if the caller will skip it
}

// Source calls fn for each position of a set, in the order of the set.
type Source func(s Set, fn func(Entry)) error

// Tree divides a set into pieces. Entries with equal keys are in the same piece.
type Tree struct {
	source   Source
	compare  func(a, b []byte) int
	maxBytes int
	root     node
}

// node is a range of keys. Its children are computed on demand.
type node struct {
	set      Set
	bytes    int
	isPiece  bool
	bounds   [][]byte // bounds[i] is the smallest possible key of children[i+1]
	children []node
}

// New returns a tree whose pieces use at most maxBytes, unless they consist mostly of one key.
func New(source Source, all Set, compare func(a, b []byte) int, maxBytes int) *Tree {
	return &Tree{source: source, compare: compare, maxBytes: maxBytes, root: node{set: all, bytes: all.Len() * typicalBytes}}
}

// Each calls fn for each piece, in ascending order of their ranges.
func (t *Tree) Each(fn func(Set) error) error { return t.each(&t.root, fn) }

func (t *Tree) each(n *node, fn func(Set) error) error {
	if n.isPiece {
		return fn(n.set)
	}
	if err := t.expand(n); err != nil {
		return err
	}
	defer n.collapse()
	for i := range n.children {
		if err := t.each(&n.children[i], fn); err != nil {
			return err
		}
	}
	return nil
}

// Lookup calls fn for each entry that has one of the sorted keys. The tree keeps the path to the last key, so
// successive calls are fastest if their keys ascend.
func (t *Tree) Lookup(keys [][]byte, fn func(Entry)) error { return t.lookup(&t.root, keys, fn) }

func (t *Tree) lookup(n *node, keys [][]byte, fn func(Entry)) error {
	if n.isPiece {
		return t.search(n.set, keys, fn)
	}
	if err := t.expand(n); err != nil {
		return err
	}
	for i := range n.children {
		count := len(keys)
		if i < len(n.bounds) {
			count, _ = slices.BinarySearchFunc(keys, n.bounds[i], t.compare)
		}
		if count > 0 {
			if err := t.lookup(&n.children[i], keys[:count], fn); err != nil {
				return err
			}
		}
		keys = keys[count:]
		if hasLastKey := count > 0 && len(keys) == 0; !hasLastKey {
			n.children[i].collapse()
		}
	}
	return nil
}

// search is Lookup in one piece.
func (t *Tree) search(piece Set, keys [][]byte, fn func(Entry)) error {
	wanted := make(map[string]bool, len(keys))
	for _, key := range keys {
		wanted[string(key)] = true
	}
	return t.source(piece, func(e Entry) {
		if wanted[string(e.Key)] {
			fn(e)
		}
	})
}

// expand computes the children of a node, unless it has them.
func (t *Tree) expand(n *node) error {
	if n.children != nil {
		return nil
	}
	bounds, err := t.chooseBounds(n)
	if err != nil {
		return err
	}
	children := make([]node, len(bounds)+1)
	at := 0
	err = t.source(n.set, func(e Entry) {
		before := func(i int) bool { return i == len(bounds) || t.compare(e.Key, bounds[i]) < 0 }
		if !before(at) || at > 0 && before(at-1) { // Most keys are in the same range as the previous one.
			at = sort.Search(len(bounds), before)
		}
		children[at].set.Add(e.Table, e.Position)
		children[at].bytes += e.Bytes
	})
	if err != nil {
		return err
	}
	size := n.set.Len()
	for i := range children {
		child := &children[i]
		indivisible := n != &t.root && child.set.Len() == size
		child.isPiece = child.bytes <= t.maxBytes || indivisible
	}
	n.bounds = bounds
	n.children = children
	return nil
}

// chooseBounds returns sorted keys that divide a node into ranges of about half the maximum size.
func (t *Tree) chooseBounds(n *node) (bounds [][]byte, _ error) {
	children := min(maxChildren, 1+2*n.bytes/t.maxBytes)
	if children == 1 {
		return nil, nil
	}
	var keys [][]byte
	err := t.source(n.set.sample(children*samplesPerChild), func(e Entry) { keys = append(keys, bytes.Clone(e.Key)) })
	if err != nil {
		return nil, err
	}
	slices.SortFunc(keys, t.compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	children = min(children, len(keys))
	for i := 1; i < children; i++ {
		bounds = append(bounds, keys[i*len(keys)/children])
	}
	return bounds, nil
}

func (n *node) collapse() {
	n.bounds = nil
	n.children = nil
}
