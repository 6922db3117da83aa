package shard

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestHeadSnapshotIsConsistent: what a selection shows was fixed when it began, whatever is written,
// flushed, merged, chosen, put back or installed before it takes its series.
//
//tier:long
func TestHeadSnapshotIsConsistent(t *testing.T) {
	ctx := context.Background()
	for seed := range uint64(25) {
		w := newPairWorld(t, seed, 2)
		type later struct {
			hash       func(context.Context) (uint64, uint64, error)
			index, sum uint64
		}
		var waiting []later
		for range 40 {
			if w.rng.IntN(8) == 0 {
				w.keep(floorTo(w.now-w.rng.Int64N(4*pair.Bucket), pair.Bucket) - 1)
			} else {
				w.step()
			}
			for _, r := range w.replicas {
				w.work(r)
				if w.rng.IntN(3) == 0 {
					x := later{hash: r.BeginHash()}
					var err error
					x.index, x.sum, err = r.Hash(ctx)
					w.must(err)
					waiting = append(waiting, x)
				}
			}
			for len(waiting) > 0 && w.rng.IntN(3) == 0 {
				k := w.rng.IntN(len(waiting))
				index, sum, err := waiting[k].hash(ctx)
				if mustButGone(w, err); index != waiting[k].index || sum != waiting[k].sum {
					t.Fatalf("seed %d: what was held at entry %d has changed until entry %d", seed, waiting[k].index, len(w.log))
				}
				waiting[k] = waiting[len(waiting)-1]
				waiting = waiting[:len(waiting)-1]
			}
		}
		for _, x := range waiting {
			_, sum, err := x.hash(ctx)
			if mustButGone(w, err); sum != x.sum {
				t.Fatalf("seed %d: what was held at entry %d has changed in the end", seed, x.index)
			}
		}
		for _, r := range w.replicas {
			if n := len(r.head.snapshots.all); n > 0 {
				t.Errorf("%d snapshots are still open", n)
			}
		}
	}
}

// mustButGone fails on an error, unless it is that of removing a dead block which a shard that was
// opened anew has removed.
func mustButGone(w *pairWorld, err error) {
	w.t.Helper()
	if !notExist(err) {
		w.must(err)
	}
}

// TestReadersBesideWrites: readers share what is written on, and see each entry as a whole or
// not at all, in more series than are taken at once. Each entry has a sample for every series,
// one that replaces an earlier, and a new series.
//
//tier:long,race
func TestReadersBesideWrites(t *testing.T) {
	const series, entries = takeBatch + 100, 150
	s, err := Open(Options{Dir: "s", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	var keys [][]byte
	for i := range series + entries {
		keys = append(keys, model.AppendKey(nil, labels.FromStrings("__name__", "m", "i", fmt.Sprint(i))))
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for ended := false; !ended && !t.Failed(); {
				select {
				case <-done:
					ended = true
				default:
				}
				checkEntries(t, s, series)
			}
		})
	}
	lim := &Limits{MinT: math.MinInt64, MaxT: math.MaxInt64}
	for n := int64(1); n <= entries; n++ {
		b, items := &model.Batch{}, []Item(nil)
		for i, key := range keys[:series+n] {
			b.Series = append(b.Series, model.BatchSeries{Key: key, From: len(b.T), To: len(b.T) + 2})
			b.T, b.V = append(b.T, n, n-1), append(b.V, float64(n), -float64(n))
			items = append(items, Item{Series: i, Hash: model.HashKey(key), Key: key})
		}
		var o Op
		s.Encode(&o, b, items, lim)
		if _, err := s.Apply(uint64(n), append(PayloadHeader(nil), o.Bytes(lim)...)); err != nil {
			t.Fatal(err)
		}
		if n%50 == 0 {
			if _, err := s.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	close(done)
	wg.Wait()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// checkEntries reads all series and compares them with what the entries have brought that the
// selection shows.
func checkEntries(t *testing.T, s *Shard, series int) {
	sel, err := s.Select(t.Context(), &model.SelectRequest{MinT: 1, MaxT: math.MaxInt64})
	if err != nil {
		t.Error(err)
		return
	}
	defer sel.Close()
	n := int64(sel.Applied())
	if n > 0 && len(sel.Series) != series+int(n) {
		t.Errorf("after entry %d there are %d series, want %d", n, len(sel.Series), series+int(n))
	}
	var c model.Columns
	for _, x := range sel.Series {
		c.Reset()
		if err := x.Read(&c); err != nil {
			t.Error(err)
			return
		}
		for i, at := range c.T {
			want := float64(at)
			if at < n {
				want = -float64(at + 1)
			}
			if c.V[i] != want || i > 0 && at != c.T[i-1]+1 || i == len(c.T)-1 && at != n {
				t.Errorf("after entry %d %s has %v %v", n, x.Labels(), c.T, c.V)
				return
			}
		}
	}
}

// TestTakeFails: a selection that could not take all of the head's series is not filled with some.
func TestTakeFails(t *testing.T) {
	w := newPairWorld(t, 1, 1)
	w.apply(w.encode(w.batch(w.now, w.now+600_000)))
	sel := w.replicas[0].Hold().Fix([]*model.SelectRequest{{MaxT: math.MaxInt64}})[0]
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := sel.Take(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("taken under an ended context: %v", err)
	}
	if err := sel.Fill(t.Context()); !errors.Is(err, context.Canceled) {
		t.Errorf("filled after that: %v, with %d series", err, len(sel.Series))
	}
	w.must(sel.Close())
}
