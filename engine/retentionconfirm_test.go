package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

func keepDays(days time.Duration) RetentionSettings {
	return RetentionSettings{Retention: days * oneDay}
}

func newWorldOf50Days(t *testing.T) *ruleWorld {
	w := newRuleWorld(t, 100*oneDay)
	w.fill(50)
	return w
}

// reload changes the settings, and reports whether they wait for a confirmation.
func (w *ruleWorld) reload(s RetentionSettings) (waits bool) {
	w.t.Helper()
	w.must(w.SetRetention(w.t.Context(), s))
	return w.Stats().Withheld != nil
}

func TestLargeReductionWaitsForConfirmation(t *testing.T) {
	typo := RetentionSettings{Retention: 6 * time.Minute}
	for _, full := range []bool{false, true} {
		t.Run(fmt.Sprint("full=", full), func(t *testing.T) {
			w := newWorldOf50Days(t)
			if full {
				w.opts.MinFreeBytes = roomWanted
				w.mem.SetFree(roomWanted / 2)
			}
			for range 3 {
				w.restartWith(typo)
				w.after(10 * oneDay)
				require.Equal(t, &Withheld{Samples: 150}, w.Stats().Withheld)
				require.Equal(t, full, w.Stats().ReadOnly)
				w.has(50, 50, 50)
			}

			w.must(w.ConfirmRetention(t.Context()))
			w.has(0, 0, 0)
			require.Nil(t, w.Stats().Withheld)
		})
	}
}

func TestPolicyInEffectAppliesWhileReductionWaits(t *testing.T) {
	w := newRuleWorld(t, 50*oneDay)
	w.fill(50)
	require.True(t, w.reload(keepDays(10)))
	require.True(t, w.write("a", 49*oneDay))
	require.False(t, w.write("a", 50*oneDay+time.Minute))

	w.after(13 * time.Hour)
	w.has(50, 49, 49)
}

func TestSmallReductionNeedsNoConfirmation(t *testing.T) {
	w := newWorldOf50Days(t)
	require.False(t, w.reload(keepDays(60)), "it deletes nothing")
	require.False(t, w.reload(keepDays(46)))
	w.has(46, 46, 46)
}

func TestChainOfSmallReductionsWaits(t *testing.T) {
	w := newWorldOf50Days(t)
	require.False(t, w.reload(keepDays(48)))
	require.False(t, w.reload(keepDays(46)))
	w.restartWith(keepDays(44))
	require.NotNil(t, w.Stats().Withheld)
	w.has(46, 46, 46)

	w.confirm()
	require.False(t, w.reload(keepDays(42)), "a confirmation starts a new chain")
	w.has(42, 42, 42)
}

func TestShareIsComputedPerRule(t *testing.T) {
	withRule := func(keep time.Duration) RetentionSettings {
		return RetentionSettings{Retention: 100 * oneDay, Rules: ruleList(keepRule("rare", keep))}
	}
	w := newWorldOf50Days(t)
	require.True(t, w.write("rare", 40*oneDay))
	require.True(t, w.reload(withRule(oneDay)), "a new rule")

	require.False(t, w.reload(withRule(5*year)))
	require.True(t, w.write("rare", year))
	require.True(t, w.reload(RetentionSettings{Retention: 100 * oneDay, Rules: ruleList()}), "a removed rule")
	require.Equal(t, &Withheld{Samples: 1}, w.Stats().Withheld)
}

func TestReductionOfSparseHistoryWaits(t *testing.T) {
	w := newRuleWorld(t, 2*year)
	w.fill(10)
	require.True(t, w.write("a", year))
	require.True(t, w.reload(keepDays(14)))
	require.Equal(t, &Withheld{Samples: 1}, w.Stats().Withheld)
}

