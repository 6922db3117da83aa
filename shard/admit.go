package shard

import (
	"encoding/binary"
	"math"

	"github.com/strandline-db/strandline/shard/model"
)

// nobody is a number that no series has.
const nobody = math.MaxUint32

// Admit checks an operation that another node's Encode has made, perhaps one of an earlier version,
// with wider limits or none. Some series may have labels, a histogram or an exemplar that is too
// long. They get a number that no series has, so that all replicas leave them out. Their places in
// the operation are returned. What it returns may alias op.
func Admit(op []byte) (admitted []byte, refused []int) {
	if len(op) <= min(model.MaxLabels, model.MaxHistogram) || op[0] != opWrite {
		return op, nil
	}
	r := newReader(op[1:])
	r.Uvarint() // the limit of series
	done := 0   // bytes of op that are in admitted
	for i, n := 0, r.Uvarint(); i < int(n) && !r.Bad; i++ {
		from, tooLong := len(op)-len(r.B), false
		if r.Uvarint() == 0 {
			tooLong = len(r.Bytes()) > model.MaxLabels
		}
		to := len(op) - len(r.B)
		if r.passSamples() || tooLong {
			admitted = binary.AppendUvarint(append(admitted, op[done:from]...), nobody)
			done, refused = to, append(refused, i)
		}
	}
	if r.Bad || refused == nil { // what is malformed is for apply to judge
		return op, nil
	}
	return append(admitted, op[done:]...), refused
}

// WithMaxSeries returns a copy of a write operation with another series limit. It returns any other
// operation unchanged.
func WithMaxSeries(op []byte, maxSeries int) []byte {
	r := newReader(op)
	if kind, _ := r.Byte(), r.Uvarint(); kind != opWrite || r.Bad {
		return op
	}
	return append(binary.AppendUvarint([]byte{opWrite}, uint64(maxSeries)), r.B...)
}

// HasMaxSeries reports whether op is a write operation with the given series limit.
func HasMaxSeries(op []byte, maxSeries int) bool {
	limit, ok := MaxSeriesOf(op)
	return ok && limit == uint64(maxSeries)
}

// passSamples passes the samples of one series, and tells whether one is longer than may be.
func (r *reader) passSamples() (tooLong bool) {
	c := r.Uvarint()
	for k := c >> 3; k > 0 && !r.Bad; k-- {
		r.Varint()
		r.Float()
		if c&1 != 0 {
			r.Varint()
		}
	}
	return r.passBlobs(c)
}

// passBlobs skips the histograms and exemplars of a series with the given counts, and reports whether one is too long.
func (r *reader) passBlobs(counts uint64) (tooLong bool) {
	pass := func(most int) {
		for k := r.Uvarint(); k > 0 && !r.Bad; k-- {
			r.Varint()
			r.Varint()
			tooLong = len(r.Bytes()) > most || tooLong
		}
	}
	if counts&4 != 0 {
		pass(model.MaxHistogram)
	}
	if counts&2 != 0 {
		pass(8 + model.MaxLabels) // behind the value
	}
	return tooLong
}
