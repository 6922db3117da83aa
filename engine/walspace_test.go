package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// sizedDisk is a file system whose free space is its capacity minus the size of its files.
type sizedDisk struct {
	vfs.FS
	capacity int64
}

func (d sizedDisk) Capacity(dir string) (uint64, error) {
	if dir != "." {
		return 0, fs.ErrNotExist
	}
	return uint64(d.capacity), nil
}

func (d sizedDisk) Free(string) (uint64, error) {
	return uint64(max(0, d.capacity-d.used("data"))), nil
}

func (d sizedDisk) used(name string) (bytes int64) {
	info, err := d.Stat(name)
	if err != nil {
		return 0
	}
	if !info.IsDir() {
		return info.Size()
	}

	children, _ := d.List(name) // It can have been deleted.
	for _, child := range children {
		bytes += d.used(path.Join(name, child))
	}
	return bytes
}

func TestDefaultsFollowTheFileSystem(t *testing.T) {
	for _, c := range []struct{ capacity, configured, minFree, segment int64 }{
		{capacity: 0, minFree: 256 << 20, segment: 64 << 20},
		{capacity: 1 << 40, minFree: 256 << 20, segment: 64 << 20},
		{capacity: 2 << 30, minFree: 256 << 20, segment: 64 << 20},
		{capacity: 200e6, minFree: 23 << 20, segment: 23 << 18},
		{capacity: 16 << 20, minFree: 4 << 20, segment: 1 << 20},
		{capacity: 200e6, configured: 100e6, minFree: 100e6, segment: 23 << 18},
	} {
		o := Options{FS: sizedDisk{vfs.NewMem(), c.capacity}, MinFreeBytes: c.configured}
		o.ensureDiskDefaults("missing/data")
		require.Equal(t, [2]int64{c.minFree, c.segment}, [2]int64{o.MinFreeBytes, o.SegmentBytes}, "%+v", c)
	}
}

// TestSmallDisk writes several times the capacity of a disk to the WAL, and faster than the free space is checked.
//
//tier:long
func TestSmallDisk(t *testing.T) {
	disk := sizedDisk{vfs.NewMem(), 16 << 20}
	now := clock.NewManual(start)
	db, err := Open("data", &Options{FS: disk, Clock: now, Retention: -1})
	require.NoError(t, err)
	defer db.Close()

	rejections := 0
	for at := start.Add(-24 * time.Hour); db.Stats().Log.Bytes < 3*disk.capacity; at = at.Add(time.Minute) {
		var b model.Batch
		for i := range 1000 {
			series := labels.FromStrings("__name__", "m", "i", fmt.Sprint(i))
			for k := range 20 {
				b.Add(series, at.Add(time.Duration(k)*time.Second), 0.1)
			}
		}

		_, err := db.Append(t.Context(), &b)
		require.Less(t, disk.used("data"), disk.capacity-db.opts.MinFreeBytes/4)
		if !errors.Is(err, model.ErrReadOnly) {
			require.NoError(t, err)
			continue
		}

		rejections++
		require.Eventually(t, func() bool {
			now.Advance(10 * time.Millisecond)
			return db.Stats().Log.Segments == 1 && !db.Stats().ReadOnly
		}, time.Minute, time.Millisecond, "a flush frees the WAL")
	}
	require.Positive(t, rejections)
}

func TestWALThatCannotShrinkCausesOneFlushPerSegment(t *testing.T) {
	const segment = 100
	var g walGrowth
	require.False(t, g.crowdsDisk(0, 50, segment, -1), "no segment is closed")
	require.False(t, g.crowdsDisk(200, 250, segment, 200))
	require.True(t, g.crowdsDisk(200, 250, segment, 199))
	require.False(t, g.crowdsDisk(300, 349, segment, 0))
	require.True(t, g.crowdsDisk(300, 350, segment, 0))

	require.False(t, g.crowdsDisk(0, 351, segment, 10), "the flush has freed the WAL")
	require.True(t, g.crowdsDisk(20, 371, segment, 10), "segments are small at a low write rate")
}

func TestFlushReleasesTheWAL(t *testing.T) {
	disk := sizedDisk{vfs.NewMem(), 1 << 40}
	db, err := Open("data", &Options{FS: disk, Clock: clock.NewManual(start), Retention: -1})
	require.NoError(t, err)

	for at := start.Add(-time.Hour); db.Stats().Log.Bytes < 800_000; at = at.Add(time.Minute) {
		var b model.Batch
		for i := range 20_000 {
			b.Add(labels.FromStrings("__name__", "m", "i", fmt.Sprint(i/100)), at.Add(time.Duration(i%100)*time.Millisecond), 0.1)
		}
		_, err := db.Append(t.Context(), &b)
		require.NoError(t, err)
	}

	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Close())
	require.Less(t, disk.used("data/wal"), int64(1000))
}
