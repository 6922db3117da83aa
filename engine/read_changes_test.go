package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestChanges: the changes are those of all shards, and a revision of other shards says nothing.
func TestChanges(t *testing.T) {
	f := newFixture(t, Options{Shards: 4})
	now := start.UnixMilli()
	write := func(series, at int64) {
		t.Helper()
		if _, err := f.Append(context.Background(), floats(labels.FromStrings("__name__", "m", "s", fmt.Sprint(series)), []int64{at}, []float64{float64(at)})); err != nil {
			t.Fatal(err)
		}
	}
	ask := func(since model.Revision) *model.Changes {
		return f.DB.Changes(t.Context(), &model.ChangesRequest{Since: since, Within: model.TimeRange{MinT: math.MinInt64, MaxT: math.MaxInt64}})
	}
	for s := range int64(20) {
		write(s, now)
	}
	for s := range int64(20) {
		before := ask(nil).Revision
		write(s, now-s*60_000)
		c := ask(before)
		holds := func(at int64) bool {
			return slices.ContainsFunc(c.Times, func(x model.TimeRange) bool { return at >= x.MinT && at <= x.MaxT })
		}
		if s > 0 && !holds(now-s*60_000) || holds(now-s*60_000+5000) || holds(now-s*60_000-5000) {
			t.Errorf("a sample at %d changes %v", now-s*60_000, c.Times)
		}
		if again := ask(c.Revision); len(again.Times) > 0 {
			t.Errorf("nothing has changed since, and yet %v", again.Times)
		}
	}
	for _, since := range []model.Revision{nil, ask(nil).Revision[:2]} {
		if c := ask(since); len(c.Revision) != 4 || len(c.Times) != 1 || c.Times[0].MinT != math.MinInt64 || c.Times[0].MaxT != math.MaxInt64 {
			t.Errorf("since a revision of %d shards %v has changed", len(since), c.Times)
		}
	}
}

// TestDamageChanges: what is found damaged, and what is given up, is no longer what it was.
func TestDamageChanges(t *testing.T) {
	mem := vfs.NewMem()
	db, err := Open("data", memOptions(mem))
	if err != nil {
		t.Fatal(err)
	}
	b := floats(labels.FromStrings("__name__", "m"), nil, nil)
	for i := range 5000 {
		b.T, b.V = append(b.T, start.UnixMilli()+int64(i)*1000), append(b.V, math.Sin(float64(i)))
	}
	b.Series[0].To = len(b.T)
	_, err = db.Append(t.Context(), b)
	if err := errors.Join(err, db.Flush(t.Context()), db.Close()); err != nil {
		t.Fatal(err)
	}
	shardOf := 0
	if _, err := mem.Stat(path.Join("data", datadir.ShardPath(1), "0000000000000000.blk")); err == nil {
		shardOf = 1
	}
	h := &harm{"flip in a chunk", flipAt(func(n int) int { return n / 4 })}
	h.to(t, mem, path.Join("data", datadir.ShardPath(shardOf), "0000000000000000.blk"))
	if db, err = Open("data", memOptions(mem)); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}()
	all := &model.ChangesRequest{Within: model.TimeRange{MinT: math.MinInt64, MaxT: math.MaxInt64}}
	all.Since = db.Changes(t.Context(), all).Revision
	changes := func(what string) {
		t.Helper()
		c := db.Changes(t.Context(), all)
		if len(c.Times) != 1 || c.Times[0] != all.Within {
			t.Errorf("%s: %v has changed", what, c.Times)
		}
		all.Since = c.Revision
	}
	if n := db.shards()[shardOf].Quarantined(); n != 0 {
		t.Fatal("the damage is known before anything is read")
	}
	if _, omitted, err := everything(t, db, true); err != nil || len(omitted) != 1 {
		t.Fatalf("omitted %q: %v", omitted, err)
	}
	changes("a block is found damaged")
	if _, err := db.GiveUp(t.Context(), fmt.Sprint(shardOf, "/0000000000000000.blk")); err != nil {
		t.Fatal(err)
	}
	changes("it is given up")
}
