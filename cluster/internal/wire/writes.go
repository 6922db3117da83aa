package wire

import (
	"encoding/binary"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
)

// Write is one operation in a request of rpc.KindWrites.
type Write struct {
	Group       uint64
	Term        uint64 // of the leader that it is sent to
	Number      uint64 // of the attempt
	Abbreviated bool   // Op may have fingerprints in place of series keys
	Op          []byte
}

// PutWrites encodes a request of rpc.KindWrites. life is the random ID of the sender's process. It compresses the operations
// if the receiver supports that.
func PutWrites(dst []byte, life uint64, writes []Write, receiver Protocol) []byte {
	var c compressor
	isCompressed := receiver.Version >= CompressionVersion

	dst = PutUvarints(dst, life, uint64(len(writes)))
	for _, w := range writes {
		if isCompressed {
			w.Op = c.compress(w.Op)
		}
		dst = rpc.Room(dst, len(w.Op)+5*binary.MaxVarintLen64)
		dst = PutBool(PutUvarints(dst, w.Group, w.Term, w.Number), w.Abbreviated)
		dst = PutBytes(dst, w.Op)
	}

	if receiver.Version >= IrregularVersion {
		dst = PutBool(PutBool(dst, true), isCompressed)
	}
	return dst
}

// Writes decodes a request of rpc.KindWrites. Only if acceptsIrregular is set may the results have irregular series.
func (d *Decoder) Writes() (life uint64, writes []Write, acceptsIrregular bool) {
	life = d.Uvarint()
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		writes = append(writes, Write{Group: d.Uvarint(), Term: d.Uvarint(), Number: d.Uvarint(), Abbreviated: d.Bool(), Op: d.Bytes()})
	}

	acceptsIrregular = d.optionalFlag()
	if d.optionalFlag() {
		for i := range writes {
			writes[i].Op = d.decompress(writes[i].Op)
		}
	}
	return life, writes, acceptsIrregular
}

// WriteStatus is what a leader has done with a Write.
type WriteStatus byte

// The numbers are part of the protocol.
const (
	WriteResend  WriteStatus = iota // it was not proposed, and the sender must repeat it
	WriteApplied                    // it is committed and applied
	WriteFailed                     // it may or may not be committed
)

// writeAppliedIrregular encodes WriteApplied if the result has irregular series.
const writeAppliedIrregular = WriteFailed + 1

// WriteResult is the response to one Write. Its status determines which other fields are set.
type WriteResult struct {
	Status WriteStatus

	Unknown []int // WriteResend: the ascending positions of the keys that the leader requires

	Index  uint64 // WriteApplied
	Result shard.Result

	ErrorCode uint64 // WriteFailed; see rpc.ErrorCode
	ErrorText string
}

// PutWriteResults encodes the response to rpc.KindWrites.
func PutWriteResults(dst []byte, results []WriteResult) []byte {
	dst = PutUvarints(dst, uint64(len(results)))
	var outcome []byte
	for i := range results {
		r := &results[i]
		if len(r.Result.Irregular) > 0 {
			dst = putIrregular(append(dst, byte(writeAppliedIrregular)), r.Result.Irregular)
		} else {
			dst = append(dst, byte(r.Status))
		}

		switch r.Status {
		case WriteResend:
			dst = PutUvarints(dst, uint64(len(r.Unknown)))
			for _, position := range r.Unknown {
				dst = PutUvarints(dst, uint64(position))
			}
		case WriteApplied:
			outcome = PutOutcome(outcome[:0], r.Index, &r.Result)
			dst = PutBytes(dst, outcome)
		case WriteFailed:
			dst = PutBytes(PutUvarints(dst, r.ErrorCode), r.ErrorText)
		}
	}
	return dst
}

// WriteResults decodes the response to rpc.KindWrites.
func (d *Decoder) WriteResults() (results []WriteResult) {
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		results = append(results, d.writeResult())
	}
	return results
}

func (d *Decoder) writeResult() WriteResult {
	r := WriteResult{Status: WriteStatus(d.Byte())}
	var irregular []shard.Irregular
	if r.Status == writeAppliedIrregular {
		r.Status = WriteApplied
		irregular = d.irregular()
	}

	switch r.Status {
	case WriteResend:
		for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
			r.Unknown = append(r.Unknown, d.Count())
		}
	case WriteApplied:
		outcome := Decode(d.Bytes())
		r.Index, r.Result = outcome.Outcome()
		r.Result.Irregular = irregular
		if outcome.End() != nil {
			d.Fail()
		}
	case WriteFailed:
		r.ErrorCode = d.Uvarint()
		r.ErrorText = string(d.Bytes())
	default:
		d.Fail()
	}
	return r
}

// irregularityBits is the size of a shard.Irregularity in an encoded list.
const irregularityBits = 2

// putIrregular encodes a list in ascending order of its series. Every gauge that falls is in it, so most entries take one byte.
func putIrregular(dst []byte, list []shard.Irregular) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	previous := 0
	for _, x := range list {
		dst = binary.AppendUvarint(dst, uint64(x.Series-previous)<<irregularityBits|uint64(x.How))
		previous = x.Series
	}
	return dst
}

func (d *Decoder) irregular() (list []shard.Irregular) {
	series := 0
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		entry := d.Count()
		series += entry >> irregularityBits
		list = append(list, shard.Irregular{Series: series, How: shard.Irregularity(entry & (1<<irregularityBits - 1))})
	}
	return list
}
