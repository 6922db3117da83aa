package chunk

import (
	"math"

	"github.com/strandline-db/strandline/shard/internal/simd"
)

// Ints appends an integer column, as FORMAT.md describes it, for use in another format. xs must have
// at most MaxSamples elements, and its length is not stored. An empty column takes no space.
func (e *Encoder) Ints(dst []byte, xs []int64) []byte {
	if len(xs) == 0 {
		return dst
	}
	return e.appendInts(dst, e.planInts(xs, otherColumn, 0), 0)
}

// Ints fills dst from the column that Encoder.Ints wrote at the start of b, and returns the rest of b.
// It fails with ErrCorrupt or ErrUnknownEncoding.
func (d *Decoder) Ints(b []byte, dst []int64) ([]byte, error) {
	if len(dst) == 0 {
		return b, nil
	}
	if len(b) == 0 || b[0]&hasStarts != 0 || len(dst) > MaxSamples {
		return nil, ErrCorrupt
	}
	return d.ints(b[0], b[1:], dst, 0)
}

// Scaled represents floats exactly, as integers that are close together if the floats are.
type Scaled struct {
	// Exponent is the power of ten by which Ints are divided, or -1 if they are bit patterns.
	Exponent int
	Ints     []int64
	// Corrections are the distances from the quotients to the floats, in units of the last place.
	Corrections []int64
}

// Scale converts 1 to 65,535 floats, reusing the memory of dst.
func (e *Encoder) Scale(dst *Scaled, vs []float64) {
	dst.Ints, dst.Corrections = resize(dst.Ints, len(vs)), resize(dst.Corrections, len(vs))
	exp, ok := e.scale(vs)
	if !ok {
		exp, ok = blurredExponent(vs)
	}
	if ok {
		dst.Exponent = exp
		correct(dst.Ints, dst.Corrections, vs, pow10[exp])
		return
	}
	dst.Exponent = -1
	clear(dst.Corrections)
	for i, v := range vs {
		dst.Ints[i] = orderedOf(v)
	}
}

// Floats is the inverse of Encoder.Scale. dst must be as long as s.Ints. Corrections that are all 0
// may be omitted. The result is false if the exponent is invalid.
func (s *Scaled) Floats(dst []float64) bool {
	xs := s.Ints[:len(dst)]
	switch {
	case s.Exponent < -1 || s.Exponent > maxExponent:
		return false
	case s.Exponent == -1:
		for i, x := range xs {
			dst[i] = math.Float64frombits(uint64(orderedBits(x)))
		}
	default:
		simd.Scale(dst, xs, pow10[s.Exponent])
	}
	if len(s.Corrections) > 0 {
		applyCorrections(dst, s.Corrections)
	}
	return true
}
