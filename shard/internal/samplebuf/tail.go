package samplebuf

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Sample is one float sample.
type Sample struct {
	T, ST int64 // ST is the start timestamp, or 0
	V     float64
}

// Tail holds the newest samples of a series in time order. It encodes them as they arrive, because every
// active series has a Tail. The zero value is empty. It can hold at most 255 samples.
//
// A sample consists of a header byte, the change of the time step unless that is 0, the distance to the start
// timestamp unless there is none or it is that of the first sample, and the change of the value. The header selects the
// first encoding that fits:
//
//	0               the value is unchanged
//	tailInteger     the difference as a varint, if both values are integers
//	tailThousandths the same in thousandths, if that reproduces the value exactly
//	1 to 8          that many low bytes of the XOR with the previous value
//	9 to 15         1 to 7 high bytes of the XOR
//
// The first sample is relative to the value 0 at time 0.
type Tail struct {
	at    *byte  // the start of the buffer
	step  uint32 // between the last two samples; 0 if it does not fit
	len   uint16 // bytes in use
	units uint8  // capacity, in multiples of tailUnit
	n     uint8  // number of samples
}

const (
	tailInteger     = 16
	tailThousandths = 17
	tailValue       = 0x1f // mask for the encoding of the value
	tailStart       = 0x60 // mask for the encoding of the start timestamp
	tailStep        = 0x80

	tailOtherStart = 0x20
	tailDeltaStart = 0x40 // stored without the offset of its temporality, which would double the size of every sample
	tailFirstStart = 0x60 // that of the first sample, which is not stored again

	maxSampleBytes = 1 + 3*binary.MaxVarintLen64
	tailUnit       = 32 // the buffer grows in steps of this many bytes
)

// bytes returns the encoded samples. Tail stores no slice, because that would double its size.
func (a *Tail) bytes() []byte { return unsafe.Slice(a.at, int(a.units)*tailUnit)[:a.len] }

// Len returns the number of samples.
func (a *Tail) Len() int { return int(a.n) }

// Cap returns the size of the buffer in bytes.
func (a *Tail) Cap() int64 { return int64(a.units) * tailUnit }

// Add appends a sample. last is the previous sample, and is ignored if the tail is empty.
func (a *Tail) Add(x, last Sample) {
	if a.n == 0 {
		last = Sample{}
	}
	var buf [maxSampleBytes]byte
	b := buf[:1]
	d := x.T - last.T
	if d != int64(a.step) {
		b[0] |= tailStep
		b = binary.AppendVarint(b, d-int64(a.step))
		a.step = stepAfter(a.n, d)
	}

	switch {
	case x.ST == 0:
	case temporality.IsDelta(x.ST):
		b[0] |= tailDeltaStart
		b = binary.AppendVarint(b, x.T-x.ST+startOffset(tailDeltaStart))
	case x.ST == a.FirstStart():
		b[0] |= tailFirstStart
	default:
		b[0] |= tailOtherStart
		b = binary.AppendVarint(b, x.T-x.ST)
	}

	b = appendChange(b, x.V, last.V)
	size := int(a.len) + len(b)
	if size > int(a.units)*tailUnit {
		a.grow(size)
	}
	dst := a.bytes()[a.len:size]
	for i := range dst { // a sample has too few bytes for a call of copy
		dst[i] = b[i]
	}
	a.len = uint16(size)
	a.n++
}

func startOffset(encoding byte) int64 {
	if encoding == tailDeltaStart {
		return temporality.Delta.Offset()
	}
	return 0
}

// grow enlarges the buffer to at least size bytes.
func (a *Tail) grow(size int) {
	units := (size + tailUnit - 1) / tailUnit
	grown := make([]byte, units*tailUnit)
	copy(grown, a.bytes())
	a.at, a.units = &grown[0], uint8(units)
}

