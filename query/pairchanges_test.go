package query_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	storage "github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// memDB is an engine in memory whose clock stands at a time.
func memDB(t testing.TB, at time.Time, retention time.Duration) (*storage.DB, *clock.Manual) {
	t.Helper()
	c := clock.NewManual(at)
	db, err := storage.Open("data", &storage.Options{FS: vfs.NewMem(), Clock: c, Shards: 2, Retention: retention, MinFreeBytes: -1, SegmentBytes: 1 << 16})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db, c
}

// TestPairChanges: what a sample of one sender changes of the samples that are chosen lies in what
// has changed, and where there is one sender only that is little.
func TestPairChanges(t *testing.T) {
	const now = 1_700_000_000_000
	rng := rand.New(rand.NewPCG(3, 3))
	db, _ := memDB(t, time.UnixMilli(now), -1)
	r := query.NewPairReader(db, "replica")
	shown := func() map[string]int64 {
		sel, err := model.Select(t.Context(), r, &model.SelectRequest{MinT: 0, MaxT: math.MaxInt64})
		if err != nil {
			t.Fatal(err)
		}
		defer sel.Close()
		out := map[string]int64{}
		for _, s := range sel.Series {
			var c model.Columns
			if err := s.Read(&c); err != nil {
				t.Fatal(err)
			}
			for i, at := range c.T {
				out[fmt.Sprint(s.Labels(), at, c.V[i])] = at
			}
		}
		return out
	}
	req := &model.ChangesRequest{Within: model.TimeRange{MinT: math.MinInt64, MaxT: math.MaxInt64}}
	far := 0
	for i := range 300 {
		before := shown()
		req.Since = r.Changes(t.Context(), req).Revision
		at, ls := now-rng.Int64N(3*pair.Bucket), []string{"__name__", "m"}
		if i >= 100 {
			ls = append(ls, "replica", fmt.Sprint(rng.IntN(2)))
		}
		b := &model.Batch{T: []int64{at}, V: []float64{float64(i)}, Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings(ls...)), To: 1}}}
		if _, err := db.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		c, after := r.Changes(t.Context(), req), shown()
		if i < 100 && (len(c.Times) != 1 || c.Times[0].MaxT-c.Times[0].MinT >= 1000) {
			t.Fatalf("without a pair a sample changes %v", c.Times)
		}
		for _, both := range [][2]map[string]int64{{before, after}, {after, before}} {
			for s, x := range both[0] {
				if _, same := both[1][s]; same {
					continue
				}
				if x != at {
					far++
				}
				if !slices.ContainsFunc(c.Times, func(r model.TimeRange) bool { return x >= r.MinT && x <= r.MaxT }) {
					t.Fatalf("a sample at %d changes %s, and only %v has changed", at, s, c.Times)
				}
			}
		}
	}
	if far == 0 {
		t.Error("no sample has changed the choice of others")
	}
}
