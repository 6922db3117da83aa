package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestRetentionDiskPercent(t *testing.T) {
	const gib, none = 1 << 30, -1
	type run struct {
		disk     int64
		percent  int
		explicit int64
		coldDir  string
		want     int64
	}
	for name, runs := range map[string][]run{
		"new store":        {{disk: 100 * gib, percent: 80, want: 80 * gib}},
		"existing store":   {{disk: 100 * gib, want: none}, {disk: 100 * gib, percent: 80, want: none}},
		"larger disk":      {{disk: 100 * gib, percent: 80, want: 80 * gib}, {disk: 200 * gib, percent: 80, want: 160 * gib}},
		"smaller disk":     {{disk: 100 * gib, percent: 80, want: 80 * gib}, {disk: 50 * gib, percent: 80, want: 80 * gib}},
		"explicit limit":   {{disk: 100 * gib, percent: 80, explicit: gib, want: gib}},
		"explicitly none":  {{disk: 100 * gib, percent: 80, explicit: none, want: none}},
		"tier added later": {{disk: 100 * gib, percent: 80, want: 80 * gib}, {disk: 100 * gib, percent: 80, coldDir: "cold", want: none}},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			for _, r := range runs {
				db, err := Open("data", &Options{FS: sizedDisk{mem, r.disk}, Clock: clock.NewManual(start), Shards: 1,
					RetentionDiskPercent: r.percent, RetentionBytes: r.explicit, ColdDir: r.coldDir})
				require.NoError(t, err)
				require.NoError(t, db.Maintain(t.Context()))

				require.Equal(t, r.want, db.Retention().Bytes)
				require.Empty(t, db.RetentionWarnings())
				require.NoError(t, db.Close())
			}
		})
	}
}

func TestRestoredStoreGetsNoDiskLimit(t *testing.T) {
	disk := sizedDisk{vfs.NewMem(), 100 << 30}
	now := clock.NewManual(start)
	db, err := Open("original", &Options{FS: disk, Clock: now, Shards: 1})
	require.NoError(t, err)
	require.NoError(t, db.Maintain(t.Context()))
	_, err = db.Append(t.Context(), pods("m", 0, 50, start))
	require.NoError(t, err)
	_, err = db.Backup(t.Context(), "b", &BackupOptions{Dir: "backups"})
	require.NoError(t, err)
	require.NoError(t, db.Close())

	_, err = Restore(t.Context(), disk, "backups/b", "data")
	require.NoError(t, err)
	db, err = Open("data", &Options{FS: disk, Clock: now, RetentionDiskPercent: 80})
	require.NoError(t, err)
	defer db.Close()

	now.Advance(2 * time.Hour)
	require.NoError(t, db.Maintain(t.Context()))
	require.Negative(t, db.Retention().Bytes)
}

// sharedDisk is a sizedDisk of which other programs leave only 10 GiB.
type sharedDisk struct{ sizedDisk }

func (sharedDisk) Free(string) (uint64, error) { return 10 << 30, nil }

func TestDiskLimitOmitsOtherData(t *testing.T) {
	db, err := Open("data", &Options{FS: sharedDisk{sizedDisk{vfs.NewMem(), 100 << 30}}, Shards: 1, RetentionDiskPercent: 80})
	require.NoError(t, err)
	defer db.Close()

	require.NoError(t, db.Maintain(t.Context()))
	require.InEpsilon(t, 8<<30, db.Retention().Bytes, 0.01)
}
