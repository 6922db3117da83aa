package shard

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/model"
)

// tailCap is how many samples a series gathers before they are sealed into a chunk.
const tailCap = 32

// tail is the newest samples of a series in order of time, packed as they come, since every active
// series has one. Its bytes are only ever appended to, so that readers share them: when it is full
// another one takes its place.
//
// A sample is a byte that says what follows, then how much the step of time has changed, if it has,
// then how long before it the series began, if that is known, and then what is new in its value.
// Where more than one way fits the value, the first of these is taken:
//
//	0         nothing: it is that of the sample before
//	whole     the difference, as a varint, where both are whole numbers
//	thousands the same of both in thousandths, where that gives the very same bits
//	1 to 8    so many low bytes of the bits that have changed
//	9 to 15   8 less, of the high ones
//
// What comes before the first sample is 0, at the time 0.
type tail struct {
	at   *byte  // where its bytes begin
	step uint32 // from the last sample but one to the last; 0 if it is longer
	len  uint16 // of its bytes
	room uint8  // for them, in units of tailRoom
	n    uint8  // samples
}

const (
	tailWhole    = 16
	tailThousand = 17
	tailValue    = 0x1f // what says how the value is packed
	tailStart    = 0x40
	tailStep     = 0x80

	tailSample = 1 + 3*binary.MaxVarintLen64 // the most that one takes
	tailRoom   = 32                          // it grows by this
)

// bytes returns them as a slice, which would take more room than all the rest.
func (a *tail) bytes() []byte { return unsafe.Slice(a.at, int(a.room)*tailRoom)[:a.len] }

// add appends a sample; last is the one before.
func (a *tail) add(x, last sample) {
	if a.n == 0 {
		last = sample{}
	}
	var buf [tailSample]byte
	b := buf[:1]
	d := x.t - last.t
	if d != int64(a.step) {
		b[0] |= tailStep
		b = binary.AppendVarint(b, d-int64(a.step))
		a.step = stepAfter(a.n, d)
	}
	if x.st != 0 {
		b[0] |= tailStart
		b = binary.AppendVarint(b, x.t-x.st)
	}
	b = appendChange(b, x.v, last.v)
	size := int(a.len) + len(b)
	if size > int(a.room)*tailRoom {
		a.grow(size)
	}
	copy(a.bytes()[a.len:size], b)
	a.len = uint16(size)
	a.n++
}

// grow makes room for so many bytes in all.
func (a *tail) grow(size int) {
	room := (size + tailRoom - 1) / tailRoom
	grown := make([]byte, room*tailRoom)
	copy(grown, a.bytes())
	a.at, a.room = &grown[0], uint8(room)
}

// stepAfter returns the step that the next sample is expected to take, after the nth took d.
func stepAfter(n uint8, d int64) uint32 {
	if n == 0 || d != int64(uint32(d)) {
		return 0
	}
	return uint32(d)
}

// appendChange appends how v differs from the value before it, and says in b[0] how it does so.
func appendChange(b []byte, v, last float64) []byte {
	diff := math.Float64bits(v) ^ math.Float64bits(last)
	if diff == 0 {
		return b
	}
	if whole(v) && whole(last) {
		b[0] |= tailWhole
		return binary.AppendVarint(b, int64(v)-int64(last))
	}
	if m, ok := scaled(v, 1000); ok {
		if before, ok := scaled(last, 1000); ok {
			b[0] |= tailThousand
			return binary.AppendVarint(b, m-before)
		}
	}
	low, high := (bits.Len64(diff)+7)/8, (64-bits.TrailingZeros64(diff)+7)/8
	if low <= high {
		b[0] |= byte(low)
	} else {
		b[0] |= 8 + byte(high)
		diff >>= 64 - 8*high
		low = high
	}
	for range low {
		b = append(b, byte(diff))
		diff >>= 8
	}
	return b
}

// whole is scaled by 1, which most values are asked: it needs no division.
func whole(v float64) bool {
	return math.Abs(v) < 1<<53 && math.Float64bits(float64(int64(v))) == math.Float64bits(v)
}

// scaled returns v times scale, if that is a whole number from which unscaled makes v again.
func scaled(v, scale float64) (int64, bool) {
	x := v * scale
	if !(x > -1<<53 && x < 1<<53) {
		return 0, false
	}
	m := int64(math.RoundToEven(x))
	return m, math.Float64bits(float64(m)/scale) == math.Float64bits(v)
}

// first returns the time of the first sample, which must exist.
func (a *tail) first() (t int64) {
	if b := a.bytes(); b[0]&tailStep != 0 {
		t, _ = varintAt(b, 1)
	}
	return t
}

// read appends all samples to c.
func (a *tail) read(c *model.Columns) {
	had, n := len(c.T), int(a.n)
	c.T, c.V = slices.Grow(c.T, n)[:had+n], slices.Grow(c.V, n)[:had+n]
	b, ts, vs := unsafe.Slice(a.at, a.len), c.T[had:], c.V[had:]
	var t, step, d, number int64 // number is v as an integer of the kind numberKind
	var v float64
	var numberKind byte
	for i, at := 0, 0; i < len(ts); i++ {
		head := b[at]
		if at, t = at+1, t+step; head&tailStep != 0 {
			d, at = varintAt(b, at)
			t, step = t+d, int64(stepAfter(uint8(i), step+d))
		}
		if head&tailStart != 0 {
			d, at = varintAt(b, at)
			c.ST = append(padded(c.ST, had+i), t-d)
		}
		switch kind := head & tailValue; kind {
		case 0:
		case tailWhole:
			if d, at = varintAt(b, at); numberKind != kind {
				number, numberKind = int64(v), kind
			}
			number += d
			v = float64(number)
		case tailThousand:
			if d, at = varintAt(b, at); numberKind != kind {
				number, numberKind = int64(math.RoundToEven(v*1000)), kind
			}
			number += d
			v = float64(number) / 1000
		default:
			v, at = flipBits(v, b, at, int(kind))
			numberKind = 0
		}
		ts[i], vs[i] = t, v
	}
	if len(c.ST) > 0 {
		c.ST = padded(c.ST, len(c.T))
	}
}

// varintAt decodes the valid varint at b[at:], and returns the offset after it.
func varintAt(b []byte, at int) (v int64, next int) {
	var u uint64
	for shift := 0; ; shift += 7 {
		c := b[at]
		at++
		if u |= uint64(c&0x7f) << (shift & 63); c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), at
		}
	}
}

// flipBits applies the changed bits at b[at:] to a value, and returns the offset after them.
func flipBits(v float64, b []byte, at, kind int) (_ float64, next int) {
	n, shift := kind, 0
	if kind > 8 {
		n = kind - 8
		shift = 64 - 8*n
	}
	var diff uint64
	if at+8 <= len(b) {
		diff = binary.LittleEndian.Uint64(b[at:]) & (math.MaxUint64 >> (64 - 8*n))
	} else {
		for i, c := range b[at : at+n] {
			diff |= uint64(c) << (8 * i)
		}
	}
	return math.Float64frombits(math.Float64bits(v) ^ diff<<shift), at + n
}
