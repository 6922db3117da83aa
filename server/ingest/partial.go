package ingest

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// PartialAppender omits the series of unavailable shards from each batch. It is for writers that cannot buffer samples:
// a write that includes such a shard would wait for it and then fail, which delays the writes that could succeed.
type PartialAppender struct {
	Next Appender
	// Unavailable returns a function that reports whether the series with a key belongs to a shard without a quorum,
	// or nil if there is no such shard. It must not block. See cluster.Node.UnavailableSeries.
	Unavailable func() func(key []byte) bool
	// StoredKey returns the key under which Next stores a series, or nil if Next drops it. If it is nil, Next does not
	// change keys.
	StoredKey func(key []byte) []byte
}

// Append stores a batch, and lists the omitted series as rejected with ErrNoQuorum. It does not modify the batch.
func (a PartialAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	isUnavailable := a.Unavailable()
	if isUnavailable == nil {
		return a.Next.Append(ctx, b)
	}
	available := *b
	available.Series = nil
	var positions []int
	var omitted []model.Rejection
	for i, s := range b.Series {
		key := s.Key
		if a.StoredKey != nil {
			key = a.StoredKey(key)
		}
		if key != nil && isUnavailable(key) {
			omitted = append(omitted, model.Rejection{Series: i, Err: ErrNoQuorum})
			continue
		}
		available.Series = append(available.Series, s)
		positions = append(positions, i)
	}
	res, err := a.Next.Append(ctx, &available)
	if err != nil {
		return model.AppendResult{}, err
	}
	for i := range res.Rejected {
		res.Rejected[i].Series = positions[res.Rejected[i].Series]
	}
	res.Rejected = append(res.Rejected, omitted...)
	slices.SortFunc(res.Rejected, func(x, y model.Rejection) int { return cmp.Compare(x.Series, y.Series) })
	return res, nil
}
