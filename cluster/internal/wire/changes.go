package wire

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// MaxChangedRanges limits the time ranges in one response. The oldest are merged to stay within it.
const MaxChangedRanges = 1024

// ChangesRequest asks one node for the changes of some of its replicas.
type ChangesRequest struct {
	Life                 uint64 // of the node
	ShardCount           int    // in the layout of the read
	Shards               []int
	model.ChangesRequest // Since is nil, or has one revision per element of shards
}

func PutChangesRequest(r *ChangesRequest) []byte {
	b := PutShards(PutUvarints(nil, r.Life, uint64(r.ShardCount)), r.Shards)
	b = PutBytes(putTimeRange(b, r.Within), r.Label)
	return PutUvarints(PutBool(b, r.Since != nil), r.Since...)
}

func (d *Decoder) ChangesRequest() *ChangesRequest {
	r := &ChangesRequest{Life: d.Uvarint(), ShardCount: d.Count(), Shards: d.Shards()}
	r.Within, r.Label = d.timeRange(), string(d.Bytes())
	if d.Bool() {
		r.Since = d.revision(len(r.Shards))
	}
	return r
}

func PutChanges(c *model.Changes) []byte {
	b := PutUvarints(PutBool(nil, c.Labelled), c.Revision...)
	for _, r := range c.Times {
		b = putTimeRange(b, r)
	}
	return b
}

// Changes decodes the response to a request for the given number of shards.
func (d *Decoder) Changes(shards int) *model.Changes {
	c := &model.Changes{Labelled: d.Bool(), Revision: d.revision(shards)}
	for len(d.B) > 0 && len(c.Times) < MaxChangedRanges {
		c.Times = append(c.Times, d.timeRange())
	}
	return c
}

func (d *Decoder) revision(shards int) model.Revision {
	r := make(model.Revision, shards)
	for i := range r {
		r[i] = d.Uvarint()
	}
	return r
}

func putTimeRange(b []byte, r model.TimeRange) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, r.MinT), r.MaxT)
}

func (d *Decoder) timeRange() model.TimeRange {
	return model.TimeRange{MinT: d.Varint(), MaxT: d.Varint()}
}

// MergeRanges returns at most limit sorted, disjoint ranges that cover the given ones. It reuses their memory.
func MergeRanges(ranges []model.TimeRange, limit int) []model.TimeRange {
	slices.SortFunc(ranges, func(a, b model.TimeRange) int { return cmp.Compare(a.MinT, b.MinT) })
	out := ranges[:0]
	for _, r := range ranges {
		if last := len(out) - 1; last >= 0 && r.MinT <= out[last].MaxT {
			out[last].MaxT = max(out[last].MaxT, r.MaxT)
		} else {
			out = append(out, r)
		}
	}
	if extra := len(out) - limit; extra > 0 {
		out[extra].MinT = out[0].MinT
		return out[extra:]
	}
	return out
}
