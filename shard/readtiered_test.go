package shard

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// writeEvery writes a series with random values at an interval.
func (w *pairWorld) writeEvery(sender, kind string, from, to, interval int64) {
	b := &model.Batch{}
	for t := from; t < to; t += interval {
		b.T, b.V, b.ST = append(b.T, t), append(b.V, w.rng.Float64()), append(b.ST, 0)
	}
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "m", senderLabel, sender, "kind", kind)), To: len(b.T)}}
	w.apply(w.encode(b))
}

// readSenders reads the senders of every kind with windows, or in full if win is zero.
func (w *pairWorld) readSenders(c *model.Columns, win model.Windows, ms ...*labels.Matcher) (out [][][5]float64) {
	w.t.Helper()
	sel, err := w.replicas[0].Select(w.t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: ms})
	w.must(err)
	defer func() { w.must(sel.Close()) }()
	byKind := map[string][]model.Series{}
	for _, s := range sel.Series {
		byKind[s.Labels().Get("kind")] = append(byKind[s.Labels().Get("kind")], s)
	}
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		senders := byKind[kind]
		if c.Reset(); win == (model.Windows{}) {
			w.must(senders[0].Read(c))
			out = append(out, evaluate(c, &model.Windows{First: w.now, Width: 2 * w.now, Count: 1, Need: model.NeedAll}))
			continue
		}
		if merged, err := senders[0].(model.MergeableSeries).ReadMerged(c, &win, senders); err != nil || !merged.OK {
			w.t.Fatalf("%+v: %+v, %v", win, merged, err)
		}
		out = append(out, evaluate(c, &win))
	}
	return out
}

func sameWindows(a, b [][][5]float64) bool {
	return len(a) > 0 && slices.EqualFunc(a, b, slices.Equal)
}

// TestTieredDashboardsStayLocal includes series whose chunks are too short or sparse for ordinary rollups.
func TestTieredDashboardsStayLocal(t *testing.T) {
	days, r := newDaysWorld(t, 1)
	w := newTierWorld(days)
	w.writeKinds("a", 0, 4*dayMillis)
	w.writeEvery("a", "sparse", 0, 4*dayMillis, 40*60_000)
	w.writeEvery("a", "large enough for the budget", 0, 4*dayMillis, 30_000)
	w.writeEvery("a", "across blocks", 2*dayMillis-70_000, 2*dayMillis+40_000, 30_000)
	w.now = 10 * dayMillis
	w.maintain(r)
	dashboards := func() (out [][][5]float64) {
		for _, need := range []model.Need{model.NeedCounter, model.NeedLastTwo, model.NeedEnds, model.NeedMin, model.NeedMax, model.NeedLast} {
			for _, width := range []int64{6*hourMillis + 30_000, 6 * hourMillis, 300_000} {
				var ms []*labels.Matcher
				if need == model.NeedCounter {
					ms = append(ms, labels.MustNewMatcher(labels.MatchEqual, "kind", "0"))
				}
				for _, first := range []int64{0, 5 * hourMillis} {
					out = append(out, w.readSenders(&model.Columns{}, model.Windows{First: first, Step: 6 * hourMillis, Width: width, Count: 17, Need: need}, ms...)...)
				}
			}
		}
		return out
	}
	want := dashboards()
	if n := w.tierAll(); n != 2 {
		t.Fatalf("%d windows were tiered", n)
	}
	w.offline("a dashboard", func() {
		w.must(r.Close())
		w.open(r)
		if !sameWindows(dashboards(), want) {
			t.Error("the results differ from those of local blocks")
		}
		all := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
		_, err := r.Exemplars(t.Context(), all)
		w.must(err)
		if kinds, err := r.LabelValues(t.Context(), "kind", all); err != nil || len(kinds) != 7 {
			t.Errorf("label values %v, %v", kinds, err)
		}
	})
}

//tier:long
func TestTieredReadsArePlanned(t *testing.T) {
	days, r := newDaysWorld(t, 1)
	w := newTierWorld(days)
	for kind := range 24 {
		w.writeEvery("a", fmt.Sprintf("%02d", kind), 0, 2*dayMillis, 20_000)
	}
	w.writeEvery("b", "00", hourMillis, 2*hourMillis, 20_000)
	w.now = 10 * dayMillis
	w.maintain(r)
	w.tierAll()
	size := w.store.Objects("")[0].Size
	if size < 4*256<<10 {
		t.Fatalf("an object of %d bytes needs few requests even without a plan", size)
	}
	read := func(name string, win model.Windows, maxBytes int64) {
		t.Helper()
		w.must(r.Close())
		r.opts.Bucket = block.NewBucket(block.BucketOptions{Store: w.store, FS: vfs.NewMem(), CacheDir: "cache", CacheBytes: 1 << 30})
		defer r.opts.Bucket.Close()
		w.open(r)
		reads := &model.ObjectReads{}
		w.readSenders(&model.Columns{Context: model.WithObjectReads(t.Context(), reads)}, win)
		if got := reads.Take(); got.Requests == 0 || got.Requests > 2 || got.Bytes > maxBytes {
			t.Errorf("%s: %+v; want at most 2 requests and %d bytes", name, got, maxBytes)
		}
		if win.Count > 0 {
			w.compareWindows(r, win)
		}
	}
	unaligned, sums := hourly(), hourly()
	unaligned.Step, sums.Need = 37*60_000, model.NeedSum
	read("all samples", model.Windows{}, size)
	read("unaligned steps", unaligned, size)
	read("sums of fractions", sums, size)
	read("overlapping senders", hourly(), size/8)
	w.apply(w.delete(one("kind", "23"), hourMillis+100, hourMillis+200_000))
	read("a delete", hourly(), size/8)

	w.must(r.Close())
	r.opts.Bucket = block.NewBucket(block.BucketOptions{Store: w.store})
	defer r.opts.Bucket.Close()
	w.open(r)
	w.writeEvery("a", "00", 3*dayMillis, 3*dayMillis+5, 1)
	w.inject(objstoretest.Get, objstoretest.Fault{Err: objstore.ErrArchived})
	ctx := model.AllowOmissions(t.Context())
	if got := w.readSenders(&model.Columns{Context: ctx}, model.Windows{}); got[0][0][0] != 5 || !r.Sound() {
		t.Errorf("a partial read returned %v samples; want the 5 local ones, and no block in quarantine", got[0][0][0])
	}
	if got := model.Omitted(ctx); len(got) != 1 || !strings.Contains(got[0], "lifecycle rule") {
		t.Errorf("warnings %q", got)
	}
	w.apply(AppendSealOp(nil, 0, 2*dayMillis-1))
	w.flush(r)
	seal, _ := r.OpenSeal()
	if _, err := r.Upload(ctx, seal.Index, "incomplete"); !errors.Is(err, objstore.ErrArchived) {
		t.Errorf("rewriting an unreadable object in a context that allows omissions returned %v", err)
	}
}
