package ingest

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// checkReadTimeout limits how long a slow read can delay a write. The write then proceeds without the check.
const checkReadTimeout = 2 * time.Second

// CompareWithStored enables the checks for series with several senders and for new series. r must read all shards, without
// merging HA pairs.
func (h *Handler) CompareWithStored(r model.Reader) { h.storedSamples.Store(&r) }

// eachStored visits the series of r whose canonical keys are in wanted, which must not be empty.
func eachStored[T any](ctx context.Context, r model.Reader, wanted map[string]T, within model.TimeRange, visit func(model.Series, T) error) error {
	matchers, err := MatchersFor(slices.Collect(maps.Keys(wanted)))
	if err != nil {
		return err
	}

	req := &model.SelectRequest{MinT: within.MinT, MaxT: within.MaxT, Matchers: matchers}
	streams, err := model.SelectStored(ctx, r, []*model.SelectRequest{req})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)

	var key []byte
	return streams[0].EachPiece(ctx, req, func(list []model.Series) error {
		for _, stored := range list {
			key = model.AppendKey(key[:0], stored.Labels())
			x, isWanted := wanted[string(key)]
			if !isWanted {
				continue
			}
			if err := visit(stored, x); err != nil {
				return err
			}
		}
		return nil
	})
}

// timeRangeOf returns the range of the samples of some series of a batch. It is bounded, so that adding a margin cannot overflow.
func timeRangeOf(b *model.Batch, series ...model.BatchSeries) model.TimeRange {
	const limit = 1 << 61 // beyond all stored samples
	r := model.TimeRange{MinT: limit, MaxT: -limit}
	include := func(t int64) {
		r.MinT = min(r.MinT, max(t, -limit))
		r.MaxT = max(r.MaxT, min(t, limit))
	}
	for _, s := range series {
		for _, t := range b.T[s.From:s.To] {
			include(t)
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			include(h.T)
		}
	}
	return r
}
