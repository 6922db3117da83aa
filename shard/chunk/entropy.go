package chunk

import (
	"encoding/binary"
	"slices"
)

// The increases of a histogram bucket are roughly Poisson-distributed, and bit packing needs about a
// sixth more than their entropy. This file codes them with a static table and range asymmetric numeral
// systems (J. Duda, "Asymmetric numeral systems", 2013). Only the high bits of a value are coded in
// this way. The low bits of a wide distribution are nearly uniform, and are packed.

// idEntropy takes the place of an integer column's mode byte. It is valid only in columnar histograms.
const idEntropy byte = 0x3f

const (
	symbolBits = 4  // a column has at most 16 symbols
	tableBits  = 10 // their frequencies add up to 1024
	stateBits  = 16 // the state is in [2^16, 2^32), and is renormalized 16 bits at a time
)

// entropyEncoder holds the buffers for entropy coding.
type entropyEncoder struct {
	low   []uint64
	words []uint16
}

// append appends values from least to most.
func (e *entropyEncoder) append(dst []byte, xs []int64, least, most int64) []byte {
	shift := max(bitLen(uint64(most-least)), symbolBits) - symbolBits
	var table, starts [1 << symbolBits]uint32
	frequencies := table[:(most-least)>>shift+1]
	e.low = resize(e.low, len(xs))
	for i, x := range xs {
		e.low[i] = uint64(x - least)
		frequencies[(x-least)>>shift]++
	}
	normalize(frequencies, uint32(len(xs)))
	dst = append(appendZigzag(append(dst, idEntropy), least), byte(shift), byte(len(frequencies)))
	for s, f := range frequencies[:len(frequencies)-1] {
		dst, starts[s+1] = binary.AppendUvarint(dst, uint64(f)), starts[s]+f
	}
	dst = appendPacked(dst, e.low, shift)
	state := uint64(1 << stateBits)
	e.words = e.words[:0]
	for _, u := range slices.Backward(e.low) {
		f := table[u>>shift]
		if state >= uint64(f)<<(2*stateBits-tableBits) {
			e.words, state = append(e.words, uint16(state)), state>>stateBits
		}
		state = uint64(uint32(state)/f<<tableBits + uint32(state)%f + starts[u>>shift])
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(state))
	for _, w := range slices.Backward(e.words) {
		dst = binary.LittleEndian.AppendUint16(dst, w)
	}
	return dst
}

// normalize scales counts that add up to n so that they add up to the size of the table. No count
// becomes 0.
func normalize(counts []uint32, n uint32) {
	sum, largest := uint32(0), 0
	for s, c := range counts {
		if c > 0 {
			counts[s] = max(1, c<<tableBits/n)
		}
		if sum += counts[s]; counts[s] > counts[largest] {
			largest = s
		}
	}
	counts[largest] += 1<<tableBits - sum // if k counts were raised to 1, it is about 1024/(16-k) > k
}

// entropyCoded fills dst from the column that follows idEntropy, and returns the rest of b.
func (d *Decoder) entropyCoded(b []byte, dst []int64) ([]byte, error) {
	least, b, ok := readZigzag(b)
	if !ok || len(b) < 2 || b[0] > exactBits || b[1] == 0 || b[1] > 1<<symbolBits {
		return nil, ErrCorrupt
	}
	shift, symbols, b := uint(b[0]), uint32(b[1]), b[2:]
	// A slot holds its symbol's frequency, its position among the symbol's slots, and the symbol.
	var slots [1 << tableBits]uint32
	free := slots[:]
	for s := range symbols {
		f := uint64(len(free))
		if s < symbols-1 {
			if f, b, ok = readUvarint(b); !ok || f > uint64(len(free)) {
				return nil, ErrCorrupt
			}
		}
		for i := range free[:f] {
			free[i] = uint32(f)<<16 | uint32(i)<<symbolBits | s
		}
		free = free[f:]
	}
	at := packedLen(len(dst), shift) + 4
	if len(b) < at {
		return nil, ErrCorrupt
	}
	d.u = resize(d.u, len(dst))
	unpack(d.u, b, shift)
	state := binary.LittleEndian.Uint32(b[at-4:])
	for i, low := range d.u {
		slot := slots[state&(1<<tableBits-1)]
		dst[i] = least + int64(uint64(slot&(1<<symbolBits-1))<<(shift&63)|low)
		if state = slot>>16*(state>>tableBits) + slot&0xffff>>symbolBits; state < 1<<stateBits {
			if at+2 > len(b) {
				return nil, ErrCorrupt
			}
			state, at = state<<stateBits|uint32(binary.LittleEndian.Uint16(b[at:])), at+2
		}
	}
	if state != 1<<stateBits {
		return nil, ErrCorrupt
	}
	return b[at:], nil
}
