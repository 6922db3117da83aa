package serieskeys

import (
	"bytes"
	"iter"
	"math"
	"math/rand/v2"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/postings"
	"github.com/strandline-db/strandline/shard/model"
)

// Table holds the keys of a set of series, and is their inverted index.
type Table struct {
	Packed
	symbols *Symbols
	version uint64
	index   labelIndex
	entries []labelEntry // by label number

	names    []labelName       // names[noName] has the malformed labels
	byName   map[string]uint32 // positions in names
	all      postings.List
	lists    listStore
	valueCap int // the total capacity of labelName.values

	unused         int // number of labels that no key has
	text, usedText int // bytes of all labels, and of those that a key has
	garbage        int // bytes of packed that belong to removed keys

	expected int // series that have been announced, and not added yet

	found, previous []uint32 // label numbers of the last two keys that were added
}

// labelEntry describes the series that have a label.
type labelEntry struct {
	name   uint32 // position in Table.names
	active uint32 // number of series that have not been deactivated

	// The labels of a target usually have consecutive series, which require no list. Otherwise, count is inList, and
	// first is a position in Table.lists.
	first, count uint32
}

const inList = math.MaxUint32

// labelName describes the labels that have one name.
type labelName struct {
	text   string
	values []uint32 // their numbers, including unused ones; append-only
	series int      // that have one of them
}

const noName = 0

// NewTable returns an empty table that interns its labels in symbols.
func NewTable(symbols *Symbols) *Table {
	return &Table{symbols: symbols, version: rand.Uint64(), names: []labelName{noName: {}}, byName: map[string]uint32{}}
}

// Version returns a random number that differs between tables, and changes when series are removed. A result that was
// derived from one version stays valid for the series that it covers.
func (k *Table) Version() uint64 { return k.version }

// Replace releases the labels of the table, and returns an empty one. Afterwards, k can only be read.
func (k *Table) Replace() *Table {
	k.symbols.release(k.labels)
	return NewTable(k.symbols)
}

// Expect announces that so many series are about to be added, which saves copying their keys repeatedly.
func (k *Table) Expect(series int) { k.expected = series }

// reserve grows packed, once it is full, by what the expected series need if they are like those so far. It grows at
// most fourfold, because the first series can be unusual.
func (k *Table) reserve() {
	const largeRecordBytes, maxGrowth, margin = 64, 3, 1.03
	if cap(k.packed)-len(k.packed) >= largeRecordBytes {
		return
	}

	growth := min(maxGrowth, margin*float64(k.expected)/float64(k.all.Len()))
	size := len(k.packed) + int(growth*float64(len(k.packed))) + 2*largeRecordBytes
	k.packed = append(make([]byte, 0, size), k.packed...) // slices.Grow would add up to a quarter
}

// Add adds an active series with an unused number. It is slow unless that is higher than all others. fingerprint must
// be the model.Fingerprint of key.
func (k *Table) Add(no uint32, key []byte, fingerprint uint64) Ref {
	k.findLabels(key)

	k.all.Add(no)
	for _, n := range k.found {
		k.addSeries(n, no)
	}

	if k.expected > 0 {
		k.reserve()
		k.expected--
	}
	return k.put(fingerprint, len(key), k.found)
}

// findLabels sets k.found to the numbers of a key's labels, which it adds if necessary. Series arrive target by target,
// so it first tries the label that has the corresponding position in the previous key.
func (k *Table) findLabels(key []byte) {
	k.found, k.previous = k.previous[:0], k.found

	expected := k.previous
	if n := len(expected); n > 0 && k.entries[expected[n-1]].name == noName { // it could be a prefix of a valid label
		expected = nil
	}

	for len(key) > 0 {
		var n uint32
		if len(expected) > 0 && bytes.HasPrefix(key, model.KeyBytes(k.labels[expected[0]])) {
			n, expected = expected[0], expected[1:]
		} else {
			n = k.firstLabel(key)
			expected = k.afterName(expected, k.entries[n].name)
		}
		k.found = append(k.found, n)
		key = key[len(k.labels[n]):]
	}
}

// afterName returns the labels after the one with a name, if that is among the first few. Otherwise, it returns all.
func (k *Table) afterName(labels []uint32, name uint32) []uint32 {
	const few = 4
	for i, n := range labels[:min(few, len(labels))] {
		if k.entries[n].name == name {
			return labels[i+1:]
		}
	}
	return labels
}

// firstLabel returns the number of a key's first label, which it adds if necessary.
func (k *Table) firstLabel(key []byte) uint32 {
	if _, _, rest, ok := model.NextKeyLabel(key); ok { // a malformed key is stored as one label
		key = key[:len(key)-len(rest)]
	}

	label := borrow(key)
	hash := hashLabel(label)
	if n, known := k.index.find(k.labels, label, hash); known {
		return n
	}
	return k.addLabel(k.symbols.acquire(label, hash), hash)
}

// addLabel assigns the next number to a label that has no series yet.
func (k *Table) addLabel(label string, hash uint64) uint32 {
	n, position := uint32(len(k.labels)), k.nameOf(label)
	k.labels = append(k.labels, label)
	k.entries = append(k.entries, labelEntry{name: position})
	k.index.addLast(k.labels, hash)
	k.text += len(label)
	k.unused++

	name := &k.names[position]
	k.valueCap -= cap(name.values)
	name.values = append(name.values, n)
	k.valueCap += cap(name.values)
	return n
}

