package compat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestRetentionIsRecorded opens a directory again without its retention options, and then removes the limits.
func TestRetentionIsRecorded(t *testing.T) {
	t.Parallel()
	files := vfs.NewMem()
	rules := []model.RetentionRule{{Matchers: inRoom("attic"), Keep: 7 * day}}
	db := openEngine(t, "data", &engine.Options{FS: files, Retention: 30 * day, RetentionBytes: 1 << 30, RetentionRules: rules})
	require.NoError(t, db.Close())

	db = openEngine(t, "data", &engine.Options{FS: files})
	recorded := db.Retention()
	require.Equal(t, 30*day, recorded.Retention)
	require.EqualValues(t, 1<<30, recorded.Bytes)
	require.Len(t, recorded.Rules, 1)

	tenDaysAgo := time.Now().Add(-10 * day)
	require.NoError(t, db.Write(t.Context(), temperature("cellar"), tenDaysAgo, 12))
	require.ErrorIs(t, db.Write(t.Context(), temperature("attic"), tenDaysAgo, 21.5), model.ErrTooOld)

	require.NoError(t, db.SetRetentionRules(t.Context(), nil))
	require.Empty(t, db.Retention().Rules)

	require.NoError(t, db.SetRetention(t.Context(), engine.RetentionSettings{Retention: -1, Bytes: -1}))
	require.Negative(t, db.Retention().Retention)
	require.Negative(t, db.Retention().Bytes)
}

// TestRetentionReductionWaits sets a retention that would delete all samples.
func TestRetentionReductionWaits(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	require.NoError(t, db.SetRetention(t.Context(), engine.RetentionSettings{Retention: day}))
	require.EqualValues(t, 2, db.Stats().Withheld.Samples)
	require.Equal(t, []string{"attic", "cellar"}, rooms(t, db))
}
