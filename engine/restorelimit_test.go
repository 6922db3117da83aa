package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestRestoredCopyKeepsHistory starts a restored copy with a sequence of size limits, of which all but generous are
// exceeded. Only a confirmation deletes samples.
func TestRestoredCopyKeepsHistory(t *testing.T) {
	const unset, none, smaller, original, larger, generous = 0, -1, 70, 72, 75, 1 << 30
	for name, c := range map[string]struct {
		recorded int64 // in the backup
		starts   []int64
		warns    bool // of the suspension, which ends if the blocks fit
	}{
		"no settings":               {original, []int64{unset}, true},
		"smaller from the start":    {original, []int64{smaller}, true},
		"raised and reverted":       {original, []int64{original, larger, original}, true},
		"larger first":              {original, []int64{larger, original}, true},
		"inspected without a limit": {original, []int64{none, original}, true},
		"backup without a limit":    {none, []int64{unset, original}, true},
		"lowering canceled":         {original, []int64{original, smaller, original}, true},
		"lowered":                   {original, []int64{original, smaller}, true},
		"generous first":            {original, []int64{generous, original}, false},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, now := vfs.NewMem(), clock.NewManual(start)
			open := func(dir string, limit int64) *DB {
				db, err := Open(dir, &Options{FS: fsys, Clock: now, Shards: 1, Retention: -1, RetentionBytes: limit, MinFreeBytes: -1, SegmentBytes: 8192})
				require.NoError(t, err)
				require.NoError(t, db.Maintain(t.Context()))
				return db
			}
			samplesAfter := func(db *DB, d time.Duration) int {
				now.Advance(d)
				require.NoError(t, db.Maintain(t.Context()))
				samples, _, err := everything(t, db, false)
				require.NoError(t, err)
				return len(samples)
			}
			db := open("/original", c.recorded)
			_, err := db.Append(t.Context(), pods("m", 0, 50, start))
			require.NoError(t, err)
			require.NoError(t, db.Flush(t.Context()))
			_, err = db.Backup(t.Context(), "b", &BackupOptions{Dir: "/backups"})
			require.NoError(t, err)
			require.NoError(t, db.Close())
			_, err = Restore(t.Context(), fsys, "/backups/b", "/copy")
			require.NoError(t, err)
			now.Advance(time.Hour)

			for _, limit := range c.starts {
				require.NoError(t, db.Close())
				db = open("/copy", limit)
				require.Equal(t, 50, samplesAfter(db, time.Hour), "limit %d", limit)
			}
			defer db.Close()
			require.Equal(t, 50, samplesAfter(db, 2*time.Hour))
			if c.warns {
				require.Contains(t, fmt.Sprint(db.RetentionWarnings()), "is suspended")
			} else {
				require.NotNil(t, db.Stats().Withheld)
			}

			require.NoError(t, db.ConfirmRetention(t.Context()))
			require.Zero(t, samplesAfter(db, time.Minute))
		})
	}
}
