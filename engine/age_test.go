package engine

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const year = 365 * 24 * time.Hour

// TestClockLeaps: after a restart with a clock that shows a year more, what is not too old
// by the time before is kept and taken in for a day of running, over further restarts, and
// then goes. Samples that come with the new time change nothing about it.
func TestClockLeaps(t *testing.T) {
	f := newFixture(t, Options{Retention: 30 * 24 * time.Hour})
	m, old := labels.FromStrings("__name__", "m"), start.UnixMilli()
	put := func(at int64, rejected int) {
		t.Helper()
		if res := f.append(floats(m, []int64{at}, []float64{1})); len(res.Rejected) != rejected {
			t.Fatalf("append: %+v", res)
		}
	}
	maintain := func() {
		t.Helper()
		if err := f.Maintain(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	has := func(want int) {
		t.Helper()
		if got := len(f.read(labels.MustNewMatcher(labels.MatchEqual, "__name__", "m"))[m.String()].T); got != want {
			t.Fatalf("%d samples, want %d", got, want)
		}
	}
	put(old, 0)
	f.flush()
	maintain()
	f.close()

	f.clock.Advance(year)
	for i := range 3 {
		f.open()
		put(old+int64(i)+1, 0)
		put(f.clock.Now().UnixMilli(), 0)
		maintain()
		f.clock.Advance(7 * time.Hour)
		maintain()
		f.flush()
		has(1 + 2*(i+1))
		f.close()
	}
	f.open()
	f.clock.Advance(4 * time.Hour)
	maintain()
	f.flush()
	has(3)
	put(old+100, 1)
}

// TestFirstStartWithClockAhead checks that current samples are accepted once the clock is corrected,
// and that they survive if the wrong time returns.
func TestFirstStartWithClockAhead(t *testing.T) {
	for name, c := range map[string]struct {
		ahead  time.Duration
		cutoff bool // a sample expired while the clock was wrong
	}{
		"two years":               {2 * year, false},
		"two years with a cutoff": {2 * year, true},
		"less than the retention": {year, false},
	} {
		t.Run(name, func(t *testing.T) {
			o := memOptions(vfs.NewMem())
			o.Retention, o.Shards = 0, 1
			var db *DB
			restartAt := func(now time.Time) {
				t.Helper()
				if db != nil {
					must(t, db.Close())
				}
				o.Clock = clock.NewManual(now)
				var err error
				db, err = Open("data", o)
				must(t, err)
				must(t, db.Maintain(t.Context()))
			}
			restartAt(start.Add(c.ahead))
			defer func() { must(t, db.Close()) }()
			if c.cutoff {
				cut := shard.AppendCutOp(nil, start.Add(c.ahead-retention.Default).UnixMilli())
				must(t, db.committer.Commit(t.Context(), []Op{{Bytes: cut}}))
			}

			restartAt(start)
			want := []int64{start.Add(-300 * 24 * time.Hour).UnixMilli(), start.UnixMilli()}
			for _, at := range want {
				must(t, db.Write(t.Context(), labels.FromStrings("__name__", "m"), time.UnixMilli(at), 1))
			}
			must(t, db.Maintain(t.Context()))

			restartAt(start.Add(c.ahead))
			for range 3 {
				o.Clock.(*clock.Manual).Advance(time.Hour)
				must(t, db.Maintain(t.Context()))
			}
			if got := storedTimes(t, db, "__name__", "m"); !slices.Equal(got, want) {
				t.Errorf("got samples at %v, want %v", got, want)
			}
		})
	}
}

// TestClockBehindDeletesNothing checks that a clock reset to 1970 does not make retention-bytes delete
// the stored samples as being far in the future, across restarts too.
func TestClockBehindDeletesNothing(t *testing.T) {
	o := memOptions(vfs.NewMem())
	o.Retention = 0
	o.RetentionBytes = 1
	for i := range 3 {
		db, err := Open("data", o)
		must(t, err)
		must(t, db.Write(t.Context(), labels.FromStrings("__name__", "own"), o.Clock.Now(), 1))
		if i == 0 {
			must(t, db.Write(t.Context(), labels.FromStrings("__name__", "m"), start, 1))
		}
		must(t, db.Flush(t.Context()))
		must(t, db.Maintain(t.Context()))
		must(t, db.Maintain(t.Context()))
		if got := storedTimes(t, db, "__name__", "m"); len(got) != 1 {
			t.Errorf("start %d: got %d samples, want 1", i, len(got))
		}
		must(t, db.Close())
		o.Clock = clock.NewManual(time.Unix(60, 0))
	}
}
