package wire

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/strandline-db/strandline/wal/varint"
)

// Most values of metrics are integers or short decimals. Each is sent as one uvarint: a signed integer, and a class that
// specifies how to turn it into the float. See FORMAT.md.

const (
	classBits = 3

	classPages   = 0 // a size in whole memory pages
	classInteger = 1 // the classes up to classDelta are decimals
	classDelta   = 6 // the integer is relative to the previous one, and has its scale
	classRaw     = 7 // the 8 bytes of the float follow

	pageBits = 12

	// maxScaled limits the integers, so that they convert to floats exactly and leave space for the class.
	maxScaled = 1 << 53
)

// scales has the divisor of each class below classDelta. Read only.
var scales = [classDelta]float64{1.0 / (1 << pageBits), 1, 1e2, 1e3, 1e6, 1e9}

// floatCoder encodes or decodes a sequence of floats, which it represents by their bits. The zero value is ready for use.
type floatCoder struct {
	previous uint64
	// The class and the integer of the last float that was not raw.
	class  uint64
	scaled int64
}

// descale returns the bits of the float for an integer of a class. A division has the same result on all platforms.
func descale(scaled int64, class uint64) uint64 {
	return math.Float64bits(float64(scaled) / scales[class])
}

// scale returns the first class in which an integer yields exactly the given float, or classRaw.
func scale(floatBits uint64) (scaled int64, class uint64) {
	v := math.Float64frombits(floatBits)
	if !(math.Abs(v) < maxScaled) { // also NaN
		return 0, classRaw
	}

	if integer := int64(v); math.Float64bits(float64(integer)) == floatBits {
		if integer&(1<<pageBits-1) == 0 {
			return integer >> pageBits, classPages
		}
		return integer, classInteger
	}

	half := math.Copysign(0.5, v)
	for class := uint64(classInteger + 1); class < classDelta; class++ {
		product := float64(v*scales[class]) + half // The conversion prevents a fused operation, which rounds differently.
		if math.Abs(product) < maxScaled && descale(int64(product), class) == floatBits {
			return int64(product), class
		}
	}
	return 0, classRaw
}

func (c *floatCoder) append(dst []byte, floatBits uint64) []byte {
	if floatBits == c.previous {
		return append(dst, classDelta)
	}
	c.previous = floatBits

	scaled, class := scale(floatBits)
	if class == classRaw {
		return binary.LittleEndian.AppendUint64(append(dst, classRaw), floatBits)
	}

	// A delta of 0 would repeat the previous float, which can be a raw one.
	code := zigzag(scaled)<<classBits | class
	delta := zigzag(scaled-c.scaled)<<classBits | classDelta
	if class != c.class || delta == classDelta {
		delta = code
	}

	c.class = class
	c.scaled = scaled
	return appendUvarint(dst, min(code, delta))
}

// read decodes the float at src[at:], and returns the offset after it. That is beyond src if the float is malformed.
func (c *floatCoder) read(src []byte, at int) (floatBits uint64, next int) {
	code, next := varint.UvarintAt(src, at)
	class := code & (1<<classBits - 1)
	scaled := unzigzag(code >> classBits)

	switch {
	case code == classDelta:
		return c.previous, next
	case class == classRaw:
		if next+8 <= len(src) {
			c.previous = binary.LittleEndian.Uint64(src[next:])
		}
		return c.previous, next + 8
	case class == classDelta:
		class = c.class
		scaled += c.scaled
	}

	c.class = class
	c.scaled = scaled
	c.previous = descale(scaled, class)
	return c.previous, next
}

// appendUvarint is binary.AppendUvarint without a branch that depends on the length, which varies unpredictably.
func appendUvarint(dst []byte, x uint64) []byte {
	size := (bits.Len64(x|1) + 6) / 7
	if size > 8 {
		return binary.AppendUvarint(dst, x)
	}

	// Each step halves the groups of bits, and moves them apart.
	x = x&0x000000000fffffff | x<<4&0x0fffffff00000000
	x = x&0x00003fff00003fff | x<<2&0x3fff00003fff0000
	x = x&0x007f007f007f007f | x<<1&0x7f007f007f007f00
	x |= uint64(0x8080808080808080) >> uint(72-8*size)
	return binary.LittleEndian.AppendUint64(dst, x)[:len(dst)+size]
}

func zigzag(x int64) uint64 { return uint64(x<<1 ^ x>>63) }

func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }
