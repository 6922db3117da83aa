package serieskeys

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/bits"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

// Table holds the keys of a set of series.
type Table struct {
	Packed
	symbols        *Symbols
	index          labelIndex
	uses           []labelUses // by label number
	unused         int         // number of labels that no key has
	text, usedText int         // bytes of all labels, and of those that a key has
	garbage        int         // bytes of packed that belong to removed keys
	found          []uint32    // label numbers of the most recently added key
	texts          []string    // its labels
}

// NewTable returns an empty table that interns its labels in symbols.
func NewTable(symbols *Symbols) Table { return Table{symbols: symbols} }

// Reset removes all keys and releases their labels. Copies of Packed remain valid.
func (k *Table) Reset() {
	k.symbols.release(k.labels)
	*k = NewTable(k.symbols)
}

// labelUses counts the keys that have a label: all of them, and those that have not been deactivated.
type labelUses struct{ all, active uint32 }

// Packed is the append-only part of a Table. A copy can read the keys that were added before it was made.
type Packed struct {
	labels []string // by number, encoded as in a key
	// packed has a record for each key: its model.Fingerprint in 8 bytes, and then as uvarints the size of the
	// key, the size of its label numbers, and these numbers.
	packed []byte
}

// Ref identifies a key in Packed.
type Ref uint32

// Add adds an active key. It also returns the labels of the key, in a slice that is valid until the next call.
func (k *Table) Add(key []byte) (Ref, []string) {
	fingerprint, size := model.Fingerprint(key), len(key)
	before := k.found
	k.found, k.texts = k.found[:0], k.texts[:0]
	for i := 0; len(key) > 0; i++ {
		var n uint32
		// Series arrive target by target, so most labels are those of the previous key.
		if i < len(before) && bytes.HasPrefix(key, model.KeyBytes(k.labels[before[i]])) {
			n = before[i]
		} else {
			n = k.firstLabel(key)
		}
		if k.uses[n].all++; k.uses[n].all == 1 {
			k.unused--
			k.usedText += len(k.labels[n])
		}
		k.uses[n].active++
		k.found = append(k.found, n)
		k.texts = append(k.texts, k.labels[n])
		key = key[len(k.labels[n]):]
	}
	return k.put(fingerprint, size, k.found), k.texts
}

// firstLabel returns the number of a key's first label, which it adds if necessary.
func (k *Table) firstLabel(key []byte) uint32 {
	if _, _, rest, ok := model.NextKeyLabel(key); ok { // a malformed key is stored as one label
		key = key[:len(key)-len(rest)]
	}
	label := unsafe.String(&key[0], len(key)) // not retained
	n, known := k.index.find(k.labels, label)
	if !known {
		n = k.addLabel(k.symbols.acquire(label), labelUses{})
		k.unused++
	}
	return n
}

// addLabel assigns the next number to a label.
func (k *Table) addLabel(label string, uses labelUses) uint32 {
	n := uint32(len(k.labels))
	k.labels, k.uses = append(k.labels, label), append(k.uses, uses)
	k.index.addLast(k.labels)
	k.text += len(label)
	return n
}

// put appends a key with the given label numbers.
func (k *Table) put(fingerprint uint64, keySize int, labels []uint32) Ref {
	numberBytes := 0
	for _, n := range labels {
		numberBytes += (bits.Len32(n|1) + 6) / 7
	}

	ref := Ref(len(k.packed))
	b := binary.LittleEndian.AppendUint64(k.packed, fingerprint)
	b = binary.AppendUvarint(b, uint64(keySize))
	b = binary.AppendUvarint(b, uint64(numberBytes))
	for _, n := range labels {
		b = binary.AppendUvarint(b, uint64(n))
	}
	k.packed = b
	return ref
}

// Bytes returns the approximate memory usage, excluding Symbols.
func (k *Table) Bytes() int64 {
	const label = 24 // its entries in labels and uses
	return int64(cap(k.packed) + label*cap(k.labels) + k.index.bytes())
}

// CountActive returns the number of active keys that have a label, which is encoded as in a key.
func (k *Table) CountActive(label string) int {
	if n, ok := k.index.find(k.labels, label); ok {
		return int(k.uses[n].active)
	}
	return 0
}

