package chunk

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/simd"
	"github.com/strandline-db/strandline/wal/varint"
)

// Decoder expands chunks into columns. It is reusable scratch memory for one
// goroutine at a time; the zero value is ready for use.
type Decoder struct {
	// Base is what Encoder.Base was when the chunks were written.
	Base int64
	// Decoded adds up the length of all chunks that were decoded.
	Decoded int64
	// Shared, if set, avoids decoding the same timestamps again. Base must then not change.
	Shared *SharedTimes
	// OmitStart, unless it is 0, is a start timestamp that the caller does not need. A chunk in which all samples have it
	// is decoded as if it had no start timestamps.
	OmitStart int64

	head    intHead
	u, tmp  []uint64
	x       []int64
	pos     []uint16
	sel     []uint16
	misfits []uint16
	floats  []float64
	hist    *histDecoder
}

// Floats appends the samples of chunk b to ts, vs and st. If neither this chunk nor
// one before it (as st tells) has start timestamps, st stays empty; else st ends as
// long as ts, with 0 for samples that have none. It fails with ErrCorrupt or
// ErrUnknownEncoding, and then returns the slices with what they held.
func (d *Decoder) Floats(b []byte, ts []int64, vs []float64, st []int64) ([]int64, []float64, []int64, error) {
	return d.FloatsWithin(b, math.MinInt64, math.MaxInt64, ts, vs, st)
}

// FloatsWithin is Floats for a chunk in order of time of which only samples from minT to maxT are
// wanted: it appends nothing if there are none.
func (d *Decoder) FloatsWithin(b []byte, minT, maxT int64, ts []int64, vs []float64, st []int64) ([]int64, []float64, []int64, error) {
	size := len(b)
	ts2, st2, b, err := d.times(b, ts, st)
	if err != nil || ts2[len(ts)] > maxT || ts2[len(ts2)-1] < minT {
		return ts, vs, st, err
	}
	d.Decoded += int64(size)
	had, n := len(vs), len(ts2)-len(ts)
	vs2 := slices.Grow(vs, n)[:had+n]
	if err := d.decodeValues(b, vs2[had:]); err != nil {
		return ts, vs, st, err
	}
	return ts2, vs2, st2, nil
}

// Blobs appends the samples of chunk b to ts, st and blobs, as Floats does. The
// blobs alias b, unless the chunk is columnar.
func (d *Decoder) Blobs(b []byte, ts, st []int64, blobs [][]byte) ([]int64, []int64, [][]byte, error) {
	d.Decoded += int64(len(b))
	ts2, st2, b, err := d.times(b, ts, st)
	if err != nil {
		return ts, st, blobs, err
	}
	var out [][]byte
	if len(b) > 0 && b[0] == idHistograms {
		out, err = d.histogramBlobs(b[1:], ts2[len(ts):], blobs)
	} else {
		out, err = d.plainBlobs(b, len(ts2)-len(ts), blobs)
	}
	if err != nil {
		return ts, st, blobs, err
	}
	return ts2, st2, out, nil
}

// plainBlobs appends n blobs, which fill b.
func (d *Decoder) plainBlobs(b []byte, n int, out [][]byte) ([][]byte, error) {
	if len(b) < 2 {
		return nil, ErrCorrupt
	}
	if b[0] != idBlobsPlain {
		return nil, ErrUnknownEncoding
	}
	if b[1]&hasStarts != 0 {
		return nil, ErrCorrupt
	}
	d.x = resize(d.x, n)
	b, err := d.ints(b[1], b[2:], d.x, 0)
	if err != nil {
		return nil, err
	}
	for _, l := range d.x {
		if l < 0 || l > int64(len(b)) {
			return nil, ErrCorrupt
		}
		out = append(out, b[:l:l])
		b = b[l:]
	}
	if len(b) != 0 {
		return nil, ErrCorrupt
	}
	return out, nil
}

// Timestamps appends the timestamps of chunk b, of any kind, to ts. It does not look at
// what follows them. It fails with ErrCorrupt or ErrUnknownEncoding.
func (d *Decoder) Timestamps(b []byte, ts []int64) ([]int64, error) {
	out, _, _, err := d.timestamps(b, ts)
	if err != nil {
		return ts, err
	}
	return out, nil
}