func TestRetentionOfMinutesWaitsOnNewServer(t *testing.T) {
	for _, o := range []Options{
		{Retention: 6 * time.Minute},
		{RetentionRules: ruleList(keepRule("later", 18*time.Minute))},
	} {
		o.FS = vfs.NewMem()
		o.LongRunning = true
		db, err := Open("data", &o)
		require.NoError(t, err)
		require.NoError(t, db.Maintain(t.Context()))
		require.NotNil(t, db.Stats().Withheld)
		require.Negative(t, db.Retention().Retention)
		require.Empty(t, db.Retention().Rules)

		require.NoError(t, db.ConfirmRetention(t.Context()))
		require.Nil(t, db.Stats().Withheld)
		require.Len(t, db.Retention().Rules, len(o.RetentionRules))
		require.NoError(t, db.Close())
	}
}

func TestReductionOfYoungStoreWaits(t *testing.T) {
	w := newRuleWorld(t, 0)
	require.True(t, w.write("a", 20*time.Minute))
	require.True(t, w.reload(RetentionSettings{Retention: 6 * time.Minute}))
}

func TestConfirmationAppliesOnlyToTheChangeThatWasShown(t *testing.T) {
	w := newWorldOf50Days(t)
	seen, err := w.ConfirmReduction(t.Context(), "")
	require.NoError(t, err)
	require.Empty(t, seen.ID)

	require.True(t, w.reload(keepDays(10)))
	seen, err = w.ConfirmReduction(t.Context(), "")
	require.NoError(t, err)
	for _, other := range []RetentionSettings{keepDays(5), keepDays(100)} {
		w.reload(other)
		_, err = w.ConfirmReduction(t.Context(), seen.ID)
		require.ErrorIs(t, err, model.ErrConflict)
		w.has(50, 50, 50)
	}

	require.True(t, w.reload(keepDays(10)))
	w.confirm()
	require.False(t, w.reload(keepDays(100)))
	w.fill(50)
	require.True(t, w.reload(keepDays(10)), "the same reduction again")
}

// Release 0.8.0 records a policy without a confirmation if every report has its settings.
func TestWaitingReductionIsHiddenFromOlderNodes(t *testing.T) {
	w := newWorldOf50Days(t)
	require.True(t, w.reload(keepDays(10)))
	require.Zero(t, w.retention.Report().Settings)

	w.confirm()
	require.Equal(t, 10*oneDay, w.retention.Report().Settings.Retention)
}

func TestOverdueSamplesAfterDowntime(t *testing.T) {
	for name, c := range map[string]struct {
		server   bool
		downDays int
		waits    bool
	}{
		"server, short downtime": {server: true, downDays: 30},
		"server, long downtime":  {server: true, downDays: 45, waits: true},
		"program":                {downDays: 45},
	} {
		t.Run(name, func(t *testing.T) {
			w := newRuleWorld(t, 50*oneDay)
			w.fill(50)
			w.after(time.Minute)
			w.close()
			w.clock.Advance(time.Duration(c.downDays-1) * oneDay)
			w.opts.LongRunning = c.server
			w.open()
			w.after(time.Minute)
			w.after(oneDay) // until the clock is trusted

			require.Equal(t, c.waits, w.Stats().Withheld != nil)
			if c.waits {
				w.after(2 * time.Hour)
				w.has(50, 50, 50)
				w.confirm()
			}
			left := 50 - c.downDays
			w.has(left, left, left)
		})
	}
}

func TestWithheldRecountsAfterLackOfMemory(t *testing.T) {
	reads := budget.New(budget.Options{Bytes: 64 << 20})
	w := newRetentionWorld(t, Options{Budget: reads})
	w.hours(30)
	w.append(pods("old", 0, 2000, w.clock.Now().Add(-20*time.Hour)))
	reads.SetCapacity(1, 1)
	require.NoError(t, w.SetRetention(t.Context(), RetentionSettings{Retention: 6 * time.Minute}))
	require.True(t, w.Stats().Withheld.Incomplete)

	reads.SetCapacity(64<<20, 64<<20)
	w.clock.Advance(10 * time.Minute)
	w.maintain()
	require.False(t, w.Stats().Withheld.Incomplete)
	require.EqualValues(t, 2030, w.Stats().Withheld.Samples)
}
