package wire

import (
	"encoding/binary"
	"math"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal/varint"
)

// A message is a sequence of uvarints, length-prefixed byte strings and flags. Its rpc.Kind determines the fields.

func PutBytes[T ~[]byte | ~string](dst []byte, b T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func PutBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Decoder reads a message. After the first error, every method returns a zero value.
type Decoder struct {
	varint.Reader
	decompressed int // bytes so far
}

// Decode returns a decoder for a message. Decoded byte slices alias b.
func Decode(b []byte) *Decoder { return &Decoder{Reader: varint.Reader{B: b}} }

// Count decodes a uvarint that is a non-negative int on every platform.
func (d *Decoder) Count() int {
	v := d.Uvarint()
	if v > math.MaxInt32 {
		d.Fail()
		return 0
	}
	return int(v)
}

func (d *Decoder) Bool() bool { return d.Byte() != 0 }

// optionalFlag decodes a flag at the end of a message, which earlier versions omit.
func (d *Decoder) optionalFlag() bool { return len(d.B) > 0 && d.Bool() }

// End returns rpc.ErrMessage if the message was malformed or has unread bytes.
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

// Shards decodes a list of shards. It rejects duplicates, because a reader locks each shard once.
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

// seriesID decodes the ID of a series in a feed.
func (d *Decoder) seriesID() uint32 {
	v := d.Uvarint()
	if v > math.MaxUint32 {
		d.Bad = true
	}
	return uint32(v)
}