// nameOf returns the position of a label's name, which it adds if necessary. The name shares the memory of the label.
func (k *Table) nameOf(label string) uint32 {
	name, _, _, ok := model.NextKeyLabel(model.KeyBytes(label))
	if !ok {
		return noName
	}

	text := borrow(name)
	position, known := k.byName[text]
	if !known {
		position = uint32(len(k.names))
		k.names = append(k.names, labelName{text: text})
		k.byName[text] = position
	}
	return position
}

// addSeries adds a series to the postings of label n.
func (k *Table) addSeries(n, no uint32) {
	e := &k.entries[n]
	e.active++

	switch {
	case e.count == inList:
		if k.lists.lists[e.first].Extend(no) || k.lists.add(e.first, no) {
			k.names[e.name].series++
		}
	case e.count > 0 && no > e.first && no-e.first == e.count:
		e.count++
		k.names[e.name].series++
	default:
		list := k.listOf(n)
		list.Add(no)
		k.setList(n, list)
	}
}

// listOf returns the postings of label n.
func (k *Table) listOf(n uint32) postings.List {
	e := &k.entries[n]
	if e.count == inList {
		return k.lists.lists[e.first]
	}
	return postings.Consecutive(e.first, e.count)
}

// setList replaces the postings of label n.
func (k *Table) setList(n uint32, list postings.List) {
	e, old := &k.entries[n], k.listOf(n)
	k.names[e.name].series += list.Len() - old.Len()
	switch {
	case old.Len() == 0 && list.Len() > 0:
		k.unused--
		k.usedText += len(k.labels[n])
	case old.Len() > 0 && list.Len() == 0:
		k.unused++
		k.usedText -= len(k.labels[n])
	}

	if e.count == inList {
		k.lists.remove(e.first)
	}
	if first, ok := list.IsConsecutive(); ok {
		e.first, e.count = first, uint32(list.Len())
	} else {
		e.first, e.count = k.lists.put(list), inList
	}
}

// Bytes returns the approximate memory of the keys and labels, excluding Symbols.
func (k *Table) Bytes() int64 {
	return int64(cap(k.packed) + cap(k.labels)*int(unsafe.Sizeof("")) + k.index.bytes())
}

// IndexBytes returns the approximate memory of the inverted index.
func (k *Table) IndexBytes() int64 {
	const mapEntryBytes = 40
	entries := cap(k.entries) * int(unsafe.Sizeof(labelEntry{}))
	names := cap(k.names)*int(unsafe.Sizeof(labelName{})) + len(k.byName)*mapEntryBytes + 4*k.valueCap
	return int64(entries + names + k.lists.bytes() + k.all.Bytes())
}

// CountActive returns the number of active series that have a label.
func (k *Table) CountActive(name, value string) int {
	if n, known := k.find(name, value); known {
		return int(k.entries[n].active)
	}
	return 0
}

// find returns the number of a label.
func (k *Table) find(name, value string) (_ uint32, known bool) {
	var buf [128]byte
	label := borrow(model.AppendKeyLabel(buf[:0], name, value))
	return k.index.find(k.labels, label, hashLabel(label))
}

// Deactivate excludes a series from CountActive. It remains in the index, and its key remains readable.
func (k *Table) Deactivate(ref Ref) {
	for r := k.read(ref); r.more(); {
		k.entries[r.next()].active--
	}
}

// Remove removes deactivated series, given their sorted numbers and their keys. It rewrites the postings of each of their
// labels once, so many series should be removed together. Compact frees the memory of the keys and labels.
func (k *Table) Remove(numbers []uint32, refs []Ref) {
	if len(numbers) == 0 {
		return
	}
	k.version = rand.Uint64()
	k.all = k.all.Without(numbers)

	rewritten := make([]bool, len(k.labels))
	for _, ref := range refs {
		for r := k.read(ref); r.more(); {
			if n := r.next(); !rewritten[n] {
				list := k.listOf(n)
				k.setList(n, list.Without(numbers))
				rewritten[n] = true
			}
		}
		_, end := k.numbers(ref)
		k.garbage += end - int(ref)
	}
}

// Sparse reports whether Compact is worthwhile: most of the labels, by number or by size, or most of the
// packed keys are unused. See also Symbols.SetScarce.
func (k *Table) Sparse() bool {
	return k.unused > 64+k.symbols.tolerated(len(k.labels), 2) ||
		k.text-k.usedText > 8<<10+k.symbols.tolerated(k.text, 2) ||
		k.garbage > 1024+k.symbols.tolerated(len(k.packed), 2)
}

// Compact frees unused labels and removed keys, and renumbers the other labels. refs must yield each remaining key once,
// and Compact updates it. Earlier copies of Packed cannot read the updated references.
func (k *Table) Compact(refs iter.Seq[*Ref]) {
	fresh, moved := NewTable(k.symbols), make([]uint32, len(k.labels))
	fresh.all = k.all
	var unused []string
	for n, label := range k.labels {
		list := k.listOf(uint32(n))
		if list.Len() == 0 {
			unused = append(unused, label)
			continue
		}
		moved[n] = fresh.addLabel(label, hashLabel(label))
		fresh.setList(moved[n], list)
		fresh.entries[moved[n]].active = k.entries[n].active
	}
	k.symbols.release(unused)

	for ref := range refs {
		k.found = k.found[:0]
		for r := k.read(*ref); r.more(); {
			k.found = append(k.found, moved[r.next()])
		}
		fingerprint, size := k.Summary(*ref)
		*ref = fresh.put(fingerprint, size, k.found)
	}
	*k = *fresh
}