// Starts appends the timestamps and the start timestamps of chunk b, of any kind, as Floats does.
func (d *Decoder) Starts(b []byte, ts, st []int64) ([]int64, []int64, error) {
	ts2, st2, _, err := d.times(b, ts, st)
	if err != nil {
		return ts, st, err
	}
	return ts2, st2, nil
}

// Count returns the number of samples in chunk b, of any kind, or 0 if its header is corrupt.
func Count(b []byte) int {
	n, _, _ := readUvarint(b)
	if n > MaxSamples {
		return 0
	}
	return int(n)
}

// HasStarts reports whether chunk b, of any kind, has a column of start timestamps.
func HasStarts(b []byte) bool {
	_, column, ok := readUvarint(b)
	return ok && len(column) > 0 && column[0]&hasStarts != 0
}

// timestamps decodes the head of a chunk up to the timestamps, and returns what follows
// and whether that begins with start timestamps.
func (d *Decoder) timestamps(b []byte, ts []int64) (out []int64, rest []byte, starts bool, err error) {
	n, column, ok := readUvarint(b)
	if !ok || n == 0 || n > MaxSamples || len(column) == 0 {
		return nil, nil, false, ErrCorrupt
	}

	had, mode := len(ts), column[0]
	if mode&^hasStarts == idSchedule {
		out = slices.Grow(ts, int(n))[:had+int(n)]
		rest, err = d.scheduledTimes(column[1:], out[had:])
		return out, rest, mode&hasStarts != 0, err
	}

	if shared, size := d.Shared.find(b); shared != nil {
		return append(ts, shared...), b[size:], mode&hasStarts != 0, nil
	}
	out = slices.Grow(ts, int(n))[:had+int(n)]
	if rest, err = d.ints(mode, column[1:], out[had:], d.Base); err == nil {
		d.Shared.add(b[:len(b)-len(rest)], out[had:])
	}
	return out, rest, mode&hasStarts != 0, err
}

// scheduledTimes is ints for timestamps without jitter. They are so common and so cheap to decode that the general
// path, and a lookup in d.Shared, would take most of the time.
func (d *Decoder) scheduledTimes(b []byte, dst []int64) (rest []byte, err error) {
	first, at := varint.UvarintAt(b, 0)
	interval, at := varint.UvarintAt(b, at)
	if at > len(b) {
		return nil, ErrCorrupt
	}

	simd.Ramp(dst, d.Base+unzigzag(first), unzigzag(interval)*scheduleUnit)
	return b[at:], nil
}

// times decodes timestamps and start timestamps and returns what follows them.
func (d *Decoder) times(b []byte, ts, st []int64) (ts2, st2 []int64, rest []byte, err error) {
	ts2, b, starts, err := d.timestamps(b, ts)
	if err != nil {
		return nil, nil, nil, err
	}

	if starts && d.OmitStart != 0 {
		var omitted bool
		b, omitted = cutConstant(b, d.OmitStart)
		starts = !omitted
	}
	if !starts {
		if len(st) > 0 {
			st = padStarts(st, len(ts2))
		}
		return ts2, st, b, nil
	}
	if len(b) == 0 || b[0]&hasStarts != 0 {
		return nil, nil, nil, ErrCorrupt
	}
	// Chunks before this one may have had none.
	st = padStarts(st, len(ts2))
	rest, err = d.ints(b[0], b[1:], st[len(ts):], 0)
	return ts2, st, rest, err
}

// cutConstant removes the column at the start of b if all of its values are x.
func cutConstant(b []byte, x int64) (rest []byte, found bool) {
	if len(b) == 0 || b[0] != idLinear {
		return b, false
	}

	first, at := varint.UvarintAt(b, 1)
	isConstant := at < len(b) && b[at] == 0
	if !isConstant || unzigzag(first) != x {
		return b, false
	}
	return b[at+1:], true
}

// padStarts lengthens st to n with zeros.
func padStarts(st []int64, n int) []int64 {
	had := len(st)
	if had >= n {
		return st[:n]
	}
	st = slices.Grow(st, n-had)[:n]
	clear(st[had:])
	return st
}
