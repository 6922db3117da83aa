package wal

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

func TestReleasePlan(t *testing.T) {
	policy := releasePolicy{minBytes: 100, minRatio: 10, maxStreamBytes: 50, maxTotalBytes: 80}
	segment := func(bytes int64, streamBytes ...uint32) segmentUse {
		use := segmentUse{bytes: bytes}
		for _, size := range streamBytes {
			use.streams = append(use.streams, &liveStream{stream: stream{at: []position{{size: size}}}})
		}
		return use
	}

	for name, c := range map[string]struct {
		segments  []segmentUse
		copyBytes int64
		roll      bool
	}{
		"unused":                           {[]segmentUse{segment(100)}, 0, true},
		"too small":                        {[]segmentUse{segment(99)}, 0, false},
		"unused segments are no gain":      {[]segmentUse{segment(1000), segment(99)}, 0, false},
		"mostly unused":                    {[]segmentUse{segment(300, 10, 20)}, 30, true},
		"too much is live":                 {[]segmentUse{segment(299, 10, 20)}, 0, false},
		"an idle stream pins two segments": {[]segmentUse{segment(150, 20), segment(150), segment(150, 40)}, 20, false},
		"each step must pay for itself":    {[]segmentUse{segment(5000, 10), segment(150, 40)}, 10, false},
		"a large stream pins the rest":     {[]segmentUse{segment(1000, 10), segment(1000, 51), segment(1000)}, 10, false},
		"too many streams":                 {[]segmentUse{segment(1000, 40, 41)}, 0, false},
	} {
		plan := policy.plan(c.segments)
		require.Equal(t, c.copyBytes, plan.copyBytes, name)
		require.Equal(t, c.roll, plan.roll, name)
	}
}

// walBytes returns the size of the segments in the directory "log".
func walBytes(t *testing.T, fsys vfs.FS) (bytes int64) {
	t.Helper()
	seqs, err := listSegments(fsys, "log")
	require.NoError(t, err)
	for _, seq := range seqs {
		info, err := fsys.Stat(path.Join("log", segmentName(seq)))
		require.NoError(t, err)
		bytes += info.Size()
	}
	return bytes
}

// scriptedLog runs operations until one fails, and keeps the models of what the log may contain.
type scriptedLog struct {
	*Log
	acknowledged, attempted *model
	err                     error
}

func newScript() *scriptedLog { return &scriptedLog{acknowledged: newModel(), attempted: newModel()} }

func (s *scriptedLog) run(change func(*model), op func() error) {
	if s.err != nil {
		return
	}

	s.attempted = s.acknowledged.clone()
	change(s.attempted)
	s.err = op()
	if s.err == nil {
		s.acknowledged = s.attempted
	}
}

func (s *scriptedLog) append(id StreamID, entries, size int) {
	for range entries {
		index := s.acknowledged.last[id] + 1
		data := fmt.Sprint(id, "/", index, strings.Repeat("x", size))
		change := func(m *model) {
			m.last[id] = index
			m.data[ref{id, index}] = data
		}
		s.run(change, func() error { return s.Append([]Entry{{Stream: id, Index: index, Term: 1, Data: []byte(data)}}) })
	}
}

// flush discards all entries of a stream except the last ones.
func (s *scriptedLog) flush(id StreamID, trailing uint64) {
	upto := s.acknowledged.last[id] - trailing
	change := func(m *model) {
		for ; m.base[id] < upto; m.base[id]++ {
			delete(m.data, ref{id, m.base[id] + 1})
		}
	}
	s.run(change, func() error { return s.TruncateFront(id, upto) })
}

func (s *scriptedLog) vote(id StreamID, candidate string) {
	s.run(func(m *model) { m.votes[id] = candidate }, func() error { return s.SetValue(id, voteKey, []byte(candidate)) })
}

// check opens a disk, and returns the model that it matches.
func (s *scriptedLog) check(t *testing.T, fsys vfs.FS, when string) *model {
	t.Helper()
	l, err := Open("log", &Options{FS: fsys, SegmentSize: scriptSegmentSize})
	require.NoError(t, err, when)
	defer func() { require.NoError(t, l.Close(), when) }()

	if s.attempted.diff(l) == "" {
		return s.attempted
	}
	require.Empty(t, s.acknowledged.diff(l), when)
	return s.acknowledged
}

const scriptSegmentSize = 32 << 10

// releaseEveryWay opens a log, takes each step that ends a segment early or releases one, and closes the log. It returns
// the current segment and the number of segments after each phase.
func (s *scriptedLog) releaseEveryWay(fsys vfs.FS) (phases []string) {
	s.Log, s.err = Open("log", &Options{FS: fsys, SegmentSize: scriptSegmentSize})
	if s.err != nil {
		return nil
	}
	s.allocation.segmentTarget = scriptSegmentSize / 2
	note := func(phase string) {
		phases = append(phases, fmt.Sprintf("%s: %d segments up to %d", phase, s.Stats().Segments, s.seq))
	}

	s.vote(0, "n1")
	s.append(1, 3, 4000)
	s.flush(1, 0)
	note("flushed")

	s.append(2, 2, 10)
	s.append(1, 6, 4000)
	note("reached the target size")
	s.flush(1, 1)
	note("copied an idle stream")

	s.vote(1, "n2")
	s.append(1, 2, 4000)
	s.flush(1, 0)
	note("copied it from the current segment")

	s.append(1, 3, 4000)
	s.flush(1, 1)
	note("kept a trailing entry")

	if err := s.Close(); s.err == nil {
		s.err = err
	}
	note("closed")
	return phases
}

