package embedded

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// Write stores samples, and returns when they are synced to disk. One call with many samples is much cheaper than many
// calls. Samples can be in any order. After an error other than [ErrRejected], it is safe to repeat the call with the
// same times.
//
// A series has one value per millisecond, and a later sample replaces it. To count events, write their total periodically.
func (db *DB) Write(ctx context.Context, samples ...Sample) error {
	if err := db.checkOpen(); err != nil {
		return err
	}

	var batch model.Batch
	var unnamed error
	now := time.Now()
	for _, s := range samples {
		if s.Name == "" {
			unnamed = fmt.Errorf("the sample with the labels %v has no Name", s.Labels)
			continue
		}
		if s.Time.IsZero() {
			s.Time = now
		}
		batch.Add(s.seriesLabels(), s.Time, s.Value)
	}

	result, err := db.core.Appender().Append(ctx, &batch)
	if err != nil {
		return err
	}
	if err := errors.Join(unnamed, result.Err()); err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return nil
}
