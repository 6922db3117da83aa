package shard

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/strandline-db/strandline/wal/varint"
)

// A payload is the content of one log entry of a shard: a version byte, then
// operations one after another. Payloads are joined by appending their
// operations, so the committer joins waiting requests without looking inside.
//
//	version  op  op ...
//	op write:  'W' uvarint maxSeries, uvarint n, n series
//	series:    uvarint ref (0: labels follow as uvarint length, bytes; else number of the series),
//	           uvarint floats<<3 | blobs<<2 | exemplars<<1 | hasST
//	           floats times: varint t minus the op's previous t, value as 8 bytes little-endian, [varint: 0 for no start time, else t-st, plus one if not negative]
//	           if blobs: uvarint count, count times: varint t delta, varint st, uvarint length, bytes
//	           if exemplars: the same; one with a start time is downsampled data, see addSummary
//	op cut:    'C' varint t: samples before t are gone
//	op dedup:  'P' varint t, uvarint length, label: of series that differ in the label only, what is
//	           not chosen of the time before t is gone; see Dedup
//	op keep:   'K' varint cut, varint maxT: samples after maxT are gone, and cut is the new retention
//	           cut, whether later or earlier than the one before; see Keep
//	op drop:   'D' uvarint n, n uvarint series numbers: idle series leave the head
//	op delete: 'X' varint minT, varint maxT, uvarint n, n sets of matchers: what is stored of the time
//	           of the series that a set fits is gone; see Delete
//	set:       uvarint n, n times: byte kind (0 =, 1 !=, 2 =~, 3 !~), then name and value, each behind its uvarint length
//	op purge:  'Z' what deletes have removed so far leaves the disk soon
//	op retention: 'R' varint cut, cutoffs: replaces the retention rules and sets the cutoff; see Retention
//	op downsample: 'S' byte version, uvarint length, label, cutoffs: see Downsampling
//	op seal:   'L' varint minT, varint maxT: see Seal
//	op adopt:  'A' uvarint seal, uvarint length, key, and unless it is empty, the object; see FORMAT.md
//	op unseal: 'U' uvarint seal, uvarint adopted
//	op split:  'H' uvarint base, uvarint shards, uvarint length, label, byte fork: alone in its payload; see SplitPayload
//	cutoffs:   uvarint n, n times: set, varint t
const payloadVersion = 1

const (
	opWrite  = 'W'
	opCut    = 'C'
	opDrop   = 'D'
	opDedup  = 'P'
	opKeep   = 'K'
	opDelete = 'X'
	opPurge  = 'Z'

	opRetention  = 'R'
	opDownsample = 'S'

	opSeal   = 'L'
	opAdopt  = 'A'
	opUnseal = 'U'

	opSplit = 'H'
)

// writeOp builds one write operation. Its buffers are reused.
type writeOp struct {
	body  []byte // starts with maxWriteHeader bytes, unless it is empty
	n     int
	prevT int64
}

// maxWriteHeader is the maximum size of the fields of a write operation that precede its series.
const maxWriteHeader = 1 + 2*binary.MaxVarintLen64

// reserveHeader leaves space for the header, so that finish need not copy the series.
func (w *writeOp) reserveHeader() {
	if len(w.body) == 0 {
		w.body = append(w.body, make([]byte, maxWriteHeader)...)
	}
}

func (w *writeOp) reset() {
	w.body, w.n, w.prevT = w.body[:0], 0, 0
}

func (w *writeOp) series(no uint32, key []byte) {
	w.reserveHeader()
	w.n++
	w.body = binary.AppendUvarint(w.body, uint64(no))
	if no == 0 {
		w.body = binary.AppendUvarint(w.body, uint64(len(key)))
		w.body = append(w.body, key...)
	}
}

// oneFloat has the effect of series, counts, time and float for a known series with one float.
func (w *writeOp) oneFloat(no uint32, t int64, v float64) {
	w.reserveHeader()
	body := binary.AppendUvarint(w.body, uint64(no))
	body = append(body, 1<<3)
	body = binary.AppendVarint(body, t-w.prevT)
	w.body = binary.LittleEndian.AppendUint64(body, math.Float64bits(v))
	w.prevT = t
	w.n++
}

func (w *writeOp) counts(floats int, blobs, exemplars, st bool) {
	c := uint64(floats) << 3
	if blobs {
		c |= 4
	}
	if exemplars {
		c |= 2
	}
	if st {
		c |= 1
	}
	w.body = binary.AppendUvarint(w.body, c)
}

func (w *writeOp) time(t int64) {
	w.body = binary.AppendVarint(w.body, t-w.prevT)
	w.prevT = t
}

func (w *writeOp) float(v float64) {
	w.body = binary.LittleEndian.AppendUint64(w.body, math.Float64bits(v))
}

func (w *writeOp) blob(t, st int64, b []byte) {
	w.time(t)
	w.body = binary.AppendVarint(w.body, st)
	w.body = binary.AppendUvarint(w.body, uint64(len(b)))
	w.body = append(w.body, b...)
}

// finish returns the operation's bytes, valid until the next reset.
func (w *writeOp) finish(maxSeries int) []byte {
	w.reserveHeader()
	header := append(make([]byte, 0, maxWriteHeader), opWrite)
	header = binary.AppendUvarint(header, uint64(maxSeries))
	header = binary.AppendUvarint(header, uint64(w.n))
	op := w.body[maxWriteHeader-len(header):]
	copy(op, header)
	return op
}

// AppendCutOp appends an operation that drops all samples before t (milliseconds).
func AppendCutOp(dst []byte, t int64) []byte {
	return binary.AppendVarint(append(dst, opCut), t)
}

// AppendDropOp appends an operation that drops idle series from the head.
func AppendDropOp(dst []byte, numbers []uint32) []byte {
	dst = binary.AppendUvarint(append(dst, opDrop), uint64(len(numbers)))
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

// PayloadHeader starts a payload; operations are appended after it.
func PayloadHeader(dst []byte) []byte { return append(dst, payloadVersion) }

// JoinPayload appends an operation to the payload of a log entry. Start with a nil payload.
func JoinPayload(dst, op []byte) []byte {
	if len(dst) == 0 {
		dst = PayloadHeader(dst)
	}
	return append(dst, op...)
}

// StartsWithWrite reports whether the first operation in a payload stores samples.
func StartsWithWrite(payload []byte) bool {
	return len(payload) > 0 && payload[0] == payloadVersion && IsWrite(payload[1:])
}

// reader walks a payload. After the first malformed byte every call returns zero.
type reader struct{ varint.Reader }

func newReader(payload []byte) *reader { return &reader{varint.Reader{B: payload}} }

// err says whether what was read so far is malformed.
func (r *reader) err() error {
	if r.Bad {
		return fmt.Errorf("%w: malformed payload", ErrBadPayload)
	}
	return nil
}
