package pushgroups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	progressKey = "objects/push-repeats"
	// stageTimeout limits each read and write of a repeat, so that an unavailable shard does not stop the others.
	stageTimeout = 10 * time.Second
	batchSeries  = 10_000
	// logInterval is the minimum time between two warnings.
	logInterval = 10 * time.Minute
)

var progressTable = recordtable.JSON[progress](progressKey)

// Run calls Repeat until ctx is canceled. It must run on every node that can write.
func (s *Service) Run(ctx context.Context) {
	changed, stop := groupTable.Watch(s.o.Records)
	defer stop()

	var loggedAt time.Time
	for {
		hasGroups, err := s.Repeat(ctx)
		if err != nil && ctx.Err() == nil && s.o.Clock.Now().Sub(loggedAt) >= logInterval {
			s.o.Logger.Warn("failed to repeat samples of push groups; retrying", "err", err)
			loggedAt = s.o.Clock.Now()
		}

		if !hasGroups {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		if !clock.Sleep(ctx, s.o.Clock, s.schedule().untilNextStep(s.now())) {
			return
		}
	}
}

// Repeat stores the samples of all groups for the slots that are due. mayHaveGroups is false if it has found that there are none.
func (s *Service) Repeat(ctx context.Context) (mayHaveGroups bool, _ error) {
	done := progressTable.Get(s.o.Records, progressKey).Value
	slots := s.schedule().due(done, s.now())
	if len(slots) == 0 {
		return true, nil
	}
	if len(s.o.Records.Records(groupPrefix)) == 0 {
		return false, nil
	}

	// Outdated records would revive a deleted group, or replace a newer value.
	if err := withTimeout(ctx, s.sync); err != nil {
		return true, err
	}
	groups := s.load(groupPrefix)
	keys := s.newKeyMapper()
	last := slots[len(slots)-1]

	// The alerts on these series must continue even if some shards cannot be read.
	adoptErr := withTimeout(ctx, func(ctx context.Context) error { return s.adopt(ctx, groups, keys, done, last) })

	rejected, err := s.store(ctx, groups, keys, slots)
	if err == nil {
		err = withTimeout(ctx, func(ctx context.Context) error { return s.recordProgress(ctx, last) })
	}

	problems := []error{err, rejected, adoptErr}
	for _, g := range groups {
		problems = append(problems, g.err)
	}
	return true, errors.Join(problems...)
}

func withTimeout(ctx context.Context, stage func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stageTimeout)
	defer cancel()
	return stage(ctx)
}

// store writes the current values for some slots. rejected describes a series that the storage has rejected.
func (s *Service) store(ctx context.Context, groups []*group, keys keyMapper, slots []int64) (rejected, err error) {
	flush := func(b *model.Batch) {
		appendErr := withTimeout(ctx, func(ctx context.Context) error {
			res, err := s.append(ctx, b)
			if len(res.Rejected) > 0 {
				first := res.Rejected[0]
				rejected = fmt.Errorf("series %.300s: %w", model.UnsortedKeyLabels(b.Series[first.Series].Key), first.Err)
			}
			return err
		})
		err = errors.Join(err, appendErr)
	}

	c := s.schedule()
	b := &model.Batch{}
	for key, x := range newestValues(groups, keys) {
		if timestamps := c.after(x.pushedAt, slots); len(timestamps) > 0 {
			x.addTo(b, []byte(key), timestamps...)
		}
		if len(b.Series) == batchSeries {
			flush(b)
			b = &model.Batch{}
		}
	}

	flush(b)
	return rejected, err
}

// newestValues returns the values of all groups by stored key. If several groups have a series, the last push wins.
func newestValues(groups []*group, keys keyMapper) map[string]*series {
	newest := map[string]*series{}
	for _, g := range groups {
		for i := range g.series {
			x := &g.series[i]
			key := keys.storedKey(g, x)
			if other := newest[string(key)]; key != nil && (other == nil || x.pushedAt >= other.pushedAt) {
				newest[string(key)] = x
			}
		}
	}
	return newest
}

func (s *Service) recordProgress(ctx context.Context, slot int64) error {
	put, err := progressTable.Put(progressKey, progress{Slot: slot, Node: s.schedule().node})
	if err != nil {
		return err
	}
	return s.o.Records.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{put}})
}
