package shard

import (
	"math"

	"github.com/strandline-db/strandline/shard/model"
)

// Brought is what one series of a write operation brings in a payload.
type Brought struct {
	Op, Series int    // positions: of the operation, and of the series in it
	No         uint32 // 0: it is named by its labels
	KeyHash    uint64 // model.HashKey of the labels, if No is 0
	Samples    int
}

// Walked is what Walk has seen in a payload.
type Walked struct {
	MaxNo      uint32 // the highest series number that is named
	MinT, MaxT int64  // of the samples; MinT > MaxT without any
	Deletes    bool   // whether an operation is a delete
	Expires    bool   // whether an operation applies retention or downsampling
}

// Walk calls fn with each series of a payload's write operations, and changes nothing.
func Walk(payload []byte, fn func(Brought)) (Walked, error) {
	w := Walked{MinT: math.MaxInt64, MaxT: math.MinInt64}
	if IsSplit(payload) {
		_, err := ParseSplit(payload)
		return w, err
	}
	r := newReader(payload)
	if r.Byte() != payloadVersion {
		r.Fail()
	}
	for op := 0; len(r.B) > 0 && !r.Bad; op++ {
		switch kind := r.Byte(); kind {
		case opWrite:
			r.Uvarint()
			var t int64
			for i, n := 0, r.Uvarint(); i < int(n) && !r.Bad; i++ {
				x := Brought{Op: op, Series: i, No: uint32(r.Uvarint())}
				if x.No == 0 {
					x.KeyHash = model.HashKey(r.Bytes())
				}
				w.MaxNo = max(w.MaxNo, x.No)
				x.Samples = r.walkSamples(&w, &t)
				if !r.Bad {
					fn(x)
				}
			}
		case opCut:
			r.Varint()
			w.Expires = true
		case opKeep:
			r.Varint()
			r.Varint()
			w.Expires = true
		case opDrop:
			for n := r.Uvarint(); n > 0 && !r.Bad; n-- {
				w.MaxNo = max(w.MaxNo, uint32(r.Uvarint()))
			}
		case opDedup:
			r.Varint()
			r.Bytes()
		case opDelete:
			r.deletion()
			w.Deletes = true
		case opRetention:
			r.Varint()
			r.cutoffs()
			w.Expires = true
		case opDownsample:
			r.downsampling()
			w.Expires = true
		case opSeal, opAdopt, opUnseal:
			r.sealOp(kind, 0)
		case opPurge:
		default:
			r.Fail()
		}
	}
	return w, r.err()
}

// walkSamples passes what one series brings.
func (r *reader) walkSamples(w *Walked, t *int64) (samples int) {
	at := func() {
		*t += r.Varint()
		w.MinT, w.MaxT = min(w.MinT, *t), max(w.MaxT, *t)
		samples++
	}
	c := r.Uvarint()
	for k := c >> 3; k > 0 && !r.Bad; k-- {
		at()
		r.Float()
		if c&1 != 0 {
			r.Varint()
		}
	}
	for _, flag := range []uint64{4, 2} {
		if c&flag == 0 {
			continue
		}
		for k := r.Uvarint(); k > 0 && !r.Bad; k-- {
			at()
			r.Varint()
			r.Bytes()
		}
	}
	return samples
}
