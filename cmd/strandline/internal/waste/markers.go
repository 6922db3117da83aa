package waste

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// markInterval is the minimum pause between two searches for ended series on the node that changed a drop.
	markInterval = time.Second
	// standbyInterval is the same on the other nodes, which search too in case that node has failed.
	standbyInterval = 30 * time.Second
	// markPauseFactor is the pause after a search, as a multiple of its duration, up to maxMarkPause.
	markPauseFactor = 4
	// maxMarkPause takes priority over markPauseFactor, so slow searches run for more than 20% of the time. A change is
	// searched for only one lookback period, and a longer pause could skip that period and leave its series unmarked.
	maxMarkPause = time.Minute
	// markTimeout limits the search of one batch of metrics.
	markTimeout = time.Minute
	// markMetrics is the number of metrics that are searched together.
	markMetrics = 16
)

// MarkStaleSeries writes stale markers for the series that recent changes of drops have ended, until ctx is canceled.
func (s *Service) MarkStaleSeries(ctx context.Context) {
	var searched, logged, cleaned time.Time
	checkedResumed := false
	for pause := markInterval; clock.Sleep(ctx, clock.Real{}, pause); {
		pause = clock.UntilMultiple(time.Now(), markInterval)
		checkedResumed = checkedResumed || s.observeResumedDrops(ctx)
		changes := s.recentChanges()
		if len(changes) == 0 {
			searched = time.Now()
			if time.Since(cleaned) > time.Minute {
				cleaned = time.Now()
				s.deleteExpiredChanges(ctx)
			}
			continue
		}
		own := slices.ContainsFunc(changes, func(c dropChange) bool { return c.Node == s.o.Node.NodeName() })
		if !own && time.Since(searched) < standbyInterval {
			continue
		}
		start := time.Now()
		err := s.markEnded(ctx, changes)
		searched = time.Now()
		pause = min(max(markInterval, markPauseFactor*searched.Sub(start)), maxMarkPause)
		if err != nil && ctx.Err() == nil && time.Since(logged) > time.Minute {
			logged = time.Now()
			s.o.Logger.Warn("failed to write stale markers after a drop or its undo; until a retry succeeds, queries can count series twice "+
				"(logged at most once per minute)", "err", err)
		}
	}
}

// observeResumedDrops treats the drops that a restart may have resumed as changes. It returns false if it must be called again.
func (s *Service) observeResumedDrops(ctx context.Context) (done bool) {
	drops, loaded := s.o.Drops.current()
	if !loaded || len(drops) == 0 {
		return loaded
	}
	err := s.read(ctx, func(ctx context.Context) error {
		resumed, err := newTransition(drops, nil, time.Now(), s.lookback()).resumedDrops(ctx, s.o.Reader)
		s.o.Drops.observe(resumed)
		return err
	})
	return err == nil
}

// dropsInEffect returns the drops that are not suspended.
func (s *Service) dropsInEffect() ingest.Drops {
	set := ingest.Drops{}
	for _, d := range s.Drops() {
		if d.Suspended == "" {
			set[d.DropTarget] = true
		}
	}
	return set
}

// markEnded searches the affected metrics once. It continues after an error, and returns the first one.
func (s *Service) markEnded(ctx context.Context, changes []dropChange) error {
	t := newTransition(s.dropsInEffect(), changes, time.Now(), s.lookback())
	var metrics []string
	failure := s.read(ctx, func(ctx context.Context) (err error) {
		metrics, err = t.metrics(ctx, s.o.Reader)
		return err
	})
	for some := range slices.Chunk(metrics, markMetrics) {
		err := s.read(ctx, func(ctx context.Context) error {
			return t.markEnded(ctx, s.o.Reader, some, func(b *model.Batch) error { return s.storeMarkers(ctx, t.drops, b) })
		})
		if failure == nil {
			failure = err
		}
	}
	return failure
}

// read calls fn with a slot and the memory of the read budget.
func (s *Service) read(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	ctx, read, err := s.o.Query.Options().Budget.Admit(ctx, budget.Request{Client: "drops", What: "stale markers for drops"})
	if err != nil {
		return err
	}
	defer read.Close()
	return fn(ctx)
}

// storeMarkers stores markers that were computed for the given drops. It discards them if the drops have changed
// since, because their series may be receiving samples again.
func (s *Service) storeMarkers(ctx context.Context, drops ingest.Drops, b *model.Batch) error {
	if err := s.o.Drops.Confirm(ctx); err != nil {
		return err
	}
	if !maps.Equal(drops, s.dropsInEffect()) {
		return nil
	}
	res, err := s.o.Appender.Append(ctx, b)
	if err != nil {
		return err
	}
	return res.Err()
}
