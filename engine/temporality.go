package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// temporalityLevel tracks the attempts to raise the feature level for samples with a temporality. The first write that has
// one waits for an attempt. If that fails, a background task repeats it, so that no later write waits.
type temporalityLevel struct {
	first   sync.Once
	failure atomic.Pointer[string] // the reason why the last attempt failed, if it did
}

// prepareTemporality returns the batch to store in place of b, which it does not modify.
func (db *DB) prepareTemporality(ctx context.Context, b *model.Batch) (*model.Batch, error) {
	hasRecorded, hasDeltas := scanTemporality(b)
	if !hasRecorded {
		return b, nil
	}
	if hasDeltas {
		if _, err := db.describe(ctx, db.undeclaredDeltas(b)); err != nil {
			return nil, err
		}
	}
	if !db.recordsTemporality() {
		db.temporality.first.Do(func() { db.raiseTemporalityLevel(ctx) })
	}
	if !db.recordsTemporality() {
		return withoutTemporality(b), nil
	}
	return b, nil
}

// prepareTemporalityEarly is prepareTemporality while the DB is opening, when it cannot change the metadata or the level.
func (db *DB) prepareTemporalityEarly(b *model.Batch) (*model.Batch, error) {
	hasRecorded, hasDeltas := scanTemporality(b)
	if hasDeltas && len(db.undeclaredDeltas(b)) > 0 {
		return nil, errNotEarly
	}
	if hasRecorded && !db.recordsTemporality() {
		return withoutTemporality(b), nil
	}
	return b, nil
}

// recordsTemporality reports whether samples are stored with their temporality. A node of a cluster raises its own level
// only after all nodes have confirmed that they support it.
func (db *DB) recordsTemporality() bool { return db.set.Level() >= LevelWebhooksAndTemporality }

// retryTemporalityLevel is the background task of temporalityLevel.
func (db *DB) retryTemporalityLevel(ctx context.Context) error {
	if db.temporality.failure.Load() != nil && !db.recordsTemporality() {
		db.raiseTemporalityLevel(ctx)
	}
	return nil
}

func (db *DB) raiseTemporalityLevel(ctx context.Context) {
	err := db.requireLevel(ctx, LevelWebhooksAndTemporality)
	if err == nil {
		return
	}
	reason := err.Error()
	previous := db.temporality.failure.Swap(&reason)
	if ctx.Err() == nil && (previous == nil || *previous != reason) {
		db.opts.Logger.Info("samples are stored without their temporality until the feature level can be raised",
			"level", LevelWebhooksAndTemporality, "reason", reason)
	}
}

// scanTemporality reports whether any sample of a batch has a temporality, and whether any is a delta.
func scanTemporality(b *model.Batch) (hasRecorded, hasDeltas bool) {
	var kinds uint // a bit per kind
	for _, st := range b.ST {
		kinds |= 1 << temporality.Of(st)
	}
	for i := range b.Hist {
		kinds |= 1 << temporality.Of(b.Hist[i].ST)
	}
	for _, e := range b.Exemplars {
		if e.IsSummary() {
			kinds |= 1 << temporality.Of(e.Summary().ST)
		}
	}
	return kinds&^(1<<temporality.Unrecorded) != 0, kinds&(1<<temporality.Delta) != 0
}

func withoutTemporality(b *model.Batch) *model.Batch {
	plain := *b
	plain.ST = temporality.AppendStarts(make([]int64, 0, len(b.ST)), b.ST)
	plain.Hist = slices.Clone(b.Hist)
	for i := range plain.Hist {
		plain.Hist[i].ST = temporality.Start(plain.Hist[i].ST)
	}
	plain.Exemplars = slices.Clone(b.Exemplars)
	for i, e := range plain.Exemplars {
		if !e.IsSummary() {
			continue
		}
		if s := e.Summary(); len(s.T) > 0 {
			s.ST = temporality.Start(s.ST)
			plain.Exemplars[i] = s.Exemplar()
		}
	}
	return &plain
}

// undeclaredDeltas returns the metadata that the metrics with deltas in a batch lack. Without it, a query could
// miss the deltas among chunks that it does not decode.
func (db *DB) undeclaredDeltas(b *model.Batch) (missing []model.Metadata) {
	var previous []byte
	checked := map[string]bool{}
	for i := range b.Series {
		name := model.KeyValue(b.Series[i].Key, "__name__")
		if string(name) == string(previous) || b.CheckSeries(i) != nil || !seriesHasDeltas(b, &b.Series[i]) {
			continue
		}
		previous = name
		if checked[string(name)] {
			continue
		}
		metric := string(name)
		checked[metric] = true
		family, found := temporality.HistogramFamily(metric)
		if !found || family == "" {
			family = metric
		}
		if !db.meta.DeclaresDeltas(metric) && !db.meta.DeclaresDeltas(family) {
			missing = append(missing, model.Metadata{Metric: family, Type: temporality.DeltaType})
		}
	}
	return missing
}

func seriesHasDeltas(b *model.Batch, s *model.BatchSeries) bool {
	isDelta := func(h model.HistogramSample) bool { return temporality.IsDelta(h.ST) }
	return len(b.ST) > 0 && slices.ContainsFunc(b.ST[s.From:s.To], temporality.IsDelta) || slices.ContainsFunc(b.Hist[s.HFrom:s.HTo], isDelta)
}
