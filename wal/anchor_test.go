package wal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

// anchoredLog is an open log in parent/data/wal, below the working directory.
type anchoredLog struct {
	*Log
	segment string // relative path
}

// openAnchored opens a log by its absolute path. It has rolled once, and is then reopened if reopen is set.
func openAnchored(t *testing.T, reopen bool) anchoredLog {
	root := t.TempDir()
	t.Chdir(root)
	dir := filepath.Join(root, "parent/data/wal")
	options := &Options{SegmentSize: 4096}
	l, err := Open(dir, options)
	require.NoError(t, err)
	for l.Stats().Segments < 2 {
		appendBytes(t, l, 1000)
	}

	if reopen {
		require.NoError(t, l.Close())
		l, err = Open(dir, options)
		require.NoError(t, err)
	}
	t.Cleanup(func() { _ = l.Close() }) // It repeats a failure of the log.
	return anchoredLog{l, filepath.Join("parent/data/wal", segmentName(l.seq))}
}

func TestRemovedLogAcknowledgesNothing(t *testing.T) {
	replaceWithCopy := func(string) error {
		return errors.Join(os.Rename("parent/data", "old"), os.CopyFS("parent/data", os.DirFS("old")))
	}
	for _, c := range []struct {
		name   string
		change func(segment string) error
		bytes  int // of the next entry
		reopen bool
	}{
		{name: "segment removed", change: os.Remove},
		{name: "WAL moved", change: func(string) error { return os.Rename("parent/data/wal", "old") }},
		{name: "data removed", change: func(string) error { return os.RemoveAll("parent/data") }},
		{name: "data removed after a restart", change: func(string) error { return os.RemoveAll("parent/data") }, reopen: true},
		{name: "removed with another hard link", change: func(segment string) error {
			return errors.Join(os.Link(segment, "backup"), os.RemoveAll("parent"))
		}},
		{name: "replaced with an empty directory", change: func(string) error {
			return errors.Join(os.Rename("parent/data", "old"), os.Mkdir("parent/data", 0o700))
		}},
		{name: "replaced with a copy", change: replaceWithCopy},
		{name: "replaced with a copy before a new segment", change: replaceWithCopy, bytes: 4000},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := openAnchored(t, c.reopen)
			require.NoError(t, c.change(l.segment))
			require.ErrorIs(t, l.CheckInPlace(), vfs.ErrRemoved)

			last := l.Last(1)
			err := l.Append([]Entry{{Stream: 1, Index: last + 1, Data: make([]byte, c.bytes)}})
			require.ErrorIs(t, err, ErrFailed)
			require.ErrorIs(t, err, vfs.ErrRemoved)
			require.Equal(t, last, l.Last(1))
			require.Error(t, l.SetValue(1, "key", nil), "the failure is permanent")
		})
	}
}

func TestLogToleratesHardLinksAndRenamedParent(t *testing.T) {
	l := openAnchored(t, false)
	for _, change := range []func() error{
		func() error { return os.Link(l.segment, "backup") },
		func() error { return os.Rename("parent", "renamed") },
		func() error { return os.Remove("backup") },
	} {
		require.NoError(t, change())
		require.NoError(t, l.CheckInPlace())
		appendBytes(t, l.Log, 10)
	}
}
