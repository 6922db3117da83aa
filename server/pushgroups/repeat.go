package pushgroups

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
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
	batchBytes   = 1 << 20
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
		hasWork, err := s.Repeat(ctx)
		if err != nil && ctx.Err() == nil && s.o.Clock.Now().Sub(loggedAt) >= logInterval {
			s.o.Logger.Warn("failed to repeat samples of push groups; retrying", "err", err)
			loggedAt = s.o.Clock.Now()
		}

		if !hasWork {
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

// Repeat stores the samples of all groups for the slots that are due. hasWork is false if no further call is needed until
// a group is pushed.
func (s *Service) Repeat(ctx context.Context) (hasWork bool, _ error) {
	if _, anyLacks := s.o.Node.PushGroupSupport(); anyLacks {
		return true, withTimeout(ctx, s.deleteAll)
	}

	isRecorded, supportErr := s.recordSupport(ctx)
	if s.usage.refresh(s.records) == 0 {
		return !isRecorded, supportErr
	}

	done := progressTable.Get(s.o.Records, progressKey).Value
	slots := s.schedule().due(done, s.now())
	if len(slots) == 0 {
		return true, supportErr
	}

	// Outdated records would revive a deleted group, or replace a newer value.
	if err := withTimeout(ctx, s.o.Node.SyncMetadata); err != nil {
		return true, err
	}

	skipped, err := s.store(ctx, slots)
	if err == nil {
		err = withTimeout(ctx, func(ctx context.Context) error { return s.recordProgress(ctx, slots[len(slots)-1]) })
	}
	return true, errors.Join(err, skipped)
}

func withTimeout(ctx context.Context, stage func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stageTimeout)
	defer cancel()
	return stage(ctx)
}

// store writes the current values for some slots. skipped describes a corrupt group, and a series that the storage has rejected.
func (s *Service) store(ctx context.Context, slots []int64) (skipped, err error) {
	var rejected error
	flush := func(b *model.Batch) {
		appendErr := withTimeout(ctx, func(ctx context.Context) error {
			res, err := s.append(ctx, b)
			if len(res.Rejected) > 0 {
				first := res.Rejected[0]
				rejected = fmt.Errorf("series %.300s: %w", model.KeyLabels(b.Series[first.Series].Key), first.Err)
			}
			return err
		})
		err = errors.Join(err, appendErr)
	}

	c := s.schedule()
	b := &model.Batch{}
	size := 0
	corrupt := s.eachNewestValue(func(key []byte, x *series) {
		if timestamps := c.after(x.pushedAt, slots); len(timestamps) > 0 {
			x.addTo(b, key, timestamps...)
			size += len(key) + len(x.histogram)*len(timestamps)
		}
		if len(b.Series) == batchSeries || size >= batchBytes {
			flush(b)
			b = &model.Batch{}
			size = 0
		}
	})

	flush(b)
	return errors.Join(rejected, corrupt), err
}

// eachNewestValue visits each stored key once. If several groups have a series, the last push wins. It decodes the groups twice,
// so that it retains only a hash and a time per series. The error describes a corrupt group.
func (s *Service) eachNewestValue(visit func(key []byte, x *series)) error {
	records := s.records()
	keys := s.newKeyMapper()
	seed := maphash.MakeSeed()

	lastPush := map[uint64]int64{}
	_ = s.eachValue(records, keys, func(key []byte, x *series) { // The second pass returns the same error.
		id := maphash.Bytes(seed, key)
		lastPush[id] = max(lastPush[id], x.pushedAt)
	})

	return s.eachValue(records, keys, func(key []byte, x *series) {
		id := maphash.Bytes(seed, key)
		if pushedAt, isPending := lastPush[id]; isPending && pushedAt == x.pushedAt {
			delete(lastPush, id)
			visit(key, x)
		}
	})
}

// eachValue visits the series that are repeated, with their stored keys. The error describes a corrupt group.
func (s *Service) eachValue(records []model.Record, keys keyMapper, visit func(key []byte, x *series)) (corrupt error) {
	for _, r := range records {
		g := groupOf(r)
		if g.err != nil {
			corrupt = g.err
		}

		// The scope of a removed team can now belong to another one.
		if g.Team != "" && s.o.IsTeamRemoved(g.Team) {
			continue
		}

		for i := range g.series {
			if key := keys.storedKey(g, &g.series[i]); key != nil {
				visit(key, &g.series[i])
			}
		}
	}
	return corrupt
}

func (s *Service) recordProgress(ctx context.Context, slot int64) error {
	put, err := progressTable.Put(progressKey, progress{Slot: slot, Node: s.schedule().node})
	if err != nil {
		return err
	}
	return s.o.Records.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{put}})
}
