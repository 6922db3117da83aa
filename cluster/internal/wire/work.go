package wire

import (
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// WorkRequest is the body of rpc.KindWork, which evaluates a query fragment on some shards. A Timeout of 0 means no
// limit.
type WorkRequest struct {
	ID, Life uint64
	Timeout  time.Duration
	Shards   []int
	Request  []byte
}

func PutWork(w *WorkRequest) []byte {
	b := PutUvarints(nil, w.ID, w.Life, uint64(w.Timeout))
	return PutBytes(PutShards(b, w.Shards), w.Request)
}

func (d *Decoder) Work() *WorkRequest {
	w := &WorkRequest{ID: d.Uvarint(), Life: d.Uvarint(), Timeout: time.Duration(d.Uvarint()), Shards: d.Shards(), Request: d.Bytes()}
	if w.ID == 0 || w.Timeout < 0 || len(w.Request) > model.MaxExtendedFragmentRequest {
		d.Bad = true
	}
	return w
}
