package engine

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestNotice: a retention that is much shorter than what is stored waits for an hour, over
// restarts, in which nothing goes nor is refused. One that was set right meanwhile gets another.
func TestNotice(t *testing.T) {
	var log bytes.Buffer
	w := newRetentionWorld(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	w.hours(30)
	set := func(r time.Duration) {
		w.close()
		w.opts.Retention = r
		w.open()
		w.maintain()
	}
	late := w.clock.Now().UnixMilli() - 20*hour + 1
	set(6 * time.Minute)
	w.write(late)
	w.clock.Advance(40*time.Minute + time.Nanosecond)
	set(48 * time.Hour)
	set(6 * time.Minute)
	w.maintain()
	w.clock.Advance(40 * time.Minute)
	set(6 * time.Minute)
	w.write(late + 1)
	if held := w.Stats().Withheld; held == nil || held.Samples != 31 || held.Until.Sub(w.clock.Now()).Round(time.Second) != 20*time.Minute {
		t.Fatalf("withheld: %+v", held)
	}
	if n := strings.Count(log.String(), "samples=31"); n != 2 { // once a start
		t.Errorf("told %d times how many samples go: %s", n, &log)
	}
	w.clock.Advance(21 * time.Minute)
	now := w.clock.Now().UnixMilli()
	w.write(now)
	w.maintain()
	w.has(now)
	if res := w.append(floats(w.ls, []int64{late + 2}, []float64{1})); len(res.Rejected) != 1 || w.Stats().Withheld != nil {
		t.Error("the retention is not in force")
	}
}

// TestNoNoticeOnFullDisk: where room is needed, the retention is in force at once.
func TestNoNoticeOnFullDisk(t *testing.T) {
	mem, clk := vfs.NewMem(), clock.NewManual(start)
	open := func(retention time.Duration) *DB {
		db, err := Open("data", &Options{FS: mem, Clock: clk, Shards: 1, Retention: retention, MinFreeBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	db := open(-1)
	old := start.Add(-240 * time.Hour).UnixMilli()
	if _, err := db.Append(t.Context(), floats(labels.FromStrings("__name__", "m"), []int64{old, start.UnixMilli()}, []float64{1, 2})); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		free uint64
		cut  bool
	}{{1 << 30, false}, {1<<20 - 1, true}} {
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		mem.SetFree(c.free)
		db = open(time.Hour)
		if err := db.Maintain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if cut := db.Stats().Cut > old; cut != c.cut {
			t.Errorf("with %d bytes free: cut %v", c.free, cut)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestGracePeriodRecountsAfterLackOfMemory(t *testing.T) {
	reads := budget.New(budget.Options{Bytes: 64 << 20})
	w := newRetentionWorld(t, Options{Budget: reads})
	w.hours(30)
	w.append(pods("old", 0, 2000, w.clock.Now().Add(-20*time.Hour)))
	reads.SetCapacity(1, 1)
	require.NoError(t, w.SetRetention(t.Context(), RetentionSettings{Retention: 6 * time.Minute}))
	require.True(t, w.Stats().Withheld.Incomplete)

	reads.SetCapacity(64<<20, 64<<20)
	w.clock.Advance(10 * time.Minute)
	w.maintain()
	require.False(t, w.Stats().Withheld.Incomplete)
	require.EqualValues(t, 2030, w.Stats().Withheld.Samples)
}
