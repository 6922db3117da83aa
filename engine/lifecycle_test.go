package engine

import (
	"context"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// writeSeconds writes count samples of one series, starting the given number of seconds after start.
func (f *fixture) writeSeconds(from, count int) {
	f.t.Helper()
	var b model.Batch
	for i := from; i < from+count; i++ {
		b.Add(labels.FromStrings("__name__", "m"), start.Add(time.Duration(i)*time.Second), float64(i))
	}
	require.NoError(f.t, f.append(&b).Err())
}

// callWithZeros calls a method with ctx, pointers to zero values, and zero values, and returns its error. ok is false
// if it has no error result.
func callWithZeros(ctx context.Context, method reflect.Value) (ok bool, err error) {
	var args []reflect.Value
	for in := range method.Type().Ins() {
		switch {
		case in == reflect.TypeFor[context.Context]():
			args = append(args, reflect.ValueOf(ctx))
		case in.Kind() == reflect.Pointer:
			args = append(args, reflect.New(in.Elem()))
		default:
			args = append(args, reflect.Zero(in))
		}
	}
	results := method.Call(args)
	if len(results) == 0 || results[len(results)-1].Type() != reflect.TypeFor[error]() {
		return false, nil
	}
	err, _ = results[len(results)-1].Interface().(error)
	return true, err
}

// fileContents returns the contents of all files in a directory tree.
func fileContents(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(name)
		files[name] = string(b)
		return err
	}))
	return files
}

func TestEveryMethodOfAClosedDB(t *testing.T) {
	f := newFixture(t, Options{Shards: 1, SegmentBytes: 1 << 20, MinFreeBytes: -1})
	f.writeSeconds(0, 100)
	f.flush()
	f.writeSeconds(100, 100)
	require.NoError(t, f.Delete(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}, 0, start.UnixMilli()))
	closed := f.DB
	f.close()
	f.open()
	f.writeSeconds(200, 100)
	f.flush()
	f.close()

	before := fileContents(t, f.dir)
	for _, receiver := range []any{closed, closed.Reader()} {
		for method, value := range reflect.ValueOf(receiver).Methods() {
			if ok, err := callWithZeros(t.Context(), value); ok && method.Name != "Close" {
				require.ErrorIs(t, err, ErrClosed, "error of %s", method.Name)
			}
		}
	}
	require.True(t, reflect.DeepEqual(before, fileContents(t, f.dir)), "the files must not change")
	f.open()
	require.Len(t, f.read()[`{__name__="m"}`].T, 299, "samples after reopening")
}

func TestReadsAcrossClose(t *testing.T) {
	f := newFixture(t, Options{})
	f.writeSeconds(0, 100)
	f.flush()
	f.writeSeconds(100, 100)
	req := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	sel, err := f.Select(t.Context(), req)
	require.NoError(t, err)
	defer sel.Close()
	shards := f.whole()
	changes := &model.ChangesRequest{Within: model.TimeRange{MinT: 0, MaxT: math.MaxInt64}}
	changes.Since = f.Changes(t.Context(), changes).Revision
	f.close()

	var c model.Columns
	require.NoError(t, sel.Series[0].Read(&c))
	require.Len(t, c.T, 200, "samples of a selection from before Close")
	_, err = model.Select(t.Context(), shards, req)
	require.ErrorIs(t, err, ErrClosed, "a read that began before Close and takes its snapshot afterwards")
	require.Equal(t, []model.TimeRange{changes.Within}, f.Changes(t.Context(), changes).Times, "times that a cache must read again")
}

func TestCloseCancelsAndWaitsForCalls(t *testing.T) {
	f := newFixture(t, Options{})
	f.writeSeconds(0, 10)
	require.NoError(t, f.Delete(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}, 0, start.UnixMilli()))
	var closing sync.WaitGroup
	err := f.Purge(t.Context(), func(ctx context.Context) error {
		closing.Go(func() { _ = f.Close() })
		<-ctx.Done()
		_, err := Open(f.dir, &f.opts)
		require.Error(t, err, "the directory must stay locked until the call returns")
		return ctx.Err()
	})
	require.ErrorIs(t, err, ErrClosed)
	closing.Wait()
}

func TestCanceledContextIsNotOverload(t *testing.T) {
	f := newFixture(t, Options{})
	ls := labels.FromStrings("__name__", "m")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, context.Canceled, f.Write(canceled, ls, start, 1), "error of a write that was canceled before it began")
	require.Empty(t, f.read(), "series after the canceled write")

	f.applying.Lock() // no write completes
	defer f.applying.Unlock()
	expired, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	err := f.Write(expired, ls, start, 1)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorIs(t, err, model.ErrOverloaded)

	waiting, cancel := context.WithCancel(t.Context())
	now := func() time.Time {
		cancel()
		return start
	}
	f.writeClock.Store(&now)
	require.Equal(t, context.Canceled, f.Write(waiting, ls, start, 1), "error of a write that was canceled in progress")
}

func TestBackupWithNilOptions(t *testing.T) {
	_, err := newFixture(t, Options{}).Backup(t.Context(), "b", nil)
	require.ErrorContains(t, err, "set BackupOptions.Dir or Options.BackupDir")

	f := newFixture(t, Options{BackupDir: t.TempDir()})
	b, err := f.Backup(t.Context(), "b", nil)
	require.NoError(t, err)
	require.DirExists(t, filepath.Join(f.opts.BackupDir, "b"))
	require.True(t, f.OwnsBackup(b, nil), "OwnsBackup")
	require.NoError(t, f.RemoveBackup("b", nil))
	require.NoDirExists(t, filepath.Join(f.opts.BackupDir, "b"))
}

func TestRelativePathsSurviveChdir(t *testing.T) {
	opened, later := t.TempDir(), t.TempDir()
	t.Chdir(opened)
	starting := Start("data", &Options{WarmDir: "warm", ColdDir: "cold", BackupDir: "backups"})
	t.Chdir(later)
	db, err := starting.Wait()
	require.NoError(t, err)
	defer db.Close()
	for _, days := range []int{0, 20, 100} {
		require.NoError(t, db.Write(t.Context(), labels.FromStrings("__name__", "m"), time.Now().AddDate(0, 0, -days), 1))
	}
	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Maintain(t.Context()))
	_, err = db.Backup(t.Context(), "b", nil)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	require.DirExists(t, filepath.Join(opened, "backups", "b"))
	require.Empty(t, fileContents(t, later), "files in the new working directory")
}
