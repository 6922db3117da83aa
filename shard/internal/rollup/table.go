package rollup

import (
	"math"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/wal/varint"
)

// Limits of a Table. They are part of the format.
const (
	maxRows  = 720
	maxDepth = 64
)

// The versions of a Table.
const (
	standaloneTable = 1 // includes its times
	sharingTable    = 2 // refers to a time table, and can have raw buckets
)

// The forms of a column. They are part of the format.
const (
	plain    = iota
	centered // distances from a typical value
)

// Role identifies a value that a Table stores for every bucket. Roles are part of the format.
type Role uint8

// Roles from First on are samples, and also have a timestamp. "Recent" refers to the samples after
// L-Recent. A bucket that has no sample for a role repeats the nearest one.
const (
	Min Role = iota
	Max
	RecentMin
	RecentMax
	First
	RecentFirst
	Last // Last+k is the k-th sample before the last, for k below the table's Depth

	numRoles = Last + maxDepth
)

// base returns the role to which the values of a role other than Last are relative.
func (r Role) base() Role {
	switch {
	case r == Min:
		return First
	case r == RecentMin:
		return RecentFirst
	case r > Last:
		return r - 1
	}
	return Last
}

// addBase adds sign times the values of the base role to xs. First is relative to the previous row.
func (r Role) addBase(xs, base []int64, sign int64) {
	if r == First {
		xs[0] += sign * base[0]
		xs = xs[1:]
	}
	for i, x := range base[:len(xs)] {
		xs[i] += sign * x
	}
}

// IntColumn identifies an integer that a Table stores for every bucket. They are part of the format.
type IntColumn uint8

// The integer columns. Those before HasSum depend only on the timestamps.
const (
	Count        IntColumn = iota // number of samples
	RecentCount                   // number of samples after L-Recent
	HasSum                        // 1 if all values are integers and the next two columns are valid
	Excess                        // sum of the values, minus Count times the last value
	RecentExcess                  // the same for the samples after L-Recent

	numInts
)

// TimesRef locates the rows of a Table in a time table, which has the columns that depend only on timestamps.
type TimesRef struct {
	Group, Offset uint32 // of the time table in its container
	FirstRow      int
}

// TimeSource provides the time tables of a container.
type TimeSource interface {
	// TimeTable returns an encoded time table, which must not change afterwards.
	TimeTable(group, offset uint32) ([]byte, error)
}

// Table is a rollup with one row per bucket. Each of its columns is decoded only when it is first used. A typical query
// needs four of them. A bucket that a row cannot represent is a RawBucket.
//
// The methods return slices of Rows elements, which are valid until the next Open. If a column is
// malformed, its contents are undefined and Err returns an error.
type Table struct {
	Grid        int64 // milliseconds
	Rows, Depth int   // every sample of a bucket's last minute is among its last Depth samples
	Decoded     int64 // bytes; never reset

	// The columns that depend only on timestamps have timeRows elements, and this table starts at firstRow of them.
	timeRows, firstRow int
	counts             [HasSum]timeColumn
	times              []timeColumn // by role

	exponent int
	sums     [numInts - HasSum]column[int64]
	roles    []role
	raw      []RawBucket

	// constant means that no values are stored. SetChunk then writes them to constants, which all roles have, and to sums.
	constant  bool
	constants []float64

	corrections []int64
	samples     rawSamples
	dec         chunk.Decoder
	err         error
}

// role holds the value columns of a Role.
type role struct {
	scaled column[int64]
	values column[float64] // encoded holds the corrections
	buf    []float64       // for values.decoded, unless the table is constant
}

type column[T any] struct {
	encoded []byte
	decoded []T // empty until it is first used
}

func (c *column[T]) open(r *varint.Reader) { c.encoded, c.decoded = r.Bytes(), c.decoded[:0] }

// timeColumn is a column of a time table. Its decoded values are the part of all that belongs to the Table.
type timeColumn struct {
	column[int64]
	all []int64
}

// Open starts to read an encoded table, which must remain unchanged. The error is chunk.ErrCorrupt,
// chunk.ErrUnknownEncoding or one from times.
func (t *Table) Open(b []byte, times TimeSource) error {
	t.err = nil
	t.raw = t.raw[:0]
	t.constant = false

	r := columns{Reader: varint.Reader{B: b}}
	switch version := r.Byte(); {
	case version == standaloneTable:
		t.openStandalone(&r)
	case version == sharingTable:
		if err := t.openSharing(&r, times); err != nil {
			return err
		}
	case !r.Bad:
		return chunk.ErrUnknownEncoding
	}
	if r.Bad || len(r.B) > 0 {
		return chunk.ErrCorrupt
	}
	return nil
}

// openSharing reads the rest of a table of version 2.
func (t *Table) openSharing(r *columns, times TimeSource) error {
	group := r.upTo(math.MaxUint32)
	offset := r.upTo(math.MaxUint32)
	t.firstRow = int(r.upTo(maxRows))
	t.Rows = int(r.upTo(maxRows))
	if r.Bad {
		return chunk.ErrCorrupt
	}

	encoded, err := times.TimeTable(uint32(group), uint32(offset))
	if err != nil {
		return err
	}
	if !t.openTimes(encoded) || t.Rows == 0 || t.firstRow+t.Rows > t.timeRows {
		return chunk.ErrCorrupt
	}

	if len(r.B) == 0 {
		t.openConstant()
		return nil
	}
	t.exponent = int(int8(r.Byte()))
	for i := range t.sums {
		t.sums[i].open(&r.Reader)
	}
	for i := range t.roles {
		t.roles[i].scaled.open(&r.Reader)
		t.roles[i].values.open(&r.Reader)
	}
	t.openRawBuckets(r)
	return nil
}

