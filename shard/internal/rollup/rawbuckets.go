package rollup

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
)

// RawBucket is a bucket of a Table that is stored with all of its samples, because a row cannot represent it. That is the
// case for counter resets, stale markers, changes to or from NaN or -0, and very frequent samples.
type RawBucket struct {
	Row    int
	Resets int // as in chunk.Stats, including a decrease from the previous bucket of the chunk

	encoded []byte // a float chunk
}

// Omitted reports whether the samples are not stored. The whole chunk of the bucket then has no rollup.
func (b *RawBucket) Omitted() bool { return len(b.encoded) == 0 }

// rawSamples are the buffers for decoding a RawBucket.
type rawSamples struct {
	t, starts []int64
	v         []float64
}

// openRawBuckets reads the raw buckets at the end of a table.
func (t *Table) openRawBuckets(r *columns) {
	for row := -1; len(r.B) > 0 && !r.Bad; {
		row += 1 + int(r.upTo(maxRows))
		resets := int(r.upTo(chunk.MaxSamples))
		t.raw = append(t.raw, RawBucket{Row: row, Resets: resets, encoded: r.Bytes()})
		if row >= t.Rows {
			r.Fail()
		}
	}
}

// RawBuckets returns the raw buckets among the rows [from, to), in order.
func (t *Table) RawBuckets(from, to int) []RawBucket {
	raw := t.raw
	for len(raw) > 0 && raw[0].Row < from {
		raw = raw[1:]
	}
	n := 0
	for n < len(raw) && raw[n].Row < to {
		n++
	}
	return raw[:n]
}

// Samples decodes a raw bucket. The results may be modified, and are valid until the next call. If the bucket is malformed,
// they are empty and Err returns an error.
func (t *Table) Samples(b *RawBucket) ([]int64, []float64) {
	s := &t.samples
	t.Decoded += int64(len(b.encoded))

	var err error
	s.t, s.v, s.starts, err = t.dec.Floats(b.encoded, s.t[:0], s.v[:0], s.starts[:0])
	if err != nil || int64(len(s.t)) != t.Ints(Count)[b.Row] || s.t[len(s.t)-1] != t.Times()[b.Row] {
		t.err = chunk.ErrCorrupt
		return nil, nil
	}
	return s.t, s.v
}

// chunkBucket is the part of a chunk that becomes one row.
type chunkBucket struct {
	t      []int64
	v      []float64
	line   int64
	resets int
	raw    bool
}

// splitBuckets appends the buckets of samples in time order.
func splitBuckets(dst []chunkBucket, t []int64, v []float64, grid int64) []chunkBucket {
	for len(t) > 0 {
		line := Line(t[0], grid)
		n := upTo(t, line)
		dst = append(dst, chunkBucket{t: t[:n], v: v[:n], line: line})
		t = t[n:]
		v = v[n:]
	}
	return dst
}

// isSpecial reports whether v is NaN or -0, for which the order of the samples affects the minimum and the maximum.
func isSpecial(v float64) bool { return math.IsNaN(v) || math.Float64bits(v) == 1<<63 }

// isConstant reports whether all values have the same bits.
func isConstant(v []float64) bool {
	first := math.Float64bits(v[0])
	return !slices.ContainsFunc(v, func(x float64) bool { return math.Float64bits(x) != first })
}

// needsRaw reports whether a row cannot represent the bucket, regardless of counter resets.
func (b *chunkBucket) needsRaw(depth int) bool {
	if len(b.t) > depth && b.t[len(b.t)-1-depth] > b.line-Tail {
		return true
	}
	return slices.ContainsFunc(b.v, isSpecial) && (value.IsStaleNaN(b.v[0]) || !isConstant(b.v))
}

// markResets makes the buckets with decreases raw, if the chunk looks like a counter: few buckets have a decrease, and each
// is to at most half of the previous value. Otherwise, only rates need the samples, and gauges rarely have rates.
func markResets(buckets []chunkBucket) {
	withResets := 0
	previous := math.NaN()
	for i := range buckets {
		b := &buckets[i]
		for _, v := range b.v {
			if v < previous {
				if v > previous/2 || v < 0 {
					return
				}
				b.resets++
			}
			if !math.IsNaN(v) {
				previous = v
			}
		}
		withResets += min(b.resets, 1)
	}

	if withResets > max(2, len(buckets)/4) {
		return
	}
	for i := range buckets {
		buckets[i].raw = buckets[i].raw || buckets[i].resets > 0
	}
}

// encodeRawBuckets encodes the raw ones of w.buckets, which are the next rows. If they exceed maxBytes, it only records
// that the chunk has no rollup, and makes all of its buckets raw.
func (w *TableWriter) encodeRawBuckets(maxBytes int) {
	start := len(w.raw)
	nextRow := w.nextRawRow
	for i, b := range w.buckets {
		if b.raw {
			w.body = w.enc.Floats(w.body[:0], b.t, b.v, nil)
			w.appendRawBucket(w.Rows()+i, b.resets, w.body)
		}
	}
	if len(w.raw)-start <= maxBytes {
		return
	}

	w.raw = w.raw[:start]
	w.nextRawRow = nextRow
	w.appendRawBucket(w.Rows(), 0, nil)
	for i := range w.buckets {
		w.buckets[i].raw = true
	}
}

func (w *TableWriter) appendRawBucket(row, resets int, encoded []byte) {
	w.raw = binary.AppendUvarint(w.raw, uint64(row-w.nextRawRow))
	w.raw = binary.AppendUvarint(w.raw, uint64(resets))
	w.raw = binary.AppendUvarint(w.raw, uint64(len(encoded)))
	w.raw = append(w.raw, encoded...)
	w.nextRawRow = row + 1
}
