package model

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"

	"github.com/strandline-db/strandline/wal/varint"
)

// Summary is one downsampled half hour of a series, in the form in which it is copied to another
// database. A Batch carries it as an exemplar, so that it passes through every write path.
type Summary struct {
	T []int64 // the samples that were kept
	V []float64
	// Dropped is the number of samples that were dropped after each kept one, and Excess is the sum of
	// their differences from it.
	Dropped []int32
	Excess  []float64
	Gauge   bool  // as in Estimate
	Before  int64 // likewise
	ST      int64 // the start timestamp of all samples, or 0
}

// summaryLabel is the only label of an exemplar that is a Summary. Its value is the base64 of: flag
// Gauge, varint Before, varint ST, and for each kept sample: varint T minus the previous T, V as 8
// bytes, uvarint Dropped, Excess as 8 bytes.
const summaryLabel = "__downsampled_v1__"

// usualSummaryBytes is the size of the stack buffers for a summary. Larger summaries use the heap.
const usualSummaryBytes = 768

// Exemplar encodes a summary that has at least one sample, and slices of equal length.
func (s Summary) Exemplar() Exemplar {
	b := make([]byte, 1, usualSummaryBytes)
	if s.Gauge {
		b[0] = 1
	}
	b = binary.AppendVarint(b, s.Before)
	b = binary.AppendVarint(b, s.ST)
	var previous int64
	for i, t := range s.T {
		b = binary.AppendVarint(b, t-previous)
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(s.V[i]))
		b = binary.AppendUvarint(b, uint64(s.Dropped[i]))
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(s.Excess[i]))
		previous = t
	}
	const framingBytes = 12
	text := base64.StdEncoding.AppendEncode(make([]byte, 0, usualSummaryBytes*4/3), b)
	key := make([]byte, 0, framingBytes+len(summaryLabel)+len(text))
	return Exemplar{T: s.T[0], Labels: AppendKeyLabel(key, summaryLabel, string(text))}
}

// IsSummary reports whether the exemplar is an encoded Summary.
func (e Exemplar) IsSummary() bool {
	name, _, _, _ := NextKeyLabel(e.Labels)
	return bytes.Equal(name, []byte(summaryLabel))
}

// Summary decodes an exemplar. The result has no samples if the exemplar is not a well-formed summary.
func (e Exemplar) Summary() Summary {
	b, err := base64.StdEncoding.AppendDecode(make([]byte, 0, usualSummaryBytes), KeyValue(e.Labels, summaryLabel))
	r := varint.Reader{B: b}
	s := Summary{Gauge: r.Byte() != 0, Before: r.Varint(), ST: r.Varint()}
	const minSampleBytes = 18
	n := len(r.B) / minSampleBytes
	floats := make([]float64, 2*n)
	s.T = make([]int64, 0, n)
	s.V = floats[:0:n]
	s.Dropped = make([]int32, 0, n)
	s.Excess = floats[n:n]
	for t := int64(0); len(r.B) > 0 && !r.Bad; {
		t += r.Varint()
		s.T, s.V = append(s.T, t), append(s.V, r.Float())
		s.Dropped, s.Excess = append(s.Dropped, int32(min(r.Uvarint(), math.MaxInt32))), append(s.Excess, r.Float())
	}
	if err != nil || r.Bad || len(s.T) == 0 || s.T[0] != e.T {
		return Summary{}
	}
	return s
}

// Summarize removes the downsampled data from columns that were read for whole intervals with
// FillSpread, and returns it. Samples that replaced estimates stay, and also count as dropped, so that
// they replace them again in the copy.
func (c *Columns) Summarize() (all []Summary) {
	var moved []Estimate
	for ranges := c.Estimates; len(ranges) > 0; {
		start := DownsampleStart(ranges[0].MinT)
		s := Summary{Gauge: ranges[0].Gauge, Before: ranges[0].Before}
		for i, _ := slices.BinarySearch(c.T, start); i < len(c.T) && c.T[i] < start+DownsampleInterval; i++ {
			t, v, last := c.T[i], c.V[i], len(s.T)-1
			for len(ranges) > 0 && max(ranges[0].MinT, ranges[0].MaxT) < t {
				ranges = ranges[1:]
			}
			dropped := len(ranges) > 0 && ranges[0].MinT <= t
			if move, n := !dropped && !Unusual(v) || dropped && !ranges[0].Replaced(), len(moved); move && n > 0 && moved[n-1].MaxT == c.T[i-1] {
				moved[n-1].MaxT = t // a range per sample would need more memory than the samples
			} else if move {
				moved = append(moved, Estimate{MinT: t, MaxT: t})
			}
			if !dropped && !Unusual(v) {
				s.T, s.V, s.Dropped, s.Excess = append(s.T, t), append(s.V, v), append(s.Dropped, 0), append(s.Excess, 0)
			} else if dropped && last >= 0 {
				if s.Dropped[last]++; !math.IsNaN(v-s.V[last]) && !Unusual(v) {
					s.Excess[last] += v - s.V[last]
				}
			}
			if i < len(c.ST) && last < 0 {
				s.ST = c.ST[i]
			}
		}
		for len(ranges) > 0 && ranges[0].MinT < start+DownsampleInterval {
			ranges = ranges[1:]
		}
		if last := len(s.T) - 1; last >= 0 { // estimates after the last kept sample have lost their other neighbor
			s.Dropped[last], s.Excess[last] = 0, 0
			all = append(all, s)
		}
	}
	c.DropRanges(0, moved)
	return all
}

// Unusual reports whether downsampling keeps a value raw: it is -0, infinite, or so large that sums
// might overflow.
func Unusual(v float64) bool { return math.Abs(v) > 1e290 || v == 0 && math.Signbit(v) }
