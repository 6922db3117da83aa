package embedded

import (
	"context"
	"errors"
	"fmt"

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

	var unnamed error
	named := make([]pendingSample, 0, len(samples))
	for _, s := range samples {
		if s.Name == "" {
			unnamed = fmt.Errorf("the sample with the labels %v has no Name", s.Labels)
			continue
		}
		named = append(named, pendingSample{series: s.seriesLabels(), time: s.Time, value: s.Value})
	}

	if err := db.timestamps.assign(ctx, named); err != nil {
		return err
	}

	var batch model.Batch
	var collision error
	for _, s := range named {
		if s.collides {
			collision = collisionError(s.series)
			continue
		}
		batch.Add(s.series, s.time, s.value)
	}

	result, err := db.core.Appender().Append(ctx, &batch)
	if err != nil {
		return err
	}
	if err := errors.Join(unnamed, collision, result.Err()); err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return nil
}

func collisionError(series labels.Labels) error {
	return fmt.Errorf("%v already has a sample in this millisecond; to count events, write their total periodically or use "+
		"Options.Gatherer; to replace a value, set Sample.Time", series)
}
