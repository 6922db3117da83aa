package chunk

import (
	"encoding/binary"
	"math"

	"github.com/strandline-db/strandline/wal/varint"
)

// StatsOf computes the statistics of the values of one chunk. The sum is compensated (A.
// Neumaier, 1974), as PromQL's sum_over_time is, so that sums of chunks add up to what
// summing the samples gives.
func StatsOf(vs []float64) Stats {
	s := Stats{Count: len(vs)}
	if len(vs) == 0 {
		return s
	}
	s.First, s.Last = vs[0], vs[len(vs)-1]
	at := 0
	for at < len(vs) && vs[at] != vs[at] {
		at++
	}
	s.NaNs = at
	if at == len(vs) {
		return s
	}
	prev := vs[at]
	lo, hi, sum, lost := prev, prev, prev, 0.0
	for _, v := range vs[at+1:] {
		if v != v {
			s.NaNs++
			continue
		}
		if v < prev {
			s.Resets++
		}
		prev = v
		if v < lo {
			lo = v
		}
		if v > hi {
			hi = v
		}
		t := sum + v
		if math.Abs(sum) >= math.Abs(v) {
			lost += (sum - t) + v
		} else {
			lost += (v - t) + sum
		}
		sum = t
	}
	if !math.IsInf(sum, 0) { // what is lost beside an infinity is not a number
		sum += lost
	}
	s.Sum, s.Min, s.Max = sum, lo, hi
	return s
}

// Forms of a number in encoded statistics. The first three serve all, in this order.
const (
	formFloat   = 0 // 8 bytes
	formInteger = 1 // zigzag varint
	formDecimal = 2 // exponent, zigzag varint: as in the encoding of values
	formFirst   = 3 // for Last, Min, Max: the same as First. For Sum: Count times First
	formLast    = 4 // for Min, Max: the same as Last
)

// The layout of the two bytes in front: where the form of each number
// begins, and which counts are there.
const (
	firstForm  = 0  // 2 bits
	lastForm   = 2  // 2 bits
	minForm    = 4  // 3 bits
	maxForm    = 7  // 3 bits
	sumForm    = 10 // 2 bits
	someNaNs   = 1 << 12
	someResets = 1 << 13
	allFlags   = 1<<14 - 1
)

// AppendStats appends the encoded form of s: 4 bytes if little happened, 48 at most.
// s is of one chunk: Count is at most MaxSamples.
func AppendStats(dst []byte, s Stats) []byte {
	at := len(dst)
	dst = append(dst, 0, 0)
	dst = binary.AppendUvarint(dst, uint64(s.Count))
	var flags uint16
	if s.NaNs > 0 {
		flags |= someNaNs
		dst = binary.AppendUvarint(dst, uint64(s.NaNs))
	}
	if s.Resets > 0 {
		flags |= someResets
		dst = binary.AppendUvarint(dst, uint64(s.Resets))
	}
	put := func(v float64, shift int, same ...float64) {
		form := uint16(0)
		for i, w := range same {
			if math.Float64bits(v) == math.Float64bits(w) {
				flags |= uint16(formFirst+i) << shift
				return
			}
		}
		dst, form = appendNumber(dst, v)
		flags |= form << shift
	}
	put(s.First, firstForm)
	put(s.Last, lastForm, s.First)
	put(s.Min, minForm, s.First, s.Last)
	put(s.Max, maxForm, s.First, s.Last)
	put(s.Sum, sumForm, float64(s.Count)*s.First)
	binary.LittleEndian.PutUint16(dst[at:], flags)
	return dst
}

func appendNumber(dst []byte, v float64) ([]byte, uint16) {
	d, exp, ok := decimalOf(v)
	switch n := uvarintLen(zigzag(d)); {
	case ok && exp == 0 && n < 8:
		return appendZigzag(dst, d), formInteger
	case ok && exp > 0 && n < 7:
		return appendZigzag(append(dst, byte(exp)), d), formDecimal
	}
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v)), formFloat
}

// ReadStats splits statistics off b and returns what follows them. It fails with
// ErrCorrupt.
func ReadStats(b []byte) (Stats, []byte, error) {
	if len(b) < 2 {
		return Stats{}, nil, ErrCorrupt
	}
	flags := binary.LittleEndian.Uint16(b)
	if flags > allFlags {
		return Stats{}, nil, ErrCorrupt
	}
	r := statsReader{b: b, at: 2, flags: flags}
	var s Stats
	s.Count = r.count(MaxSamples)
	if flags&someNaNs != 0 {
		s.NaNs = r.count(s.Count)
	}
	if flags&someResets != 0 {
		s.Resets = r.count(s.Count)
	}
	s.First = r.number(firstForm, 3, 0, 0)
	s.Last = r.number(lastForm, 3, s.First, 0)
	s.Min = r.number(minForm, 7, s.First, s.Last)
	s.Max = r.number(maxForm, 7, s.First, s.Last)
	s.Sum = r.number(sumForm, 3, float64(s.Count)*s.First, 0)
	if r.at > len(b) {
		return Stats{}, nil, ErrCorrupt
	}
	return s, b[r.at:], nil
}

// SkipStats splits statistics off b without decoding them. It fails with ErrCorrupt.
func SkipStats(b []byte) ([]byte, error) {
	if len(b) < 2 {
		return nil, ErrCorrupt
	}
	flags, at := binary.LittleEndian.Uint16(b), 2
	if at = skipVarint(b, at); flags&someNaNs != 0 {
		at = skipVarint(b, at)
	}
	if flags&someResets != 0 {
		at = skipVarint(b, at)
	}
	for _, form := range [...]uint16{
		flags >> firstForm & 3, flags >> lastForm & 3, flags >> minForm & 7, flags >> maxForm & 7, flags >> sumForm & 3,
	} {
		switch form {
		case formFloat:
			at += 8
		case formInteger:
			at = skipVarint(b, at)
		case formDecimal:
			at = skipVarint(b, at+1)
		}
	}
	if at > len(b) {
		return nil, ErrCorrupt
	}
	return b[at:], nil
}

// skipVarint returns where the varint at a place ends; beyond b if that is not in it.
func skipVarint(b []byte, at int) int {
	for at < len(b) && b[at] >= 0x80 {
		at++
	}
	return at + 1
}

// statsReader reads numbers. After an error, at is greater than len(b).
type statsReader struct {
	b     []byte
	at    int
	flags uint16
}

func (r *statsReader) count(limit int) int {
	var u uint64
	if u, r.at = varint.UvarintAt(r.b, r.at); u > uint64(limit) {
		r.at = len(r.b) + 1
		return 0
	}
	return int(u)
}

func (r *statsReader) number(shift int, mask uint16, first, last float64) float64 {
	var u uint64
	switch form := r.flags >> shift & mask; {
	case form == formInteger:
		u, r.at = varint.UvarintAt(r.b, r.at)
		return float64(unzigzag(u))
	case form == formFirst && shift != firstForm:
		return first
	case form == formLast:
		return last
	case form == formDecimal && r.at < len(r.b) && int(r.b[r.at]) <= maxExponent:
		p := pow10[r.b[r.at]]
		u, r.at = varint.UvarintAt(r.b, r.at+1)
		return descale(unzigzag(u), p)
	case form == formFloat && r.at+8 <= len(r.b):
		r.at += 8
		return math.Float64frombits(binary.LittleEndian.Uint64(r.b[r.at-8:]))
	}
	r.at = len(r.b) + 1
	return 0
}