func TestPowerCutAtEveryStepOfRelease(t *testing.T) {
	disk, s := vfs.NewMem(), newScript()
	phases := s.releaseEveryWay(vfs.NewFault(disk, func(op vfs.Op) error {
		for _, percent := range []int{0, 50, 100} {
			cut := disk.CrashClone(rand.New(rand.NewPCG(op.N, 1)), percent)
			s.check(t, cut, fmt.Sprintf("power cut before operation %d with %d%% kept", op.N, percent))
		}
		return nil
	}))

	require.NoError(t, s.err)
	require.Equal(t, []string{
		"flushed: 1 segments up to 2",
		"reached the target size: 2 segments up to 3",
		"copied an idle stream: 1 segments up to 3",
		"copied it from the current segment: 1 segments up to 4",
		"kept a trailing entry: 1 segments up to 4",
		"closed: 1 segments up to 5",
	}, phases)
	s.check(t, disk, "at the end")
	require.Less(t, walBytes(t, disk), int64(5000))
}

// After each failure, the log is restarted and releases its earlier segments, which must not have had the only copy of anything.
func TestFailureAtEveryStepOfRelease(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
		for n, hit := uint64(1), true; hit; n++ {
			hit = false
			disk, s := vfs.NewMem(), newScript()
			when := fmt.Sprintf("operation %d failed with %v", n, cause)
			syncFailed := false
			s.releaseEveryWay(vfs.NewFault(disk, func(op vfs.Op) error {
				syncs := op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir
				require.False(t, syncFailed && syncs, "%s, and the log continued", when)
				if op.N != n {
					return nil
				}

				hit = true
				syncFailed = syncs
				return cause
			}))
			s.check(t, disk.CrashClone(rand.New(rand.NewPCG(n, 2)), 50), when)

			s.acknowledged = s.check(t, disk, when)
			s.Log, s.err = Open("log", &Options{FS: disk, SegmentSize: scriptSegmentSize})
			s.append(1, 1, 10)
			s.flush(1, 0)
			s.flush(2, 0)
			require.NoError(t, s.err, when)
			s.check(t, disk.CrashClone(rand.New(rand.NewPCG(n, 3)), 0), when+", and the log was restarted")
			require.NoError(t, s.Close())
		}
	}
}

// filledScript returns an open log with default options, to which 2 MB have been written quickly.
func filledScript(t *testing.T, fsys vfs.FS) *scriptedLog {
	t.Helper()
	s := newScript()
	s.Log, s.err = Open("log", &Options{FS: fsys})
	s.vote(0, "n1")
	s.append(2, 3, 10)
	s.append(1, 20, 100_000)
	require.NoError(t, s.err)
	return s
}

func TestCorruptLastBatchAfterReleaseLosesNothing(t *testing.T) {
	disk := vfs.NewMem()
	s := filledScript(t, disk)
	s.flush(1, 0)
	require.NoError(t, s.err)
	require.NoError(t, s.Close())
	require.Less(t, walBytes(t, disk), int64(1000))

	name := path.Join("log", segmentName(s.seq))
	b, err := vfs.ReadFile(disk, name)
	require.NoError(t, err)
	b[len(b)-1] ^= 1
	require.NoError(t, vfs.WriteFile(disk, name, b))
	s.check(t, disk, "after the corruption")
}

func TestFullDiskPostponesRelease(t *testing.T) {
	disk := vfs.NewMem()
	s := filledScript(t, disk)
	seq := s.seq

	disk.SetFree(minAllocationStep)
	s.allocation.segmentTarget = minAllocationStep
	s.flush(1, 1)
	require.NoError(t, s.err)
	require.Equal(t, seq, s.seq, "neither the target size nor the flush may start a segment")

	disk.SetFree(1 << 30)
	s.flush(1, 0)
	require.NoError(t, s.err)
	require.NoError(t, s.Close())
	require.Less(t, walBytes(t, disk), int64(1000))
}

func TestReadRangesFollowsCopies(t *testing.T) {
	s := newScript()
	s.Log, s.err = Open("log", &Options{FS: vfs.NewMem(), SegmentSize: 4096})
	for range 5 {
		s.append(2, 1, 10)
		s.append(1, 1, 3000)
	}

	var read []uint64
	err := s.ReadRanges([]Range{{Stream: 2, First: 1, Last: 5}}, func(e *Entry) error {
		read = append(read, e.Index)
		s.flush(1, 0)
		return s.err
	})
	require.NoError(t, err)
	require.Equal(t, []uint64{1, 2, 3, 4, 5}, read)
	require.Equal(t, 1, s.Stats().Segments)
	require.NoError(t, s.Close())
}
