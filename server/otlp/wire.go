package otlp

import (
	"encoding/binary"
	"fmt"
	"math"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/server/ingest"
)

// fields iterates over the fields of a protobuf message. A malformed message, or reading a field as
// another type than it has, fails the request.
type fields struct {
	meter *meter
	rest  []byte

	number protowire.Number
	typ    protowire.Type
	bits   uint64 // the value of a number
	data   []byte // the value of a length-delimited field
}

func (m *meter) fields(message []byte) fields { return fields{meter: m, rest: message} }

func (m *meter) malformed(format string, args ...any) {
	if m.err == nil {
		m.err = fmt.Errorf("%w: %w", ingest.ErrMalformed, fmt.Errorf(format, args...))
	}
}

// next advances to the next field. It returns false at the end, or if the request has failed.
func (f *fields) next() bool {
	b := f.rest
	if len(b) == 0 || f.meter.err != nil {
		return false
	}
	if tag := b[0]; tag >= 8 && tag < 0x80 && len(b) >= 2 { // The most common forms.
		f.number = protowire.Number(tag >> 3)
		f.typ = protowire.Type(tag & 7)
		if end := 2 + int(b[1]); f.typ == protowire.BytesType && b[1] < 0x80 && end <= len(b) {
			f.data = b[2:end]
			f.rest = b[end:]
			return true
		}
		if f.typ == protowire.Fixed64Type && len(b) >= 9 {
			f.bits = binary.LittleEndian.Uint64(b[1:])
			f.rest = b[9:]
			return true
		}
		if f.typ == protowire.BytesType && len(b) >= 3 && b[1] >= 0x80 && b[2] < 0x80 { // such as a data point
			if end := 3 + int(b[1]&0x7f) + int(b[2])<<7; end <= len(b) {
				f.data = b[3:end]
				f.rest = b[end:]
				return true
			}
		}
	}
	return f.nextOfAnyForm()
}

func (f *fields) nextOfAnyForm() bool {
	var n int
	f.number, f.typ, n = protowire.ConsumeTag(f.rest)
	if !f.advance(n) {
		return false
	}
	switch f.typ {
	case protowire.VarintType:
		f.bits, n = protowire.ConsumeVarint(f.rest)
	case protowire.Fixed64Type:
		f.bits, n = protowire.ConsumeFixed64(f.rest)
	case protowire.Fixed32Type: // No field of OTLP metrics has this type.
		_, n = protowire.ConsumeFixed32(f.rest)
	case protowire.BytesType:
		f.data, n = protowire.ConsumeBytes(f.rest)
	default:
		f.meter.malformed("protobuf field %d has wire type %d; groups are not allowed in OTLP", f.number, f.typ)
		return false
	}
	return f.advance(n)
}

// advance skips n bytes, which is the result of a function of protowire.
func (f *fields) advance(n int) bool {
	if n < 0 {
		f.meter.malformed("%w", protowire.ParseError(n))
		return false
	}
	f.rest = f.rest[n:]
	return true
}

func (f *fields) expect(typ protowire.Type) {
	if f.typ != typ {
		f.wrongType()
	}
}

func (f *fields) wrongType() {
	f.meter.malformed("protobuf field %d has the wrong wire type %d; expected an OTLP metrics request", f.number, f.typ)
}

func (f *fields) bytes() []byte {
	f.expect(protowire.BytesType)
	return f.data
}

// string returns a string that usually refers to the message. It replaces each byte that is not valid UTF-8 with
// U+FFFD, as the OTLP specification recommends.
func (f *fields) string() string {
	s := view(f.bytes())
	if utf8.ValidString(s) {
		return s
	}

	// The conversion requires a rune and up to three bytes per byte.
	f.meter.spend(7 * len(s))
	if f.meter.err != nil {
		return ""
	}
	return string([]rune(s))
}

func (f *fields) varint() uint64 {
	f.expect(protowire.VarintType)
	return f.bits
}

func (f *fields) sint32() int32 { return int32(protowire.DecodeZigZag(f.varint() & math.MaxUint32)) }

func (f *fields) fixed64() uint64 {
	f.expect(protowire.Fixed64Type)
	return f.bits
}

func (f *fields) double() float64 { return math.Float64frombits(f.fixed64()) }

// appendNumbers appends the values of a repeated field of varints or 64-bit numbers, which may be packed.
func (f *fields) appendNumbers(dst []uint64, typ protowire.Type) []uint64 {
	if f.typ == typ {
		return push(f.meter, dst, f.bits)
	}
	consume := protowire.ConsumeFixed64
	if typ == protowire.VarintType {
		consume = protowire.ConsumeVarint
	}
	for packed := f.meter.fields(f.bytes()); len(packed.rest) > 0 && f.meter.err == nil; {
		if v, n := consume(packed.rest); packed.advance(n) {
			dst = push(f.meter, dst, v)
		}
	}
	return dst
}
