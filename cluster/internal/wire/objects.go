package wire

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// A node does not wait for the object store on behalf of another node without its consent, because the
// query would occupy a slot for local data there. It fails the read with ErrNeedsObjects. The other node
// then repeats this read, and sends all later ones, with mode ReadObjects. Only versions that support
// tiered blocks can be in a cluster that has any.
//
// A read request starts with its target and one of the following modes. ReadObjects is followed by
// a byte that allows omissions, and by the query's remaining time in nanoseconds (uvarint; 0: unlimited).
// Its response starts with:
//
//	uvarint requests and bytes since the last response
//	uvarint number of omissions, each: uvarint shard, varint first and last timestamp, the cause as bytes
const (
	ReadSamples byte = iota
	ReadKeys
	ReadObjects
	// ReadPiece requests the number of series in a piece, as a uvarint, and the first page of their keys. It requires a read stream.
	ReadPiece
)

// ObjectTerms are the conditions under which a read may wait for the object store.
type ObjectTerms struct {
	Partial bool
	Timeout time.Duration
}

// ReadMode returns the mode of a read request, and the terms if that is ReadObjects.
func (d *Decoder) ReadMode() (mode byte, terms ObjectTerms) {
	if mode = d.Byte(); mode == ReadObjects {
		terms = ObjectTerms{d.Bool(), time.Duration(d.Uvarint())}
	}
	d.Bad = d.Bad || mode > ReadPiece || terms.Timeout < 0
	return mode, terms
}

// PutObjectReads appends what the reads with a context have requested and omitted.
func PutObjectReads(ctx context.Context, dst []byte) []byte {
	omissions := model.ObjectOmissionsOf(ctx)
	counts, omitted := model.ObjectReadsOf(ctx).Take(), omissions.Objects()
	dst = PutUvarints(dst, uint64(counts.Requests), uint64(counts.Bytes), uint64(len(omitted)))
	for _, o := range omitted {
		dst = PutBytes(binary.AppendVarint(binary.AppendVarint(PutUvarints(dst, uint64(o.Shard)), o.MinT), o.MaxT), o.Cause)
	}
	return dst
}

// ObjectReads records the output of PutObjectReads in a context.
func (d *Decoder) ObjectReads(ctx context.Context) {
	model.ObjectReadsOf(ctx).Add(model.ObjectCounts{Requests: int64(d.Uvarint()), Bytes: int64(d.Uvarint())})
	omissions := model.ObjectOmissionsOf(ctx)
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		o := model.ObjectOmission{Shard: d.Count(), MinT: d.Varint(), MaxT: d.Varint(), Cause: string(d.Bytes())}
		if d.Bad = d.Bad || omissions == nil; !d.Bad {
			omissions.AddObject(o)
		}
	}
}
