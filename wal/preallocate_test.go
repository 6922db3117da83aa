package wal

import (
	"bytes"
	"math/rand/v2"
	"path"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

func appendBytes(t *testing.T, l *Log, size int) {
	t.Helper()
	require.NoError(t, l.Append([]Entry{{Stream: 1, Index: l.Last(1) + 1, Term: 1, Data: bytes.Repeat([]byte{1}, size)}}))
}

// unusedBytes returns the preallocated space of the current segment.
func unusedBytes(t *testing.T, l *Log) int64 {
	t.Helper()
	info, err := l.fs.Stat(path.Join(l.dir, segmentName(l.seq)))
	require.NoError(t, err)
	return info.Size() - l.off
}

func TestPreallocationFollowsWriteRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batch = 256 << 10
		l, err := Open("log", &Options{FS: vfs.NewMem()})
		require.NoError(t, err)
		require.LessOrEqual(t, unusedBytes(t, l), int64(minAllocationStep))
		write := func(batches int, pause time.Duration) {
			for range batches {
				time.Sleep(pause)
				appendBytes(t, l, batch)
				require.GreaterOrEqual(t, unusedBytes(t, l), int64(minAllocationStep/2))
			}
		}
		write(16, time.Minute)
		require.LessOrEqual(t, unusedBytes(t, l), int64(minAllocationStep))
		write(24, time.Second)
		require.Greater(t, unusedBytes(t, l), int64(4*minAllocationStep))
		write(80, time.Minute)
		require.LessOrEqual(t, unusedBytes(t, l), int64(minAllocationStep))
		require.NoError(t, l.Close())
	})
}

func TestSegmentSizeFollowsWriteRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batch, maxSize = 128 << 10, 8 << 20
		l, err := Open("log", &Options{FS: vfs.NewMem(), SegmentSize: maxSize})
		require.NoError(t, err)

		// lastSize writes a batch per pause until some segments are complete, and returns the size of the last one.
		lastSize := func(segments uint64, pause time.Duration) int64 {
			for end := l.seq + segments; l.seq < end; {
				time.Sleep(pause)
				appendBytes(t, l, batch)
			}
			return l.closedSizes[len(l.closedSizes)-1]
		}
		require.InDelta(t, maxSize, lastSize(1, time.Millisecond), batch, "the first segment already has the maximum size")
		require.InDelta(t, 20*batch, lastSize(3, segmentPeriod/20), 2*batch)
		require.InDelta(t, minAllocationStep, lastSize(2, time.Hour), batch)
		require.NoError(t, l.Close())
	})
}

// A power cut during a batch that needs more space must not look like the loss of an acknowledged one.
func TestNoDoubtAfterPowerCutDuringExtension(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 5))
		fsys := vfs.NewMem()
		var cut *vfs.MemFS
		l, err := Open("log", &Options{FS: fsys, Failpoint: func(name string) {
			if name == "wal-before-sync" {
				cut = fsys.CrashClone(rng, 50)
			}
		}})
		require.NoError(t, err)
		appendBytes(t, l, 100)
		appendBytes(t, l, minAllocationStep)
		last, doubt := opened(t, cut)
		require.EqualValues(t, 1, last)
		require.Empty(t, doubt, "seed %d", seed)
		require.NoError(t, l.Close())
	}
}

func TestPreallocationResumesAfterFullDisk(t *testing.T) {
	full := false
	l, err := Open("log", &Options{FS: vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
		if full && op.Kind == vfs.OpPreallocate {
			return syscall.ENOSPC
		}
		return nil
	})})
	require.NoError(t, err)
	full = true
	appendBytes(t, l, minAllocationStep*3/4)
	require.Positive(t, unusedBytes(t, l), "a failed extension keeps the earlier space")
	appendBytes(t, l, minAllocationStep)
	require.Zero(t, unusedBytes(t, l))
	full = false
	appendBytes(t, l, 4*minAllocationStep)
	require.Positive(t, unusedBytes(t, l))
	require.NoError(t, l.Close())
}
