package shard

import (
	"encoding/binary"
	"math"
	"math/bits"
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

// tailReader yields a tail's samples one by one.
type tailReader struct {
	b    []byte
	at   sample
	step uint32
	n    uint8
}

func (a *tail) reader() tailReader { return tailReader{b: a.bytes()} }

// first returns the time of the first sample, which there is.
func (a *tail) first() int64 {
	r := a.reader()
	return r.next().t
}

// find returns the sample at t.
func (a *tail) find(t int64) (sample, bool) {
	r := a.reader()
	for range a.n {
		if x := r.next(); x.t >= t {
			return x, x.t == t
		}
	}
	return sample{}, false
}

// read appends all samples to c.
func (a *tail) read(c *model.Columns) {
	r := a.reader()
	for range a.n {
		x := r.next()
		if x.st != 0 || len(c.ST) > 0 {
			c.ST = append(padded(c.ST, len(c.T)), x.st)
		}
		c.T, c.V = append(c.T, x.t), append(c.V, x.v)
	}
}

// next moves to the next sample, which there is.
func (r *tailReader) next() sample {
	head := r.b[0]
	r.b = r.b[1:]
	d := int64(r.step)
	if head&tailStep != 0 {
		d += r.varint()
		r.step = stepAfter(r.n, d)
	}
	r.at.t += d
	r.at.st = 0
	if head&tailStart != 0 {
		r.at.st = r.at.t - r.varint()
	}
	switch kind := head & tailValue; kind {
	case 0:
	case tailWhole:
		r.at.v = float64(int64(r.at.v) + r.varint())
	case tailThousand:
		r.at.v = float64(int64(math.RoundToEven(r.at.v*1000))+r.varint()) / 1000
	default:
		r.change(int(kind))
	}
	r.n++
	return r.at
}

func (r *tailReader) varint() int64 {
	if b := r.b[0]; b < 0x80 {
		r.b = r.b[1:]
		return int64(b>>1) ^ -int64(b&1)
	}
	v, n := binary.Varint(r.b)
	r.b = r.b[n:]
	return v
}

// change flips the bits of the value that have changed.
func (r *tailReader) change(kind int) {
	n, shift := kind, 0
	if kind > 8 {
		n = kind - 8
		shift = 64 - 8*n
	}
	var diff uint64
	for i, b := range r.b[:n] {
		diff |= uint64(b) << (8 * i)
	}
	r.b = r.b[n:]
	r.at.v = math.Float64frombits(math.Float64bits(r.at.v) ^ diff<<shift)
}
