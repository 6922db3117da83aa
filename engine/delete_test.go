package engine

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func matcher(name, value string) [][]*labels.Matcher {
	return [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, name, value)}}
}

// delete deletes from a series of the ledger's batches, and notes it.
func (l *ledger) delete(t *testing.T, db *DB, series string, minT, maxT int64) {
	t.Helper()
	if err := db.Delete(t.Context(), matcher("s", series), minT, maxT); err != nil {
		t.Fatal(err)
	}
	key := labels.FromStrings("__name__", "m", "s", series).String()
	for _, m := range []map[string]map[int64]uint64{l.acked, l.sent} {
		maps.DeleteFunc(m[key], func(at int64, _ uint64) bool { return at >= minT && at <= maxT })
	}
}

// TestDeletePowerCut cuts the power after every operation of runs with deletes: what they removed
// does not come back, and nothing else is lost.
//
//tier:long
func TestDeletePowerCut(t *testing.T) {
	for seed := range uint64(12) {
		fsys, rng, l := vfs.NewMem(), rand.New(rand.NewPCG(seed, 23)), newLedger()
		db, err := Open("data", memOptions(fsys))
		if err != nil {
			t.Fatal(err)
		}
		for n := range 30 {
			var err error
			switch rng.IntN(8) {
			case 0, 1:
				from := start.UnixMilli() + rng.Int64N(int64(n+1)*100_000)
				l.delete(t, db, fmt.Sprint(rng.IntN(5)), from, from+rng.Int64N(1_000_000))
			case 2:
				err = db.Flush(t.Context())
			case 3:
				err = db.Maintain(t.Context())
			case 4:
				err = db.Purge(t.Context(), nil)
			default:
				b := batchOf(rng, n)
				note(l.sent, b)
				_, err = db.Append(t.Context(), b)
				note(l.acked, b)
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := judgeFolder(fsys.CrashClone(rng, rng.IntN(101)), l); err != nil {
				t.Fatalf("seed %d, after operation %d: %v", seed, n, err)
			}
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDeleteInBackup: what was deleted is not in a backup either, be the delete done on disk or not,
// and one without what is only in memory has what is in blocks.
func TestDeleteInBackup(t *testing.T) {
	fsys := vfs.NewMem()
	db, l, write := filled(t, fsys, "data")
	l.delete(t, db, "1", math.MinInt64, math.MaxInt64)
	if err := db.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := l.copyOf()
	write(100)
	for _, name := range []string{"flushed", "whole"} {
		o := backupOptions("backups")
		if o.SkipHead = name == "flushed"; !o.SkipHead {
			want = l.copyOf()
		}
		if _, err := db.Backup(t.Context(), name, o); err != nil {
			t.Fatal(err)
		}
		if _, err := Restore(t.Context(), fsys, "backups/"+name, name); err != nil {
			t.Fatal(err)
		}
		lives(t, fsys, name, want)
	}
}

// TestDeleteLimits: what would burden each read is refused, and the refusal says what to do.
func TestDeleteLimits(t *testing.T) {
	opts := memOptions(vfs.NewMem())
	db, l, _ := filledWith(t, "data", opts)
	many := make([][]*labels.Matcher, maxSelectors+1)
	for i := range many {
		many[i] = matcher("s", fmt.Sprint(i))[0]
	}
	for _, bad := range [][][]*labels.Matcher{many, matcher("s", strings.Repeat("x", maxDeleteOp)), matcher("s", "\xff")} {
		if err := CheckDelete(bad, 0, 1); !errors.Is(err, ErrBadDelete) {
			t.Errorf("CheckDelete returned %v", err)
		}
		if err := db.Delete(t.Context(), bad, 0, 1); !errors.Is(err, ErrBadDelete) {
			t.Errorf("%v", err)
		}
	}
	if err := db.Purge(t.Context(), nil); err != nil {
		t.Errorf("a purge of nothing: %v", err)
	}
	for i := range int64(MaxPendingDeletes) {
		l.delete(t, db, "2", start.UnixMilli()+i, start.UnixMilli()+i)
	}
	if err := db.Delete(t.Context(), matcher("s", "3"), 0, 1); !errors.Is(err, ErrDeletes) {
		t.Errorf("%v", err)
	}
	if err := db.Purge(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	l.delete(t, db, "3", 0, math.MaxInt64)
	if db.SampleBytes() <= 0 {
		t.Error("samples on disk take nothing")
	}
	sel, err := db.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: matcher("s", "3")[0]})
	if err != nil {
		t.Fatal(err)
	}
	defer sel.Close()
	if len(sel.Series) > 0 {
		t.Errorf("%v are there", sel.Series)
	}
}

// TestDeletedSeriesLeaveLimits checks that an emptied series stops counting against the series limits,
// and that a series with remaining recent samples keeps its place.
func TestDeletedSeriesLeaveLimits(t *testing.T) {
	for _, where := range []string{"head", "block", "block after restart"} {
		t.Run(where, func(t *testing.T) {
			o := memOptions(vfs.NewMem())
			o.SeriesLimits.PerMetric = 2
			db, err := Open("data", o)
			must(t, err)
			defer func() { must(t, db.Close()) }()
			write := func(series string) error {
				return db.Write(t.Context(), labels.FromStrings("__name__", "m", "s", series), start, 1)
			}
			must(t, errors.Join(write("a"), write("b")))
			if where != "head" {
				must(t, db.Flush(t.Context()))
			}
			if where == "block after restart" {
				must(t, db.Close())
				db, err = Open("data", o)
				must(t, err)
			}
			must(t, db.Delete(t.Context(), matcher("s", "a"), math.MinInt64, start.UnixMilli()-1))
			if err := write("c"); !errors.Is(err, model.ErrSeriesLimit) {
				t.Errorf("new series after deleting only older samples: got %v, want ErrSeriesLimit", err)
			}
			must(t, db.Delete(t.Context(), matcher("s", "a"), math.MinInt64, math.MaxInt64))
			must(t, errors.Join(write("c"), write("b")))
			if err := write("a"); !errors.Is(err, model.ErrSeriesLimit) {
				t.Errorf("third series: got %v, want ErrSeriesLimit", err)
			}
		})
	}
}
