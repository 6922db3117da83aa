package wire

import (
	"encoding/binary"
	"math"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal/varint"
)

// Messages are uvarints, byte strings behind their length, and flags, in the order
// of the fields below; the kind of the message says which they are.

func PutBytes[T ~[]byte | ~string](dst []byte, b T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func PutBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Decoder reads a message. After the first fault every call returns zero.
type Decoder struct{ varint.Reader }

// Decode returns a decoder of a message. What it returns aliases that.
func Decode(b []byte) *Decoder { return &Decoder{varint.Reader{B: b}} }

// Count is an uvarint that fits an int on every machine, so that it is not below zero.
func (d *Decoder) Count() int {
	v := d.Uvarint()
	if v > math.MaxInt32 {
		d.Fail()
		return 0
	}
	return int(v)
}

func (d *Decoder) Bool() bool { return d.Byte() != 0 }

// End fails if the message was malformed, or has more than was read.
func (d *Decoder) End() error {
	if d.Bad || len(d.B) > 0 {
		return rpc.ErrMessage
	}
	return nil
}

func PutUvarints(dst []byte, vs ...uint64) []byte {
	for _, v := range vs {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

func PutShards(dst []byte, shards []int) []byte {
	dst = PutUvarints(dst, uint64(len(shards)))
	for _, s := range shards {
		dst = PutUvarints(dst, uint64(s))
	}
	return dst
}

// Shards decodes shards, each named once: a reader holds each once.
func (d *Decoder) Shards() (shards []int) {
	seen := map[int]bool{}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		s := d.Count()
		d.Bad = d.Bad || seen[s]
		seen[s] = true
		shards = append(shards, s)
	}
	return shards
}

func PutStrings(dst []byte, list []string) []byte {
	dst = PutUvarints(dst, uint64(len(list)))
	for _, s := range list {
		dst = PutBytes(dst, s)
	}
	return dst
}

func (d *Decoder) Strings() (list []string) {
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		list = append(list, string(d.Bytes()))
	}
	return list
}

// seriesID reads the number of a series.
func (d *Decoder) seriesID() uint32 {
	v := d.Uvarint()
	if v > math.MaxUint32 {
		d.Bad = true
	}
	return uint32(v)
}
