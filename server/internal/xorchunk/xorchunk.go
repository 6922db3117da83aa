package xorchunk

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// MaxSamples is the number of samples after which Prometheus starts a new chunk.
const MaxSamples = 120

// Append appends one chunk to dst. The timestamps are in milliseconds. There must be one for each value, and 1 to
// MaxSamples of them.
func Append(dst []byte, timestamps []int64, values []float64) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(timestamps)))
	dst = binary.AppendVarint(dst, timestamps[0])
	dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(values[0]))
	if len(timestamps) == 1 {
		return dst
	}

	w := writer{buf: binary.AppendUvarint(dst, uint64(timestamps[1]-timestamps[0])), leading: noWindow}
	for i := 1; i < len(timestamps); i++ {
		if i > 1 {
			w.writeTimestamp(timestamps[i] - 2*timestamps[i-1] + timestamps[i-2])
		}
		w.writeValue(math.Float64bits(values[i]) ^ math.Float64bits(values[i-1]))
	}
	return w.finish()
}

// noWindow is the value of writer.leading until a value has changed. No value has that many leading zeros.
const noWindow = 255

// writer appends the bit stream of a chunk.
type writer struct {
	buf     []byte
	word    uint64 // its lowest pending bits follow buf; the others are arbitrary
	pending uint   // less than 64

	// The window of significant bits is between these numbers of zeros.
	leading, trailing uint
}

// write appends the n lowest bits of v, whose other bits must be 0.
func (w *writer) write(v uint64, n uint) {
	w.pending += n
	if w.pending < 64 {
		w.word = w.word<<n | v
		return
	}

	w.pending -= 64
	w.buf = binary.BigEndian.AppendUint64(w.buf, w.word<<(n-w.pending)|v>>w.pending)
	w.word = v
}

// writeTimestamp appends the difference between the last two intervals.
func (w *writer) writeTimestamp(d int64) {
	switch {
	case d == 0:
		w.write(0, 1)
	case fits(d, 14):
		w.write(0b10<<14|uint64(d)&(1<<14-1), 2+14)
	case fits(d, 17):
		w.write(0b110<<17|uint64(d)&(1<<17-1), 3+17)
	case fits(d, 20):
		w.write(0b1110<<20|uint64(d)&(1<<20-1), 4+20)
	default:
		w.write(0b1111, 4)
		w.write(uint64(d), 64)
	}
}

// fits reports whether the format can represent d in n bits. Unlike in two's complement, the range includes its upper end.
func fits(d int64, n uint) bool { return -1<<(n-1) < d && d <= 1<<(n-1) }

// writeValue appends the XOR of a value and the previous one.
func (w *writer) writeValue(xor uint64) {
	if xor == 0 {
		w.write(0, 1)
		return
	}

	leading := uint(min(bits.LeadingZeros64(xor), 1<<5-1))
	trailing := uint(bits.TrailingZeros64(xor))
	if leading >= w.leading && trailing >= w.trailing {
		w.write(0b10, 2)
	} else {
		w.leading = leading
		w.trailing = trailing
		significant := uint64(64-leading-trailing) % 64 // 0 represents 64.
		w.write(0b11<<11|uint64(leading)<<6|significant, 2+5+6)
	}
	w.write(xor>>w.trailing, 64-w.leading-w.trailing)
}

// finish pads the stream to whole bytes, and returns the buffer.
func (w *writer) finish() []byte {
	size := len(w.buf) + int(w.pending+7)/8
	return binary.BigEndian.AppendUint64(w.buf, w.word<<(64-w.pending))[:size]
}