// stepAfter returns the expected time step after sample n, whose own step was d.
func stepAfter(n uint8, d int64) uint32 {
	if n == 0 || d != int64(uint32(d)) {
		return 0
	}
	return uint32(d)
}

// appendChange appends the change from last to v, and records its encoding in b[0].
func appendChange(b []byte, v, last float64) []byte {
	diff := math.Float64bits(v) ^ math.Float64bits(last)
	if diff == 0 {
		return b
	}
	if isInteger(v) && isInteger(last) {
		b[0] |= tailInteger
		return binary.AppendVarint(b, int64(v)-int64(last))
	}
	if m, ok := scaled(v, 1000); ok {
		if before, ok := scaled(last, 1000); ok {
			b[0] |= tailThousandths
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

// isInteger is scaled with a scale of 1, which is the common case and needs no division.
func isInteger(v float64) bool {
	return math.Abs(v) < 1<<53 && math.Float64bits(float64(int64(v))) == math.Float64bits(v)
}

// scaled returns v times scale, and whether that is an integer from which v can be restored exactly.
func scaled(v, scale float64) (int64, bool) {
	x := v * scale
	if !(x > -1<<53 && x < 1<<53) {
		return 0, false
	}
	m := int64(math.RoundToEven(x))
	return m, math.Float64bits(float64(m)/scale) == math.Float64bits(v)
}

// First returns the timestamp of the first sample, which must exist.
func (a *Tail) First() (t int64) {
	if b := a.bytes(); b[0]&tailStep != 0 {
		t, _ = varintAt(b, 1)
	}
	return t
}

// FirstStart returns the start timestamp of the first sample, or 0 if there is none.
func (a *Tail) FirstStart() int64 {
	b := a.bytes()
	if len(b) == 0 || b[0]&tailStart == 0 {
		return 0
	}

	t, at := int64(0), 1
	if b[0]&tailStep != 0 {
		t, at = varintAt(b, at)
	}
	distance, _ := varintAt(b, at)
	return t - distance + startOffset(b[0]&tailStart)
}

// Prefetch loads the samples into the CPU cache.
func (a *Tail) Prefetch() { prefetch.Head(a.bytes(), int(a.len)) }

// Read appends all samples to c.
func (a *Tail) Read(c *model.Columns) { a.ReadOmitting(c, 0) }

// ReadOmitting is Read for a caller that does not need one start timestamp. The samples with it are read as if they had none.
func (a *Tail) ReadOmitting(c *model.Columns, omitStart int64) {
	had, n := len(c.T), int(a.n)
	c.T, c.V = slices.Grow(c.T, n)[:had+n], slices.Grow(c.V, n)[:had+n]
	b := unsafe.Slice(a.at, a.len)
	ts, vs := c.T[had:], c.V[had:]
	var t, step, d, number int64 // number is v as an integer of the kind numberKind
	var v float64
	var numberKind byte
	var firstStart int64
	for i, at := 0, 0; i < len(ts); i++ {
		head := b[at]
		at++
		t += step
		if head&tailStep != 0 {
			d, at = varintAt(b, at)
			t += d
			step = int64(stepAfter(uint8(i), step+d))
		}
		if encoding := head & tailStart; encoding != 0 {
			start := firstStart
			if encoding != tailFirstStart {
				d, at = varintAt(b, at)
				start = t - d + startOffset(encoding)
			}
			if i == 0 {
				firstStart = start
			}
			if start != omitStart {
				c.ST = append(padded(c.ST, had+i), start)
			}
		}
		switch kind := head & tailValue; kind {
		case 0:
		case tailInteger:
			d, at = varintAt(b, at)
			if numberKind != kind {
				number, numberKind = int64(v), kind
			}
			number += d
			v = float64(number)
		case tailThousandths:
			d, at = varintAt(b, at)
			if numberKind != kind {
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

// padded extends a column of start timestamps with zeros to length n.
func padded(st []int64, n int) []int64 {
	for len(st) < n {
		st = append(st, 0)
	}
	return st
}
