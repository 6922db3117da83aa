package wire

import (
	"math"

	"github.com/strandline-db/strandline/shard/model"
)

// Names is a request of rpc.KindNames.
type Names struct {
	Life    uint64 // the random ID of the receiver's process; 0 accepts any
	Query   uint64 // selects label names, label values or exemplars
	Label   string // whose values are requested
	Shards  []int
	Request *model.SelectRequest
}

// PutNames encodes a request.
func PutNames(dst []byte, m Names) []byte {
	dst = PutBytes(PutUvarints(dst, m.Life, m.Query), m.Label)
	dst = PutSelect(dst, m.Shards, m.Request)
	if m.Request.LabelLimit > 0 {
		dst = PutUvarints(dst, uint64(m.Request.LabelLimit))
	}
	return dst
}

// Names decodes a request, whose matchers require CompileMatchers.
func (d *Decoder) Names() Names {
	m := Names{Life: d.Uvarint(), Query: d.Uvarint(), Label: string(d.Bytes())}
	m.Shards, m.Request = d.SelectRequest()
	if len(d.B) > 0 {
		m.Request.LabelLimit = int(min(d.Uvarint(), math.MaxInt))
	}
	return m
}
