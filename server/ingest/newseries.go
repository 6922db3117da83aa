package ingest

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// recentPeriod is how far back the first search for the samples of a series goes, in milliseconds. Most series that exist
// have samples in it, so their history is not read.
const recentPeriod = 10 * 60_000

// AppendToNewSeries stores those samples of b whose series have had no sample since the start timestamp. Each entry of b
// must have one sample with a start timestamp. The samples are additions by the decoder, so the response does not count
// them. They are omitted if the storage cannot be searched.
func (r *Request) AppendToNewSeries(b *model.Batch) error {
	if r.source != liveHTTP {
		return nil
	}

	dropped := r.dropped
	_, err := r.runStages(&stagedBatch{Batch: b, onlyNewSeries: true})
	r.dropped = dropped
	return err
}

// newSeries is a series for which no sample has been found so far.
type newSeries struct {
	start   int64
	entries []int // in the batch
}

// omitExistingSeries is the stage for AppendToNewSeries.
func (r *Request) omitExistingSeries(ctx context.Context, w *stagedBatch) {
	if !w.onlyNewSeries || w.leftNothing {
		return
	}

	found, err := r.h.findNewSeries(ctx, w.Batch)
	if err != nil {
		r.h.o.Logger.DebugContext(ctx, "failed to check whether series are new", "err", err)
	}

	// All entries keep their positions, to which the results of the earlier stages refer.
	kept := *w.Batch
	kept.Series = slices.Clone(w.Series)
	for i := range kept.Series {
		s := &kept.Series[i]
		s.To = s.From
		s.HTo = s.HFrom
	}
	for _, s := range found {
		for _, i := range s.entries {
			kept.Series[i] = w.Series[i]
		}
	}

	w.Batch = &kept
	w.leftNothing = len(found) == 0
}

// findNewSeries returns the series of b that have no stored sample since their start, by their canonical keys.
func (h *Handler) findNewSeries(ctx context.Context, b *model.Batch) (map[string]*newSeries, error) {
	reader := h.storedSamples.Load()
	if reader == nil {
		return nil, model.ErrUnavailable
	}

	candidates, earliestStart := groupByKey(b)
	written := timeRangeOf(b, b.Series...)
	recent := model.TimeRange{MinT: written.MinT - recentPeriod, MaxT: written.MaxT + recentPeriod}
	earlier := model.TimeRange{MinT: earliestStart, MaxT: recent.MinT}

	ctx, cancel := context.WithTimeout(ctx, checkReadTimeout)
	defer cancel()
	cols := model.Columns{Context: ctx}
	for _, within := range []model.TimeRange{recent, earlier} {
		if len(candidates) == 0 || within.MinT > within.MaxT {
			break
		}

		existing := map[*newSeries]bool{}
		err := eachStored(ctx, *reader, candidates, within, func(stored model.Series, s *newSeries) error {
			cols.Reset()
			err := stored.Read(&cols)

			// Samples before the start are from an earlier process with the same labels.
			if slices.ContainsFunc(appendHistogramTimes(cols.T, cols.Hist), func(t int64) bool { return t >= s.start }) {
				existing[s] = true
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(candidates, func(_ string, s *newSeries) bool { return existing[s] })
	}
	return candidates, nil
}

// groupByKey returns the valid series of a batch for AppendToNewSeries, and the earliest of their starts.
func groupByKey(b *model.Batch) (byKey map[string]*newSeries, earliestStart int64) {
	byKey = map[string]*newSeries{}
	earliestStart = math.MaxInt64
	for i, s := range b.Series {
		key := canonicalOrNil(s.Key)
		if key == nil || sampleCount(s) == 0 {
			continue
		}

		var start int64
		if s.To > s.From {
			start = temporality.Start(b.StartAt(s.From))
		} else {
			start = temporality.Start(b.Hist[s.HFrom].ST)
		}
		earliestStart = min(earliestStart, start)

		group := byKey[string(key)]
		if group == nil {
			group = &newSeries{start: start}
			byKey[string(key)] = group
		}
		group.start = min(group.start, start)
		group.entries = append(group.entries, i)
	}
	return byKey, earliestStart
}
