package rollup

import (
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/wal/varint"
)

// Limits of a Table. They are part of the format.
const (
	tableVersion = 1
	maxRows      = 720
	maxDepth     = 64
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

// The integer columns.
const (
	Count        IntColumn = iota // number of samples
	RecentCount                   // number of samples after L-Recent
	HasSum                        // 1 if all values are integers and the next two columns are valid
	Excess                        // sum of the values, minus Count times the last value
	RecentExcess                  // the same for the samples after L-Recent

	numInts
)

// Table is a rollup with one row per bucket. Unlike a Series, it cannot represent counter resets,
// NaNs or gaps, but each of its columns is decoded only when it is first used. A typical query needs
// four of them.
//
// The methods return slices of Rows elements, which are valid until the next Open. If a column is
// malformed, its contents are undefined and Err returns an error.
type Table struct {
	Grid        int64 // milliseconds
	Rows, Depth int   // every sample of a bucket's last minute is among its last Depth samples
	Decoded     int64 // bytes; never reset

	exponent    int
	ints        [numInts]column[int64]
	roles       []role
	corrections []int64
	dec         chunk.Decoder
	err         error
}

// role holds the columns of a Role.
type role struct {
	scaled, times column[int64]
	values        column[float64] // encoded holds the corrections
}

type column[T any] struct {
	encoded []byte
	decoded []T // empty until it is first used
}

func (c *column[T]) open(r *varint.Reader) { c.encoded, c.decoded = r.Bytes(), c.decoded[:0] }

// Open starts to read an encoded table, which must remain unchanged. The error is chunk.ErrCorrupt or
// chunk.ErrUnknownEncoding.
func (t *Table) Open(b []byte) error {
	r := columns{Reader: varint.Reader{B: b}}
	if r.Byte() != tableVersion && !r.Bad {
		return chunk.ErrUnknownEncoding
	}
	t.exponent, t.Depth, t.err = int(int8(r.Byte())), int(r.Byte()), nil
	t.Grid, t.Rows = r.upTo(maxGrid), int(r.upTo(maxRows))
	if t.Depth < 2 || t.Depth > maxDepth || t.Grid <= Recent || t.Rows == 0 {
		return chunk.ErrCorrupt
	}
	for i := range t.ints {
		t.ints[i].open(&r.Reader)
	}
	t.roles = resize(t.roles, int(Last)+t.Depth)
	for i := range t.roles {
		t.roles[i].scaled.open(&r.Reader)
		t.roles[i].values.open(&r.Reader)
		t.roles[i].times.open(&r.Reader)
	}
	if r.Bad || len(r.B) > 0 {
		return chunk.ErrCorrupt
	}
	return nil
}

// Err returns the error from decoding a column since Open.
func (t *Table) Err() error { return t.err }

func (t *Table) decode(buf []int64, b []byte) []int64 {
	buf = resize(buf, t.Rows)
	t.Decoded += int64(len(b))
	if len(b) == 0 {
		clear(buf)
		return buf
	}
	r, typical := columns{Reader: varint.Reader{B: b[1:]}, dec: &t.dec}, int64(0)
	if b[0] == centered {
		typical = r.Varint()
	}
	if buf = r.ints(buf, int64(t.Rows)); r.Bad || len(r.B) > 0 || b[0] > centered {
		t.err = chunk.ErrCorrupt
	}
	if b[0] == centered {
		for i, x := range buf {
			buf[i] = typical + (int64(uint64(x)>>1) ^ -(x & 1))
		}
	}
	return buf
}

// Ints returns an integer column.
func (t *Table) Ints(i IntColumn) []int64 {
	c := &t.ints[i]
	if len(c.decoded) == 0 {
		c.decoded = t.decode(c.decoded, c.encoded)
	}
	return c.decoded
}

// Times returns the timestamps of Last.
func (t *Table) Times() []int64 {
	c := &t.roles[Last].times
	if len(c.decoded) == 0 {
		c.decoded = t.decode(c.decoded, c.encoded)
		for i := range c.decoded {
			c.decoded[i] += int64(i) * t.Grid
		}
	}
	return c.decoded
}

// Offsets returns the timestamps of a role other than Last, minus the end of their bucket.
func (t *Table) Offsets(r Role) []int64 {
	c := &t.roles[r].times
	if len(c.decoded) == 0 {
		c.decoded = t.decode(c.decoded, c.encoded)
	}
	return c.decoded
}

func (t *Table) scaled(r Role) []int64 {
	c := &t.roles[r].scaled
	if len(c.decoded) == 0 {
		if c.decoded = t.decode(c.decoded, c.encoded); r != Last {
			r.addBase(c.decoded, t.scaled(r.base()), 1)
		}
	}
	return c.decoded
}

// Values returns the values of a role.
func (t *Table) Values(r Role) []float64 {
	c := &t.roles[r].values
	if len(c.decoded) == 0 {
		t.decodeValues(r)
	}
	return c.decoded
}

func (t *Table) decodeValues(r Role) {
	c, s := &t.roles[r].values, chunk.Scaled{Exponent: t.exponent, Ints: t.scaled(r)}
	if len(c.encoded) > 0 {
		t.corrections = t.decode(t.corrections, c.encoded)
		s.Corrections = t.corrections
	}
	if c.decoded = resize(c.decoded, t.Rows); !s.Floats(c.decoded) {
		t.err = chunk.ErrCorrupt
	}
}