// openTimes reads a time table, and reports whether it is well-formed.
func (t *Table) openTimes(b []byte) bool {
	r := columns{Reader: varint.Reader{B: b}}
	t.openShape(&r)
	if r.Bad {
		return false
	}

	for i := range t.counts {
		t.counts[i].open(&r.Reader)
	}
	for i := int(First); i < len(t.times); i++ {
		t.times[i].open(&r.Reader)
	}
	return !r.Bad && len(r.B) == 0
}

// openShape reads the depth, the grid and the number of rows of the times.
func (t *Table) openShape(r *columns) {
	t.Depth = int(r.Byte())
	t.Grid = r.upTo(maxGrid)
	t.timeRows = int(r.upTo(maxRows))
	if t.Depth < 2 || t.Depth > maxDepth || t.Grid <= Recent || t.timeRows == 0 {
		r.Fail()
		return
	}
	t.times = resize(t.times, int(Last)+t.Depth)
	t.roles = resize(t.roles, int(Last)+t.Depth)
}

func (t *Table) openConstant() {
	t.constant = true
	for i := range t.sums {
		t.sums[i].encoded = nil
		t.sums[i].decoded = t.sums[i].decoded[:0]
	}
	t.constants = resize(t.constants, t.Rows)
	for i := range t.roles {
		t.roles[i].values.decoded = t.constants
	}
}

// SetChunk provides the statistics of the chunk that has the rows [from, to). It must be called before the values or sums
// of these rows are used, because a table omits those of constant chunks.
func (t *Table) SetChunk(from, to int, stats *chunk.Stats) {
	if !t.constant {
		return
	}

	hasSum := int64(0)
	if isSummable(stats.First, stats.Count) {
		hasSum = 1
	}
	values := t.constants[from:to]
	flags := t.Ints(HasSum)[from:to]
	for i := range values {
		values[i] = stats.First
		flags[i] = hasSum
	}
}

// Err returns the error from decoding a column since Open.
func (t *Table) Err() error { return t.err }

// decode returns the n values of a column.
func (t *Table) decode(buf []int64, b []byte, n int) []int64 {
	buf = resize(buf, n)
	t.Decoded += int64(len(b))
	if len(b) == 0 {
		clear(buf)
		return buf
	}

	r := columns{Reader: varint.Reader{B: b[1:]}, dec: &t.dec}
	typical := int64(0)
	if b[0] == centered {
		typical = r.Varint()
	}
	buf = r.ints(buf, int64(n))
	if r.Bad || len(r.B) > 0 || b[0] > centered {
		t.err = chunk.ErrCorrupt
	}

	if b[0] == centered {
		for i, x := range buf {
			buf[i] = typical + (int64(uint64(x)>>1) ^ -(x & 1))
		}
	}
	return buf
}

func (t *Table) decodeTimes(c *timeColumn) {
	c.all = t.decode(c.all, c.encoded, t.timeRows)
	c.decoded = c.all[t.firstRow : t.firstRow+t.Rows]
}

// Ints returns an integer column.
func (t *Table) Ints(i IntColumn) []int64 {
	if i < HasSum {
		c := &t.counts[i]
		if len(c.decoded) == 0 {
			t.decodeTimes(c)
		}
		return c.decoded
	}

	c := &t.sums[i-HasSum]
	if len(c.decoded) == 0 {
		c.decoded = t.decode(c.decoded, c.encoded, t.Rows)
	}
	return c.decoded
}

// Times returns the timestamps of Last.
func (t *Table) Times() []int64 {
	c := &t.times[Last]
	if len(c.decoded) == 0 {
		t.decodeTimes(c)
		for i := range c.decoded {
			c.decoded[i] += int64(t.firstRow+i) * t.Grid
		}
	}
	return c.decoded
}

// Offsets returns the timestamps of a sample's role other than Last, minus the end of their bucket.
func (t *Table) Offsets(r Role) []int64 {
	c := &t.times[r]
	if len(c.decoded) == 0 {
		t.decodeTimes(c)
	}
	return c.decoded
}

func (t *Table) scaled(r Role) []int64 {
	c := &t.roles[r].scaled
	if len(c.decoded) == 0 {
		c.decoded = t.decode(c.decoded, c.encoded, t.Rows)
		if r != Last {
			r.addBase(c.decoded, t.scaled(r.base()), 1)
		}
	}
	return c.decoded
}

// Values returns the values of a role. Those of a RawBucket are undefined.
func (t *Table) Values(r Role) []float64 {
	c := &t.roles[r].values
	if len(c.decoded) == 0 {
		t.decodeValues(r)
	}
	return c.decoded
}

func (t *Table) decodeValues(r Role) {
	c := &t.roles[r].values
	s := chunk.Scaled{Exponent: t.exponent, Ints: t.scaled(r)}
	if len(c.encoded) > 0 {
		t.corrections = t.decode(t.corrections, c.encoded, t.Rows)
		s.Corrections = t.corrections
	}

	t.roles[r].buf = resize(t.roles[r].buf, t.Rows)
	c.decoded = t.roles[r].buf
	if !s.Floats(c.decoded) {
		t.err = chunk.ErrCorrupt
	}
}
