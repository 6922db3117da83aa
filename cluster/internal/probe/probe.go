package probe

import (
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
)

// Version is the first byte of each message. No JSON text starts with it.
const Version = 2

// Request is a probe.
type Request struct {
	Health    health.Report // of the sender
	Retention bool          // requests Response.Retention
}

// Response is the state of a node when it received a probe.
type Response struct {
	Health   health.Report
	Now      int64  // its clock, in Unix milliseconds
	Settings uint64 // the revision of its settings; 0 if it has none
	// FreeSeriesBytes is the memory left for new series, which can be negative. It is nil if there is no limit, or if
	// the disk is full.
	FreeSeriesBytes *int64
	HistoryFull     bool // imports must wait until the node has flushed
	// Retention may be nil unless it was requested.
	Retention *engine.RetentionReport
}

// Encode returns the message for a request.
func (r *Request) Encode() []byte {
	return wire.PutBool(putHealth([]byte{Version}, &r.Health), r.Retention)
}

// DecodeRequest returns rpc.ErrMessage unless b is the result of Request.Encode.
func DecodeRequest(b []byte) (Request, error) {
	d := newDecoder(b)
	r := Request{Health: decodeHealth(d), Retention: d.Bool()}
	return r, d.End()
}

// Encode returns the message for a response.
func (r *Response) Encode() ([]byte, error) {
	b := putHealth([]byte{Version}, &r.Health)
	b = binary.AppendVarint(b, r.Now)
	b = wire.PutUvarints(b, r.Settings)
	b = putOptional(b, r.FreeSeriesBytes)
	b = wire.PutBool(b, r.HistoryFull)
	if r.Retention == nil {
		return wire.PutBytes(b, ""), nil
	}
	retention, err := json.Marshal(r.Retention)
	return wire.PutBytes(b, retention), err
}

// DecodeResponse returns rpc.ErrMessage unless b is the result of Response.Encode.
func DecodeResponse(b []byte) (Response, error) {
	d := newDecoder(b)
	r := Response{Health: decodeHealth(d), Now: d.Varint(), Settings: d.Uvarint(),
		FreeSeriesBytes: decodeOptional(d), HistoryFull: d.Bool()}
	if retention := d.Bytes(); len(retention) > 0 && json.Unmarshal(retention, &r.Retention) != nil {
		return Response{}, rpc.ErrMessage
	}
	return r, d.End()
}

// newDecoder returns a decoder that has consumed the version of a message.
func newDecoder(b []byte) *wire.Decoder {
	d := wire.Decode(b)
	if d.Byte() != Version {
		d.Fail()
	}
	return d
}

func putHealth(b []byte, r *health.Report) []byte {
	b = wire.PutUvarints(b, r.Life)
	b = putFlags(b, r.Starting, r.DiskFull, r.WrongClock, r.DiskCritical, r.Discovering, r.Recent)
	b = putOptional(b, r.SpareBytes)
	b = wire.PutBytes(b, r.Alertmanager)
	b = wire.PutBytes(b, r.Discovery)
	b = wire.PutBytes(b, r.Targets)
	b = wire.PutUvarints(b, uint64(len(r.Links)))
	for node, link := range r.Links {
		b = wire.PutBytes(b, node)
		b = putFlags(b, link.Failing, link.Flapping)
		b = binary.AppendVarint(b, int64(link.Outages))
		b = binary.AppendVarint(b, int64(link.RoundTrip))
	}

	b = binary.AppendVarint(b, int64(r.Fsync.Low))
	return binary.AppendVarint(b, int64(r.Fsync.High))
}

func decodeHealth(d *wire.Decoder) (r health.Report) {
	r.Life = d.Uvarint()
	decodeFlags(d, &r.Starting, &r.DiskFull, &r.WrongClock, &r.DiskCritical, &r.Discovering, &r.Recent)
	r.SpareBytes = decodeOptional(d)
	r.Alertmanager = string(d.Bytes())
	r.Discovery = string(d.Bytes())
	r.Targets = string(d.Bytes())
	r.Links = map[string]health.Link{}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		node := string(d.Bytes())
		var link health.Link
		decodeFlags(d, &link.Failing, &link.Flapping)
		link.Outages = int(d.Varint())
		link.RoundTrip = time.Duration(d.Varint())
		r.Links[node] = link
	}

	r.Fsync.Low = time.Duration(d.Varint())
	r.Fsync.High = time.Duration(d.Varint())
	return r
}

// putFlags appends one byte with up to eight flags, the first in the lowest bit.
func putFlags(b []byte, flags ...bool) []byte {
	var bits byte
	for i, set := range flags {
		if set {
			bits |= 1 << i
		}
	}
	return append(b, bits)
}

func decodeFlags(d *wire.Decoder, flags ...*bool) {
	bits := d.Byte()
	for i, flag := range flags {
		*flag = bits&(1<<i) != 0
	}
}

func putOptional(b []byte, v *int64) []byte {
	b = wire.PutBool(b, v != nil)
	if v == nil {
		return b
	}
	return binary.AppendVarint(b, *v)
}

func decodeOptional(d *wire.Decoder) *int64 {
	if !d.Bool() {
		return nil
	}
	return new(d.Varint())
}