// Deactivate excludes a key from CountActive. The key remains readable.
func (k *Table) Deactivate(ref Ref) {
	for r := k.read(ref); r.more(); {
		k.uses[r.next()].active--
	}
}

// Remove removes a deactivated key. Compact frees its memory.
func (k *Table) Remove(ref Ref) {
	for r := k.read(ref); r.more(); {
		n := r.next()
		if k.uses[n].all--; k.uses[n].all == 0 {
			k.unused++
			k.usedText -= len(k.labels[n])
		}
	}
	_, end := k.numbers(ref)
	k.garbage += end - int(ref)
}

// Sparse reports whether Compact is worthwhile: most of the labels, by number or by size, or most of the
// packed keys are unused. See also Symbols.SetScarce.
func (k *Table) Sparse() bool {
	return k.unused > 64+k.symbols.tolerated(len(k.labels), 2) ||
		k.text-k.usedText > 8<<10+k.symbols.tolerated(k.text, 2) ||
		k.garbage > 1024+k.symbols.tolerated(len(k.packed), 2)
}

// Compact frees unused labels and removed keys. refs must yield each remaining key once, and Compact
// updates it. Earlier copies of Packed cannot read the updated references.
func (k *Table) Compact(refs iter.Seq[*Ref]) {
	fresh, moved := Table{symbols: k.symbols, usedText: k.usedText}, make([]uint32, len(k.labels))
	var unused []string
	for n, label := range k.labels {
		if k.uses[n].all > 0 {
			moved[n] = fresh.addLabel(label, k.uses[n])
		} else {
			unused = append(unused, label)
		}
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
	*k = fresh
}

// fingerprintBytes is the size of the first field of a packed key.
const fingerprintBytes = 8

// Summary returns the model.Fingerprint and the size of the key that ref identifies.
func (k *Packed) Summary(ref Ref) (fingerprint uint64, size int) {
	keySize, _ := varint.UvarintAt(k.packed, int(ref)+fingerprintBytes)
	return binary.LittleEndian.Uint64(k.packed[ref:]), int(keySize)
}

// numbers returns the offsets in packed between which the label numbers of a key are.
func (k *Packed) numbers(ref Ref) (start, end int) {
	_, start = varint.UvarintAt(k.packed, int(ref)+fingerprintBytes)
	size, start := varint.UvarintAt(k.packed, start)
	return start, start + int(size)
}

// Cursor returns a cursor for the key that ref identifies. It refers to k, which must not change afterwards.
func (k *Packed) Cursor(ref Ref) model.KeyCursor {
	start, end := k.numbers(ref)
	return model.NewNumberedKeyCursor(k.packed[start:end], &k.labels)
}

// keyReader yields the numbers of a key's labels.
type keyReader struct{ b []byte }

func (k *Packed) read(ref Ref) keyReader {
	start, end := k.numbers(ref)
	return keyReader{b: k.packed[start:end]}
}

func (r *keyReader) more() bool { return len(r.b) > 0 }

func (r *keyReader) next() (n uint32) {
	for shift, i := 0, 0; ; shift, i = shift+7, i+1 {
		n |= uint32(r.b[i]&0x7f) << shift
		if r.b[i] < 0x80 {
			r.b = r.b[i+1:]
			return n
		}
	}
}

// Equal reports whether ref identifies key.
func (k *Packed) Equal(ref Ref, key []byte) bool {
	for r := k.read(ref); r.more(); {
		label := k.labels[r.next()]
		if len(key) < len(label) || string(key[:len(label)]) != label {
			return false
		}
		key = key[len(label):]
	}
	return len(key) == 0
}

// Append appends the key that ref identifies to dst.
func (k *Packed) Append(dst []byte, ref Ref) []byte {
	for r := k.read(ref); r.more(); {
		dst = append(dst, k.labels[r.next()]...)
	}
	return dst
}

// Prefetch starts loading a key into the CPU cache.
func (k *Packed) Prefetch(ref Ref) {
	const usualBytes = 32
	prefetch.Head(k.packed[ref:], usualBytes)
}
