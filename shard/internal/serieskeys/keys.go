package serieskeys

import (
	"encoding/binary"
	"math/bits"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

// Packed is the append-only part of a Table. A copy can read the keys that were added before it was made.
type Packed struct {
	labels []string // by number, encoded as in a key
	// packed has a record for each key: its model.Fingerprint in 8 bytes, and then as uvarints the size of the
	// key, the size of its label numbers, and these numbers.
	packed []byte
}

// Ref identifies a key in Packed.
type Ref uint32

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
