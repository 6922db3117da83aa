package delegated

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/wal/varint"
)

const version = 1

// ErrMalformed means that a message is invalid, or has an unknown version.
var ErrMalformed = errors.New("malformed message of a delegated query")

// Request is an instant query at Start if Step is 0, and otherwise a range query.
type Request struct {
	Settings        uint64 // a hash of the engine's settings that affect results
	Expr, Scope     string
	Start, End      time.Time
	Step, Lookback  time.Duration
	StartTimestamps bool
	Allowance       int64 // maximum number of samples to read; 0: no limit
	Workers         int
	Known           uint64 // the tag of the result that the sender has, or 0
}

// Append encodes the request.
func (r *Request) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, version), r.Settings)
	dst = putString(putString(dst, r.Expr), r.Scope)
	dst = putTime(putTime(dst, r.Start), r.End)
	dst = binary.AppendVarint(binary.AppendVarint(dst, int64(r.Step)), int64(r.Lookback))
	dst = putFlag(dst, r.StartTimestamps)
	return putUvarints(dst, uint64(r.Allowance), uint64(r.Workers), r.Known)
}

// ParseRequest decodes a request.
func ParseRequest(b []byte) (*Request, error) {
	d := newDecoder(b)
	if d.Byte() != version {
		return nil, ErrMalformed
	}
	r := &Request{
		Settings: d.Uvarint(), Expr: d.string(), Scope: d.string(), Start: d.time(), End: d.time(),
		Step: time.Duration(d.Varint()), Lookback: time.Duration(d.Varint()), StartTimestamps: d.flag(),
		Allowance: int64(d.Uvarint()), Workers: int(d.Uvarint()), Known: d.Uvarint(),
	}
	if d.Bad || len(d.B) > 0 || r.Step < 0 || r.Allowance < 0 || r.Workers < 0 {
		return nil, ErrMalformed
	}
	return r, nil
}

// Response is the outcome of a Request.
type Response struct {
	Declined                 string // if set, why the sender must evaluate the query itself
	Engine                   string
	Series, Samples, Metered int64
	Tag                      uint64 // TagOf the result
	Result                   []byte // from AppendResult; empty if Tag is Request.Known
}

// TagOf identifies an encoded result. It is never 0.
func TagOf(result []byte) uint64 { return max(1, xxhash.Sum64(result)) }

// Append encodes the response.
func (r *Response) Append(dst []byte) []byte {
	dst = putString(putString(append(dst, version), r.Declined), r.Engine)
	dst = putUvarints(dst, uint64(r.Series), uint64(r.Samples), uint64(r.Metered), r.Tag)
	return append(dst, r.Result...)
}

// ParseResponse decodes a response, whose Result is a part of b.
func ParseResponse(b []byte) (*Response, error) {
	d := newDecoder(b)
	if d.Byte() != version {
		return nil, ErrMalformed
	}
	r := &Response{
		Declined: d.string(), Engine: d.string(),
		Series: int64(d.Uvarint()), Samples: int64(d.Uvarint()), Metered: int64(d.Uvarint()), Tag: d.Uvarint(),
	}
	if d.Bad {
		return nil, ErrMalformed
	}
	r.Result = d.B
	return r, nil
}

func putUvarints(dst []byte, values ...uint64) []byte {
	for _, v := range values {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

func putString[T ~[]byte | ~string](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func putFlag(dst []byte, flag bool) []byte {
	if flag {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func putFloat(dst []byte, v float64) []byte {
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v))
}

func putTime(dst []byte, t time.Time) []byte {
	return binary.AppendUvarint(binary.AppendVarint(dst, t.Unix()), uint64(t.Nanosecond()))
}

// decoder reads a message. After the first error, every method returns a zero value.
type decoder struct{ varint.Reader }

func newDecoder(b []byte) *decoder { return &decoder{varint.Reader{B: b}} }

func (d *decoder) string() string { return string(d.Bytes()) }

func (d *decoder) flag() bool { return d.Byte() != 0 }

func (d *decoder) time() time.Time {
	seconds, nanoseconds := d.Varint(), d.Uvarint()
	if nanoseconds >= 1e9 {
		d.Fail()
		return time.Time{}
	}
	return time.Unix(seconds, int64(nanoseconds))
}

// count reads the length of a list whose elements have at least minBytes each.
func (d *decoder) count(minBytes int) int {
	n := d.Uvarint()
	if n > uint64(len(d.B)/minBytes) {
		d.Fail()
		return 0
	}
	return int(n)
}
