package engine

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// fileLimitFS fails with EMFILE when more than limit files are open, like a process under ulimit -n.
type fileLimitFS struct {
	vfs.FS
	limit int64
	open  atomic.Int64
}

type countedFile struct {
	vfs.File
	open *atomic.Int64
}

func (f countedFile) Close() error {
	f.open.Add(-1)
	return f.File.Close()
}

func (l *fileLimitFS) count(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	f = countedFile{f, &l.open}
	if l.open.Add(1) > l.limit {
		_ = f.Close()
		return nil, syscall.EMFILE
	}
	return f, nil
}

func (l *fileLimitFS) Open(name string) (vfs.File, error)   { return l.count(l.FS.Open(name)) }
func (l *fileLimitFS) Create(name string) (vfs.File, error) { return l.count(l.FS.Create(name)) }

// storedTimes returns the timestamps of all series that have a label, series by series.
func storedTimes(t *testing.T, db *DB, name, value string) []int64 {
	t.Helper()
	sel, err := db.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: matcher(name, value)[0]})
	if err != nil {
		t.Error(err)
		return nil
	}
	defer sel.Close()
	var times []int64
	for _, s := range sel.Series {
		var c model.Columns
		if err := s.Read(&c); err != nil {
			t.Error(err)
		}
		times = append(times, c.T...)
	}
	return times
}

// TestOpenFilesAreLimited uses many more blocks than file descriptors for a flush, startup,
// concurrent reads, a backup and compaction.
func TestOpenFilesAreLimited(t *testing.T) {
	fsys := &fileLimitFS{FS: vfs.NewMem(), limit: 12}
	o := memOptions(fsys)
	o.MaxOpenFiles = 4
	open := func() *DB {
		db, err := Open("data", o)
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	var days []int64
	for d := range 60 {
		days = append(days, start.Add(time.Duration(d-60)*24*time.Hour).UnixMilli())
	}
	db := open()
	if _, err := db.Append(t.Context(), floats(labels.FromStrings("__name__", "m"), days, make([]float64, len(days)))); err != nil {
		t.Fatal(err)
	}
	if err := db.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = open()
	if n := db.Stats().Blocks[0]; n != len(days) {
		t.Fatalf("got %d hot blocks, want %d", n, len(days))
	}
	read := func() {
		if got := storedTimes(t, db, "__name__", "m"); !slices.Equal(got, days) {
			t.Errorf("read %d samples, want %d", len(got), len(days))
		}
	}
	var readers sync.WaitGroup
	for range 16 {
		readers.Go(read)
	}
	if _, err := db.Backup(t.Context(), "b", backupOptions("backups")); err != nil {
		t.Error(err)
	}
	if err := db.Maintain(t.Context()); err != nil {
		t.Error(err)
	}
	readers.Wait()
	read()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if n := fsys.open.Load(); n != 0 {
		t.Errorf("%d files are open after Close", n)
	}
}

func TestFlushFilesFollowStoredShardCount(t *testing.T) {
	f := newFixture(t, Options{Shards: 1, MaxOpenFiles: 512})
	f.close()
	f.opts.Shards = 8 // An existing directory ignores it.
	f.open()
	if got := f.shardOptions(0).FlushFiles; got != 128 {
		t.Errorf("the only shard may open %d files for a flush, want 128", got)
	}
}
