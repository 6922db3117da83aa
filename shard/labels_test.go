package shard

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// writeSamples applies one entry with a sample for each of some series.
func (w *pairWorld) writeSamples(series int, sample func(i int) (labels.Labels, int64)) {
	b := &model.Batch{}
	for i := range series {
		ls, t := sample(i)
		b.T, b.V, b.ST = append(b.T, t), append(b.V, 1), append(b.ST, 0)
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, ls), From: i, To: i + 1})
	}
	w.apply(w.encode(b))
}

// TestLabelsMatchSelect compares label queries with the labels of the selected series. Most series
// are short-lived, so the first series of a value is often outside the range, deleted or expired.
//
//tier:long
func TestLabelsMatchSelect(t *testing.T) {
	for seed := range uint64(4) {
		w := newPairWorld(t, seed, 1)
		r, rng := w.replicas[0], w.rng
		someTime := func() int64 { return w.now - rng.Int64N(8*pair.Bucket) }
		matcher := func() *labels.Matcher {
			return labels.MustNewMatcher(matchTypes[rng.IntN(4)], []string{"__name__", "pod", "rare0"}[rng.IntN(3)], fmt.Sprint("v", rng.IntN(4)))
		}
		search := func() *labels.Matcher {
			patterns := []string{"", "v1", "v1.*", "(?i)V1.*", "v1|v2|none", "v3|", ".*1.*", ".+", ".*"}
			return labels.MustNewMatcher(matchTypes[rng.IntN(4)], []string{"__name__", "pod", "rare1"}[rng.IntN(3)], patterns[rng.IntN(len(patterns))])
		}
		for range 40 {
			w.now += pair.Bucket / 2
			switch rng.IntN(10) {
			case 0, 1:
				w.must2(r.Flush(t.Context()))
			case 2:
				w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
			case 3, 4:
				w.apply(AppendDeleteOp(nil, []Matchers{{matcher()}}, someTime()-4*pair.Bucket, someTime()))
			case 5:
				w.apply(AppendCutOp(nil, pair.Floor(someTime()-2*pair.Bucket)))
			default:
				w.writeSamples(100, func(int) (labels.Labels, int64) {
					return labels.FromStrings("__name__", fmt.Sprint("v", rng.IntN(20)), "pod", fmt.Sprint("v", rng.IntN(100)),
						fmt.Sprint("rare", rng.IntN(30)), fmt.Sprint("v", rng.IntN(2))), someTime()
				})
			}
			for range 10 {
				req := &model.SelectRequest{MinT: someTime() - pair.Bucket}
				req.MaxT = req.MinT + rng.Int64N([]int64{1, 10}[rng.IntN(2)]*pair.Bucket)
				for range rng.IntN(3) {
					req.Matchers = append(req.Matchers, search())
				}
				w.compareLabels(r, req, []string{"__name__", "pod", "rare1", "none"}[rng.IntN(4)])
			}
		}
	}
}

func (w *pairWorld) compareLabels(r *pairReplica, req *model.SelectRequest, name string) {
	w.t.Helper()
	sel, err := r.Select(w.t.Context(), req)
	w.must(err)
	var wantNames, wantValues []string
	for _, s := range sel.Series {
		s.Labels().Range(func(l labels.Label) {
			if wantNames = append(wantNames, l.Name); l.Name == name {
				wantValues = append(wantValues, l.Value)
			}
		})
	}
	w.must(sel.Close())
	slices.Sort(wantNames)
	slices.Sort(wantValues)
	wantNames = slices.Compact(wantNames)
	wantValues = slices.Compact(wantValues)

	if got, err := r.LabelNames(w.t.Context(), req); err != nil || !slices.Equal(got, wantNames) {
		w.t.Fatalf("%+v: got names %v, %v, want %v", req, got, err, wantNames)
	}
	if got, err := r.LabelValues(w.t.Context(), name, req); err != nil || !slices.Equal(got, wantValues) {
		w.t.Fatalf("%+v: got values of %s %v, %v, want %v", req, name, got, err, wantValues)
	}

	for _, limit := range []int{1, 3, 20} {
		limited := *req
		limited.LabelLimit = limit
		if got, err := r.LabelNames(w.t.Context(), &limited); err != nil || !slices.Equal(got, wantNames[:min(limit, len(wantNames))]) {
			w.t.Fatalf("%+v: got names %v, %v, want the first of %v", limited, got, err, wantNames)
		}
		if got, err := r.LabelValues(w.t.Context(), name, &limited); err != nil || !slices.Equal(got, wantValues[:min(limit, len(wantValues))]) {
			w.t.Fatalf("%+v: got values of %s %v, %v, want the first of %v", limited, name, got, err, wantValues)
		}
	}
}

