package wire

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// A request of KindSelect asks for a model.Stream with a pseudo matcher of type matchStream. The previous release
// rejects it with rpc.ErrMessage. Its name is the label called together, and its value is:
//
//	uvarint Limit, flag Merged, uvarint number of labels in Narrowed, each as bytes
//
// The response is a flag for too many series. Unless that is set, it continues:
//
//	for each request: uvarint ID, uvarint series in the first piece
//	  only for streams: uvarint pieces, flags Labelled, Unlabelled and Untyped
//	the first page of the keys of all first pieces, each key as bytes
//
// KindRead fetches the other keys and pieces, and the samples.
const matchStream = matchLimit + 1

// SelectOptions apply to all requests of a KindSelect.
type SelectOptions struct {
	Together string // see model.StreamReader
	Streams  bool   // a selection may have several pieces
}

// AsStreams returns the requests for PutSelect that ask for streams.
func AsStreams(reqs []*model.SelectRequest, together string) []*model.SelectRequest {
	out := make([]*model.SelectRequest, len(reqs))
	for i, req := range reqs {
		value := PutStrings(PutBool(PutUvarints(nil, uint64(max(0, req.Limit))), req.Merged), req.Narrowed)
		out[i] = withMatcher(req, &labels.Matcher{Type: matchStream, Name: together, Value: string(value)})
	}
	return out
}

func withMatcher(req *model.SelectRequest, m *labels.Matcher) *model.SelectRequest {
	out := *req
	out.Matchers = append(slices.Clip(req.Matchers), m)
	return &out
}

// decodeStreamFields sets the fields of req from the value of a matchStream.
func decodeStreamFields(req *model.SelectRequest, value string) error {
	d := Decode([]byte(value))
	req.Limit = int(d.Uvarint())
	req.Merged = d.Bool()
	req.Narrowed = d.Strings()
	d.Bad = d.Bad || req.Limit < 0
	return d.End()
}

// PutStream encodes the number of pieces and the flags of a stream.
func PutStream(dst []byte, s *model.Stream) []byte {
	return PutBool(PutBool(PutBool(PutUvarints(dst, uint64(s.Pieces)), s.Labelled), s.Unlabelled), s.Untyped)
}

// Stream returns a stream without its functions.
func (d *Decoder) Stream() model.Stream {
	s := model.Stream{Pieces: d.Count(), Labelled: d.Bool(), Unlabelled: d.Bool(), Untyped: d.Bool()}
	d.Bad = d.Bad || s.Pieces == 0
	return s
}

// PutReadTarget encodes the start of a request of KindRead, which its mode follows. The piece is omitted if it is
// the first, so the previous release understands the request.
func PutReadTarget(selection uint64, piece int) []byte {
	dst := PutUvarints(nil, selection)
	if piece == 0 {
		return dst
	}
	return PutUvarints(append(dst, laterPiece), uint64(piece))
}

// ReadTarget decodes the output of PutReadTarget.
func (d *Decoder) ReadTarget() (selection uint64, piece int) {
	selection = d.Uvarint()
	if len(d.B) > 0 && d.B[0] == laterPiece {
		d.Byte()
		piece = d.Count()
	}
	return selection, piece
}
