package wire

import (
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// This file has the messages of read streams. FORMAT.md describes them.

// Open is a request that opens a read stream. Its rpc.Kind determines the body.
type Open struct {
	ID      uint64        // chosen by the client, and never 0
	Life    uint64        // the process that must serve the read, or 0 for any
	Timeout time.Duration // 0: no limit
	Shards  []int
	Body    []byte
}

// PutOpen encodes an Open.
func PutOpen(o *Open) []byte {
	b := PutUvarints(nil, o.ID, o.Life, uint64(o.Timeout))
	return PutBytes(PutShards(b, o.Shards), o.Body)
}

// Open decodes an Open.
func (d *Decoder) Open() *Open {
	o := &Open{ID: d.Uvarint(), Life: d.Uvarint(), Timeout: time.Duration(d.Uvarint()), Shards: d.Shards(), Body: d.Bytes()}
	d.Bad = d.Bad || o.ID == 0 || o.Timeout < 0
	return o
}

// Select is the body of rpc.KindOpenSelect.
type Select struct {
	Requests []*model.SelectRequest // at least one
	Whole    bool                   // each selection must be in one piece
	Together string                 // see model.StreamOptions
}

// PutSelectBody encodes a Select.
func PutSelectBody(s *Select) []byte {
	dst := PutBytes(PutBool(nil, s.Whole), s.Together)
	for _, req := range s.Requests {
		dst = PutUvarints(putRequest(dst, req), uint64(max(0, req.Limit)))
		dst = PutStrings(PutBool(dst, req.Merged), req.Narrowed)
	}
	return dst
}

// SelectBody decodes a Select, which ends the message. Its matchers require CompileMatchers.
func (d *Decoder) SelectBody() *Select {
	s := &Select{Whole: d.Bool(), Together: string(d.Bytes())}
	for len(s.Requests) == 0 || len(d.B) > 0 && !d.Bad {
		req := d.request()
		req.Limit = int(d.Uvarint())
		req.Merged = d.Bool()
		req.Narrowed = d.Strings()
		d.Bad = d.Bad || req.Limit < 0
		s.Requests = append(s.Requests, req)
	}
	return s
}

// PutStream encodes the number of pieces and the flags of a selection.
func PutStream(dst []byte, s *model.Stream) []byte {
	return PutBool(PutBool(PutBool(PutUvarints(dst, uint64(s.Pieces)), s.Labelled), s.Unlabelled), s.Untyped)
}

// Stream returns a model.Stream without its functions.
func (d *Decoder) Stream() model.Stream {
	s := model.Stream{Pieces: d.Count(), Labelled: d.Bool(), Unlabelled: d.Bool(), Untyped: d.Bool()}
	d.Bad = d.Bad || s.Pieces == 0
	return s
}
