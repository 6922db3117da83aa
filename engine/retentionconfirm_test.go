package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/shard/model"
)

// confirm confirms the change to some settings, as the command does.
func (w *ruleWorld) confirm(s RetentionSettings) {
	w.t.Helper()
	seen, err := w.ConfirmRetention(w.t.Context(), s, "")
	require.NoError(w.t, err)
	require.NotEmpty(w.t, seen.ID)

	_, err = w.ConfirmRetention(w.t.Context(), s, seen.ID)
	require.NoError(w.t, err)
}

// reduce applies settings that have a grace period, and reports whether it is confirmed.
func (w *ruleWorld) reduce(s RetentionSettings) bool {
	w.t.Helper()
	w.restartWith(s)
	w.after(time.Minute)
	require.NotNil(w.t, w.Stats().Withheld)
	return w.RetentionConfirmed()
}

func keepDays(days time.Duration) RetentionSettings {
	return RetentionSettings{Retention: days * oneDay}
}

func newWorldOf50Days(t *testing.T) *ruleWorld {
	w := newRuleWorld(t, 100*oneDay)
	w.fill(50)
	w.must(w.Flush(t.Context()))
	return w
}

func TestConfirmationKeepsGracePeriod(t *testing.T) {
	w := newWorldOf50Days(t)
	w.confirm(keepDays(10))
	w.afterGracePeriod()
	w.has(50, 50, 50)

	require.True(t, w.reduce(keepDays(10)))
	w.confirm(keepDays(5))
	require.True(t, w.reduce(keepDays(10)), "a running period must stay confirmed after a restart and another confirmation")
	w.has(50, 50, 50)

	w.after(retention.GraceDuration)
	w.has(10, 10, 10)
}

func TestConfirmationAppliesOnlyToItsChange(t *testing.T) {
	withRule := RetentionSettings{Retention: 10 * oneDay, Rules: ruleList(keepRule("a", oneDay))}
	withLimit := func(bytes int64) RetentionSettings { return RetentionSettings{Retention: 10 * oneDay, Bytes: bytes} }
	for name, c := range map[string]struct {
		confirmed, applied RetentionSettings
		want               bool
	}{
		"shorter retention": {keepDays(10), keepDays(9), false},
		"longer retention":  {keepDays(10), keepDays(11), false},
		"added rule":        {keepDays(10), withRule, false},
		"same rule":         {withRule, withRule, true},
		"added limit":       {keepDays(10), withLimit(100), false},
		"smaller limit":     {withLimit(100), withLimit(99), false},
		"larger limit":      {withLimit(100), withLimit(101), true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldOf50Days(t)
			w.confirm(c.confirmed)
			require.Equal(t, c.want, w.reduce(c.applied))
		})
	}
}

func TestConfirmationAppliesOnce(t *testing.T) {
	w := newWorldOf50Days(t)
	require.False(t, w.reduce(keepDays(10)))
	w.confirm(keepDays(10))
	require.True(t, w.RetentionConfirmed())

	w.restartWith(keepDays(100))
	w.after(time.Minute)
	require.False(t, w.reduce(keepDays(10)))
}

func TestConfirmationExpires(t *testing.T) {
	w := newWorldOf50Days(t)
	w.confirm(keepDays(10))
	for range 25 {
		w.after(time.Hour)
	}
	require.False(t, w.reduce(keepDays(10)))
}

func TestConfirmationRequiresIDOfChange(t *testing.T) {
	w := newWorldOf50Days(t)
	for _, s := range []RetentionSettings{{}, keepDays(100), keepDays(200)} {
		seen, err := w.ConfirmRetention(t.Context(), s, "")
		require.NoError(t, err)
		require.Empty(t, seen.ID, "%v is no reduction", s)
	}

	seen, err := w.ConfirmRetention(t.Context(), keepDays(10), "")
	require.NoError(t, err)
	_, err = w.ConfirmRetention(t.Context(), keepDays(5), seen.ID)
	require.ErrorIs(t, err, model.ErrConflict)
	require.False(t, w.reduce(keepDays(10)))
}

func TestConfirmationAfterRestore(t *testing.T) {
	w := newWorldOf50Days(t)
	w.confirm(keepDays(10))
	_, err := w.Backup(t.Context(), "b", &BackupOptions{Dir: "/backups"})
	require.NoError(t, err)
	_, err = Restore(t.Context(), w.mem, "/backups/b", "/copy")
	require.NoError(t, err)

	w.dir = "/copy"
	require.False(t, w.reduce(keepDays(10)), "the restore may be meant to undo the reduction")

	// The restore has suspended the size limit, so a lower one has its own grace period.
	limited := func(bytes int64) RetentionSettings { return RetentionSettings{Retention: 100 * oneDay, Bytes: bytes} }
	w.restartWith(limited(72))
	w.after(time.Minute)
	w.restartWith(limited(70))
	w.after(time.Minute)
	_, _, deleting := w.RetentionWarningsByKind()
	require.Len(t, deleting, 1)
	require.False(t, w.RetentionConfirmed())

	w.confirm(limited(70))
	require.True(t, w.RetentionConfirmed())
}