func TestLabelsAreReadFromPostings(t *testing.T) {
	w := newPairWorld(t, 0, 1)
	r, cache := w.replicas[0], block.NewCache(32<<20)
	w.must(r.Close())
	r.opts.IndexCache = cache
	w.open(r)
	for range 4 {
		w.now += 2 * pair.Bucket
		w.writeSamples(5000, func(i int) (labels.Labels, int64) {
			return labels.FromStrings("__name__", fmt.Sprint("m", i%2), "pod", fmt.Sprint(i)), w.now
		})
		w.must2(r.Flush(t.Context()))
	}
	all := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	pages := func() int64 { return int64(cache.Stats().Hits + cache.Stats().Misses) }
	names, err := r.LabelNames(t.Context(), all)
	w.must(err)
	values, err := r.LabelValues(t.Context(), "__name__", all)
	w.must(err)
	forLabels := pages()
	sel, err := r.Select(t.Context(), all)
	w.must(err)
	w.must(sel.Close())
	if got := fmt.Sprint(names, values); got != "[__name__ pod] [m0 m1]" {
		t.Errorf("got %s", got)
	}
	if forSelect := pages() - forLabels; forLabels*5 > forSelect {
		t.Errorf("label queries read %d index pages, and selecting all series %d", forLabels, forSelect)
	}
}

// Most series of a block have ended before the range, so each value has to try many of them.
func TestLabelsOfEndedSeriesReadNoPages(t *testing.T) {
	const pods, running = 5000, 10
	w := newPairWorld(t, 0, 1)
	r, cache := w.replicas[0], block.NewCache(32<<20)
	w.must(r.Close())
	r.opts.IndexCache = cache
	w.open(r)
	start := pair.Floor(w.now)
	w.writeSamples(pods, func(i int) (labels.Labels, int64) {
		at := start
		if i >= pods-running {
			at++
		}
		return labels.FromStrings("__name__", "m", "pod", fmt.Sprintf("%05d", i)), at
	})
	w.must2(r.Flush(t.Context()))
	req := &model.SelectRequest{MinT: start + 1, MaxT: math.MaxInt64}
	_, err := r.LabelValues(t.Context(), "pod", req)
	w.must(err)
	// A series has 24 bytes of span, about 30 bytes of postings, and about 90 bytes in its page.
	if size := cache.Stats().Bytes; size > 64*pods {
		t.Errorf("the cache has %d bytes per series, want only the postings and the spans", size/pods)
	}

	before := cache.Stats().Misses
	values, err := r.LabelValues(t.Context(), "pod", req)
	w.must(err)
	if len(values) != running {
		t.Errorf("pods in the range: got %v, want the last %d", values, running)
	}
	if n := cache.Stats().Misses - before; n > 0 {
		t.Errorf("a repeated query read %d parts of the index, want none", n)
	}
	w.compareLabels(r, req, "pod")
}

// A lookup holds the spans of a block even if the index cache evicts them.
func TestLabelLookupChargesSpans(t *testing.T) {
	const pods, spanBytes = 10_000, 24
	w := newPairWorld(t, 0, 1)
	r, start := w.replicas[0], pair.Floor(w.now)
	w.writeSamples(pods, func(i int) (labels.Labels, int64) {
		return labels.FromStrings("__name__", "m", "pod", fmt.Sprint(i)), start + int64(i)
	})
	w.must2(r.Flush(t.Context()))
	lookUpLastPod := func(budgetBytes int64) (values []string, charged int64, err error) {
		ctx, read := budget.New(budget.Options{Bytes: budgetBytes}).Hold(t.Context(), budget.Request{})
		defer read.Close()
		values, err = r.LabelValues(ctx, "pod", &model.SelectRequest{MinT: start + pods - 1, MaxT: math.MaxInt64})
		return values, read.Bytes(), err
	}
	if _, _, err := lookUpLastPod(pods * spanBytes / 2); !budget.Exhausted(err) {
		t.Errorf("with memory for half of the spans: got error %v, want an exhausted budget", err)
	}
	values, charged, err := lookUpLastPod(4 * pods * spanBytes)
	w.must(err)
	if !slices.Equal(values, []string{fmt.Sprint(pods - 1)}) || charged > 1000 {
		t.Errorf("got %v with %d bytes still charged, want only the last pod", values, charged)
	}
}
