package wal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

// readCountingFS counts the bytes that are read from read-only files.
type readCountingFS struct {
	vfs.FS
	bytes int
}

func (c *readCountingFS) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return readCountingFile{f, &c.bytes}, err
}

type readCountingFile struct {
	vfs.File
	bytes *int
}

func (f readCountingFile) ReadAt(b []byte, off int64) (int, error) {
	*f.bytes += len(b)
	return f.File.ReadAt(b, off)
}

func TestGetReadsOnlyItsEntry(t *testing.T) {
	const streams, entries, entryBytes = 4, 200, 200
	data := func(s StreamID, index uint64) []byte { return fmt.Appendf(nil, "%d %*d", s, entryBytes-2, index) }

	disk := &readCountingFS{FS: vfs.NewMem()}
	l, err := Open("log", &Options{FS: disk})
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()

	checkReads := func(when string) {
		disk.bytes = 0
		for s := range StreamID(streams) {
			for index := uint64(1); index <= entries; index++ {
				e, err := l.Get(s, index)
				require.NoError(t, err, when)
				require.Equal(t, Entry{Stream: s, Index: index, Term: 3, Data: data(s, index)}, e, when)
			}
		}
		require.Less(t, disk.bytes, 2*streams*entries*entryBytes, when)
	}

	for index := uint64(1); index <= entries; index++ {
		var batch []Entry
		for s := range StreamID(streams) {
			batch = append(batch, Entry{Stream: s, Index: index, Term: 3, Data: data(s, index)})
		}
		require.NoError(t, l.Append(batch))
	}
	checkReads("batches of several streams")

	require.NoError(t, l.Append([]Entry{{Stream: streams, Index: 1, Data: make([]byte, 4<<20)}}))
	require.NoError(t, l.TruncateFront(streams, 1))
	require.Greater(t, l.oldest, uint64(1), "the entries must have been copied forward")
	checkReads("copied entries")

	require.NoError(t, l.Close())
	l, err = Open("log", &Options{FS: disk})
	require.NoError(t, err)
	checkReads("after a restart")
}

func TestLastRecordOfAnIndexInABatchWins(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	_, err := l.Begin([]Entry{{Stream: 1, Index: 1, Data: []byte("kept")}, {Stream: 1, Index: 2, Data: []byte("replaced")}})
	require.NoError(t, err)

	_, err = l.join(func(b *batch) error {
		b.buf = appendControl(b.buf, kindBack, 1, 2)
		l.mu.last[1] = 1
		return nil
	})
	require.NoError(t, err)
	require.NoError(t, l.Append([]Entry{{Stream: 1, Index: 2, Data: []byte("new")}}))
	require.EqualValues(t, 1, l.Batch())

	want := map[ref]string{{1, 1}: "kept", {1, 2}: "new"}
	for range 2 {
		e, err := l.Get(1, 2)
		require.NoError(t, err)
		require.Equal(t, "new", string(e.Data))
		require.Equal(t, want, contents(t, l))

		var ranged []string
		require.NoError(t, l.ReadRanges([]Range{{Stream: 1, First: 1, Last: 2}}, func(e *Entry) error {
			ranged = append(ranged, string(e.Data))
			return nil
		}))
		require.Equal(t, []string{"kept", "new"}, ranged)

		require.NoError(t, l.Close())
		l = open(t, dir)
	}
}

func TestGetDetectsEveryCorruptByteOfItsRecord(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	entry := Entry{Stream: 1, Index: 1, Term: 2, Type: 3, Data: []byte("payload")}
	require.NoError(t, l.Append([]Entry{{Stream: 2, Index: 1, Data: []byte("other")}, entry}))

	name := filepath.Join(dir, segmentName(1))
	segment, err := os.ReadFile(name)
	require.NoError(t, err)
	encoded := appendEntry(nil, &entry)
	start := bytes.Index(segment, encoded)

	for i := range encoded {
		corrupt := bytes.Clone(segment)
		corrupt[start+i] ^= 1
		require.NoError(t, os.WriteFile(name, corrupt, 0o600))

		_, err := l.Get(1, 1)
		require.ErrorAs(t, err, new(*CorruptionError), "byte %d", i)
	}
}
