package embedded

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Write stores samples, and returns when they are synced to disk. One call with many samples is much cheaper than many
// calls. Samples can be in any order. After an error other than [ErrRejected], it is safe to repeat the call with the
// same times.
//
// A series has one value per millisecond. A sample with a Time replaces the value at that time. A sample without one is
// rejected if its series already has a value in the current millisecond. To count events, write their total periodically.
func (db *DB) Write(ctx context.Context, samples ...Sample) error {
	if err := db.checkOpen(); err != nil {
		return err
	}

	w := db.writeBuffers.Get()
	defer db.recycle(w)

	unnamed := w.addNamed(samples)
	if err := db.timestamps.assign(ctx, w.pending); err != nil {
		return err
	}
	collision := w.fillBatch()

	result, err := db.core.Appender().Append(ctx, &w.batch)
	if err != nil {
		return err
	}
	if err := errors.Join(unnamed, collision, result.Err()); err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return nil
}

// writeBuffers is the memory of one call of Write.
type writeBuffers struct {
	keys    keyEncoder
	pending []pendingSample
	batch   model.Batch
}

// addNamed adds the samples that have a name to w.pending. It returns an error if there are others.
func (w *writeBuffers) addNamed(samples []Sample) (unnamed error) {
	w.pending = slices.Grow(w.pending, len(samples))
	for i := range samples {
		s := &samples[i]
		if s.Name == "" {
			unnamed = fmt.Errorf("the sample with the labels %v has no Name", s.Labels)
			continue
		}
		w.pending = append(w.pending, pendingSample{key: w.keys.encode(s), t: s.Time.UnixMilli(), hasTime: !s.Time.IsZero(), value: s.Value})
	}
	return unnamed
}

// fillBatch adds the pending samples that do not collide to w.batch. It returns an error if there are others.
func (w *writeBuffers) fillBatch() (collision error) {
	b := &w.batch
	for i := range w.pending {
		s := &w.pending[i]
		if s.collides {
			collision = collisionError(model.KeyLabels(s.key))
			continue
		}

		b.Series = append(b.Series, model.BatchSeries{Key: s.key, From: len(b.T), To: len(b.T) + 1})
		b.T = append(b.T, s.t)
		b.V = append(b.V, s.value)
	}
	return collision
}

// recycle keeps the buffers for another call.
func (db *DB) recycle(w *writeBuffers) {
	// Regular small writes would keep the buffers of one large write alive forever.
	const maxKeyBytes, maxSamples = 4 << 20, 32 << 10
	if cap(w.keys.keys) > maxKeyBytes || cap(w.pending) > maxSamples {
		return
	}

	w.keys.reset()
	clear(w.pending)
	w.pending = w.pending[:0]
	w.batch.Reset()
	db.writeBuffers.Put(w)
}

func collisionError(series labels.Labels) error {
	return fmt.Errorf("%v already has a sample in this millisecond; to count events, write their total periodically or use "+
		"Options.Gatherer; to replace a value, set Sample.Time", series)
}
