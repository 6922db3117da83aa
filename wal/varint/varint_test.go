package varint

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"
)

// FuzzReader: what is written comes back, and of arbitrary bytes a reader takes no more than there
// are and gives zeros after a fault.
func FuzzReader(f *testing.F) {
	f.Add([]byte{}, uint64(0), int64(0), 0.0)
	f.Add([]byte("some bytes"), uint64(1<<63), int64(math.MinInt64), math.Inf(-1))
	f.Add(bytes.Repeat([]byte{0xff}, 11), uint64(127), int64(-64), math.Copysign(0, -1))
	f.Fuzz(func(t *testing.T, b []byte, u uint64, i int64, v float64) {
		w := binary.AppendVarint(binary.AppendUvarint(nil, u), i)
		w = binary.LittleEndian.AppendUint64(w, math.Float64bits(v))
		w = append(binary.AppendUvarint(w, uint64(len(b))), b...)
		r := Reader{B: w}
		if gu, gi, gv, gb := r.Uvarint(), r.Varint(), r.Float(), r.Bytes(); r.Bad || len(r.B) > 0 || gu != u || gi != i ||
			math.Float64bits(gv) != math.Float64bits(v) || !bytes.Equal(gb, b) {
			t.Errorf("%d %d %v %x came back as %d %d %v %x (bad: %v)", u, i, v, b, gu, gi, gv, gb, r.Bad)
		}

		r = Reader{B: b}
		for left := len(b) + 1; len(r.B) < left; {
			left = len(r.B)
			r.Bytes()
		}
		if r.Fail(); r.Byte() != 0 || r.Uvarint() != 0 || r.Varint() != 0 || r.Float() != 0 || r.Count() != 0 || r.Take(0) != nil || !r.Bad {
			t.Error("something is read after a fault")
		}
	})
}

func TestUvarintAt(t *testing.T) {
	for shift := range 64 {
		for _, want := range []uint64{1 << shift, 1<<shift - 1, 0xa5c3f00f1e2d3c4b >> shift} {
			b := binary.AppendUvarint([]byte{0xff}, want)
			for _, rest := range []string{"", "\xff\xff\xff\xff\xff\xff\xff\xff\xff"} {
				if got, next := UvarintAt(append(b, rest...), 1); got != want || next != len(b) {
					t.Fatalf("%x followed by %x: got %d and offset %d, want %d", b, rest, got, next, want)
				}
			}
			if _, next := UvarintAt(b[:len(b)-1], 1); next < len(b) {
				t.Fatalf("%x: accepted a truncated number", b)
			}
		}
	}
}
