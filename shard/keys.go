package shard

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unsafe"

	"github.com/strandline-db/strandline/shard/model"
)

// keys are those of the head's series. A key is labels one after another (see package model): each
// label is held once, and of a series the numbers of its labels.
type keys struct {
	packedKeys
	symbols        *Symbols // where the texts of the labels lie
	numbers        labelNumbers
	uses           []labelUses // by number
	unused         int         // labels that no series has
	text, usedText int         // bytes of all labels, and of those that a series has
	lost           int         // bytes of packed that no series has
	found          []uint32    // the labels of the key that was added last, as are texts
	texts          []string
}

// labelUses counts the series that have a label: all in memory, and those that payloads may name.
type labelUses struct{ held, active uint32 }

// packedKeys are what readers see of them, and share: both are only ever appended to.
type packedKeys struct {
	labels []string // by number, each as it stands in a key
	packed []byte   // of each series the count of its labels and their numbers, uvarints
}

// packedKey is where a series' key lies in packedKeys.
type packedKey uint32

// add packs the key of a new series, and returns its labels, too, valid until the next call.
func (k *keys) add(key []byte) (packedKey, []string) {
	before := k.found
	k.found, k.texts = k.found[:0], k.texts[:0]
	for i := 0; len(key) > 0; i++ {
		var n uint32
		// Series come target by target: most labels are those of the one before.
		if i < len(before) && bytes.HasPrefix(key, model.KeyBytes(k.labels[before[i]])) {
			n = before[i]
		} else {
			n = k.first(key)
		}
		if k.uses[n].held++; k.uses[n].held == 1 {
			k.unused--
			k.usedText += len(k.labels[n])
		}
		k.uses[n].active++
		k.found = append(k.found, n)
		k.texts = append(k.texts, k.labels[n])
		key = key[len(k.labels[n]):]
	}
	return k.put(k.found), k.texts
}

// first returns the number of a key's first label, which gets one if it has none.
func (k *keys) first(key []byte) uint32 {
	if _, _, rest, ok := model.NextKeyLabel(key); ok { // what is not canonical is kept as it is
		key = key[:len(key)-len(rest)]
	}
	label := unsafe.String(&key[0], len(key)) // not kept
	n, known := k.numbers.find(k.labels, label)
	if !known {
		n = k.hold(k.symbols.hold(label), labelUses{})
		k.unused++
	}
	return n
}

// hold gives a new label its number.
func (k *keys) hold(label string, uses labelUses) uint32 {
	n := uint32(len(k.labels))
	k.labels, k.uses = append(k.labels, label), append(k.uses, uses)
	k.numbers.addLast(k.labels)
	k.text += len(label)
	return n
}

// put packs a key of the labels with these numbers.
func (k *keys) put(labels []uint32) packedKey {
	at := packedKey(len(k.packed))
	b := binary.AppendUvarint(k.packed, uint64(len(labels)))
	for _, n := range labels {
		b = binary.AppendUvarint(b, uint64(n))
	}
	k.packed = b
	return at
}

// bytes is about how much memory the keys take beside the symbols.
func (k *keys) bytes() int64 {
	const label = 24 // its places in two slices
	return int64(cap(k.packed) + label*cap(k.labels) + k.numbers.bytes())
}

// end is for the key of a series that is no longer active.
func (k *keys) end(at packedKey) {
	for r := k.read(at); r.left > 0; {
		k.uses[r.next()].active--
	}
}

// remove is for the key of a series that has gone.
func (k *keys) remove(at packedKey) {
	r := k.read(at)
	for r.left > 0 {
		n := r.next()
		if k.uses[n].held--; k.uses[n].held == 0 {
			k.unused++
			k.usedText -= len(k.labels[n])
		}
	}
	k.lost += len(k.packed) - int(at) - len(r.b)
}

// thin reports whether most of the labels, by number or by size, or most of the packed keys no
// longer belong to any series.
func (k *keys) thin() bool {
	return k.unused > 64+len(k.labels)/2 || k.text > 16<<10+2*k.usedText || k.lost > 1024+len(k.packed)/2
}

// renewed returns keys of these series alone, and gives each of them its new one.
func (k *keys) renewed(all func(func(*series) bool)) keys {
	fresh, moved := keys{symbols: k.symbols, usedText: k.usedText}, make([]uint32, len(k.labels))
	var unused []string
	for n, label := range k.labels {
		if k.uses[n].held > 0 {
			moved[n] = fresh.hold(label, k.uses[n])
		} else {
			unused = append(unused, label)
		}
	}
	k.symbols.release(unused)
	for s := range all {
		k.found = k.found[:0]
		for r := k.read(s.key); r.left > 0; {
			k.found = append(k.found, moved[r.next()])
		}
		s.key = fresh.put(k.found)
	}
	return fresh
}

// keyReader yields the numbers of a key's labels.
type keyReader struct {
	b    []byte
	left int
}

func (k *packedKeys) read(at packedKey) keyReader {
	r := keyReader{b: k.packed[at:]}
	r.left = int(r.next())
	return r
}

func (r *keyReader) next() (n uint32) {
	r.left--
	for shift, i := 0, 0; ; shift, i = shift+7, i+1 {
		n |= uint32(r.b[i]&0x7f) << shift
		if r.b[i] < 0x80 {
			r.b = r.b[i+1:]
			return n
		}
	}
}

// is tells whether a packed key is that key.
func (k *packedKeys) is(at packedKey, key []byte) bool {
	for r := k.read(at); r.left > 0; {
		label := k.labels[r.next()]
		if len(key) < len(label) || string(key[:len(label)]) != label {
			return false
		}
		key = key[len(label):]
	}
	return len(key) == 0
}

// append appends the whole key.
func (k *packedKeys) append(dst []byte, at packedKey) []byte {
	for r := k.read(at); r.left > 0; {
		dst = append(dst, k.labels[r.next()]...)
	}
	return dst
}

// speller makes whole keys of packed ones, many in one piece of memory.
type speller struct {
	keys packedKeys
	left int // to come
	room strings.Builder
}

// speltAtOnce is how many keys one piece of memory holds, at most: the last one of them that is in
// use keeps all.
const speltAtOnce = 128

// speltBytes limits that memory if the keys are long.
const speltBytes = 64 << 10

func (s *speller) key(at packedKey) string {
	size := 0
	for r := s.keys.read(at); r.left > 0; {
		size += len(s.keys.labels[r.next()])
	}
	if s.room.Cap()-s.room.Len() < size {
		s.room = strings.Builder{}
		s.room.Grow(size * max(1, min(s.left, speltAtOnce, speltBytes/size)))
	}
	s.left--
	from := s.room.Len()
	for r := s.keys.read(at); r.left > 0; {
		s.room.WriteString(s.keys.labels[r.next()])
	}
	return s.room.String()[from:]
}
