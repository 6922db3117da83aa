package shard

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// lookupWorld is a shard with an index cache, and the timestamps that each of its series must have.
type lookupWorld struct {
	*pairWorld
	shard              *Shard
	cache              *block.Cache
	samples, exemplars timesByKey
}

type timesByKey map[string][]int64

func newLookupWorld(t *testing.T, seed uint64) *lookupWorld {
	w := &lookupWorld{pairWorld: newPairWorld(t, seed, 1), cache: block.NewCache(32 << 20), samples: timesByKey{}, exemplars: timesByKey{}}
	r := w.replicas[0]
	w.must(r.Close())
	r.opts.IndexCache = w.cache
	w.open(r)
	w.shard = r.Shard
	return w
}

// writePods writes a sample to each series of some pods. One series in fifteen also gets an exemplar.
func (w *lookupWorld) writePods(first, end int, at int64) {
	b := &model.Batch{}
	for pod := first; pod < end; pod++ {
		for metric := range 5 {
			ls := labels.FromStrings("__name__", fmt.Sprint("m", metric), "ns", fmt.Sprint("n", pod/2%4), "pod", fmt.Sprint("p", pod/2))
			if pod%8 != 0 {
				ls = labels.NewBuilder(ls).Set(senderLabel, fmt.Sprint(pod%2)).Labels()
			}
			s := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T), To: len(b.T) + 1, EFrom: len(b.Exemplars)}
			b.T = append(b.T, at)
			b.V = append(b.V, 1)
			b.ST = append(b.ST, 0)
			w.samples.add(s.Key, at)

			if metric == 0 && pod%3 == 0 {
				b.Exemplars = append(b.Exemplars, model.Exemplar{T: at, Labels: model.AppendKeyLabel(nil, "trace", "1")})
				w.exemplars.add(s.Key, at)
			}
			s.ETo = len(b.Exemplars)
			b.Series = append(b.Series, s)
		}
	}
	w.apply(w.encode(b))
}

func (m timesByKey) add(key []byte, t int64) {
	m[string(key)] = slices.Compact(slices.Sorted(slices.Values(append(m[string(key)], t))))
}

func (w *lookupWorld) delete(matchers Matchers, minT, maxT int64) {
	w.apply(AppendDeleteOp(nil, []Matchers{matchers}, minT, maxT))
	for _, all := range []timesByKey{w.samples, w.exemplars} {
		for key, times := range all {
			if matchers.Fit([]byte(key)) {
				all[key] = slices.DeleteFunc(times, func(t int64) bool { return minT <= t && t <= maxT })
			}
		}
	}
}

// selectedBy returns the timestamps that a request selects.
func (m timesByKey) selectedBy(req *model.SelectRequest) timesByKey {
	selected := timesByKey{}
	for key, times := range m {
		for _, t := range times {
			if req.MinT <= t && t <= req.MaxT && Matchers(req.Matchers).Fit([]byte(key)) {
				selected[key] = append(selected[key], t)
			}
		}
	}
	return selected
}

func (w *lookupWorld) checkSamples(req *model.SelectRequest) {
	sel, err := w.shard.Select(w.t.Context(), req)
	w.must(err)
	defer sel.Close()

	got := timesByKey{}
	for _, s := range sel.Series {
		var c model.Columns
		w.must(s.Read(&c))
		if len(c.T) > 0 {
			got[string(s.Key())] = c.T
		}
	}
	require.Equal(w.t, w.samples.selectedBy(req), got, "samples of %+v", req)
}

func (w *lookupWorld) checkExemplars(req *model.SelectRequest) {
	list, err := w.shard.Exemplars(w.t.Context(), req)
	w.must(err)

	got := timesByKey{}
	for _, s := range list {
		key := string(model.AppendKey(nil, s.Labels))
		for _, e := range s.Exemplars {
			got[key] = append(got[key], e.T)
		}
	}
	require.Equal(w.t, w.exemplars.selectedBy(req), got, "exemplars of %+v", req)
}

// checkCounts compares CountLabels with the labels of the selected series.
func (w *pairWorld) checkCounts(s *Shard, without string, reqs ...*model.SelectRequest) {
	distinct := map[string]labels.Labels{}
	for _, req := range reqs {
		sel, err := s.Select(w.t.Context(), req)
		w.must(err)
		for _, x := range sel.Series {
			ls := labels.NewBuilder(x.Labels()).Del(without).Labels()
			distinct[string(ls.Bytes(nil))] = ls
		}
		w.must(sel.Close())
	}
	want := map[labels.Label]int{}
	for ls := range maps.Values(distinct) {
		ls.Range(func(l labels.Label) { want[l]++ })
	}

	counts, err := CountLabels(w.t.Context(), []*Shard{s}, reqs, without)
	w.must(err)
	got := map[labels.Label]int{}
	for name, values := range counts.Labels {
		for _, v := range values {
			got[labels.Label{Name: name, Value: v.Value}] = v.Series
		}
	}
	require.Equal(w.t, len(distinct), counts.Series, "series of %+v without %q", reqs[0], without)
	require.Equal(w.t, want, got, "counts of %+v without %q", reqs[0], without)
}

func parseMatchers(triples ...string) (matchers Matchers) {
	for m := range slices.Chunk(triples, 3) {
		kind := slices.IndexFunc(matchTypes, func(t labels.MatchType) bool { return t.String() == m[1] })
		matchers = append(matchers, labels.MustNewMatcher(matchTypes[kind], m[0], m[2]))
	}
	return matchers
}

// TestLookupsMatchModel repeats a few selectors between changes of the shard, so that any stale cache entry is used.
//
//tier:long
func TestLookupsMatchModel(t *testing.T) {
	selectors := []Matchers{nil, nil, parseMatchers("pod", "=~", "p1.*"), parseMatchers("ns", "=", "n1", "pod", "=~", ".*[135]"),
		parseMatchers("__name__", "=", "m0", "pod", "!~", "p2.*"), parseMatchers("pod", "=", "p3"), parseMatchers(senderLabel, "=~", "|1.*")}

	for seed := range uint64(8) {
		w := newLookupWorld(t, seed)
		rng := w.rng
		someTime := func() int64 { return w.now - rng.Int64N(3*pair.Bucket) }
		someRequest := func() *model.SelectRequest {
			req := allTimeRequest(selectors[rng.IntN(len(selectors))]...)
			if rng.IntN(2) == 0 {
				req.MinT = someTime()
			}
			if rng.IntN(4) == 0 {
				req.MaxT = max(req.MinT, someTime())
			}
			return req
		}

		for step := range 60 {
			w.now += pair.Bucket / 4
			switch first := step + rng.IntN(60); rng.IntN(12) {
			case 0:
				w.must2(w.shard.Flush(t.Context()))
			case 1:
				w.must(w.shard.Maintain(t.Context(), time.UnixMilli(w.now)))
			case 2, 3:
				w.delete(parseMatchers("pod", "=", fmt.Sprint("p", first/2)), math.MinInt64, math.MaxInt64)
			case 4:
				w.delete(selectors[2+rng.IntN(len(selectors)-2)], someTime()-pair.Bucket, someTime())
			case 5:
				w.apply(AppendDropOp(nil, append(w.shard.Emptied(), uint32(1+rng.IntN(300)))))
			case 6:
				w.shard.Sweep(time.UnixMilli(w.now), time.Hour)
			case 7:
				w.writePods(first, first+rng.IntN(4), someTime())
			default:
				w.writePods(step, first, w.now)
			}

			for range 4 {
				req := someRequest()
				w.checkSamples(req)
				w.checkExemplars(req)
				w.compareLabels(w.replicas[0], req, []string{"__name__", "pod", "ns"}[rng.IntN(3)])
				w.checkCounts(w.shard, []string{"", "", senderLabel}[rng.IntN(3)], req)
			}
			w.checkCounts(w.shard, "", someRequest(), someRequest())
		}
	}
}

func TestRepeatedPatternIsMatchedOnlyAgainstNewSeries(t *testing.T) {
	w := newLookupWorld(t, 0)
	m := parseMatchers("pod", "=~", ".*1")[0]
	searches := 0
	match := func(ctx context.Context) ([]uint32, error) {
		sel := w.shard.Hold().Fix([]*model.SelectRequest{allTimeRequest(m)})[0]
		defer sel.Close()

		head := &cachingIndex{snapshotIndex{w.shard.head, sel.snapshot}, ctx, sel.q}
		return head.CachedMatches(m, func() ([]uint32, error) {
			searches++
			return index.Select(head.snapshotIndex, []*labels.Matcher{m})
		})
	}
	expect := func(series, wantSearches int) {
		t.Helper()
		numbers, err := match(t.Context())
		require.NoError(t, err)
		require.Len(t, numbers, series)
		require.Equal(t, wantSearches, searches)
	}

	w.writePods(0, 100, w.now)
	expect(50, 1)
	expect(50, 2)
	expect(50, 2)
	require.Greater(t, w.cache.Stats().Bytes, int64(50*matchBytes), "the index cache is charged")

	w.writePods(100, 104, w.now)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := match(canceled)
	require.ErrorIs(t, err, context.Canceled)
	expect(60, 2)
}

func TestExemplarsReadOnlyTheirSeries(t *testing.T) {
	s, cache := flushedPods(t, 0, 2000)
	search := func() {
		list, err := s.Exemplars(t.Context(), allTimeRequest(parseMatchers("__name__", "=", "m")...))
		require.NoError(t, err)
		require.Empty(t, list)
	}

	search()
	require.Equal(t, 1, cacheLookups(cache, search), "only the list of the series with exemplars")
}

func TestCountsAreReusedWhileTheSeriesAreTheSame(t *testing.T) {
	w := newLookupWorld(t, 0)
	count := func() *model.LabelCounts {
		req := &model.SelectRequest{MinT: w.now - pair.Bucket, MaxT: w.now}
		counts, err := CountLabels(t.Context(), []*Shard{w.shard}, []*model.SelectRequest{req}, "")
		require.NoError(t, err)
		return counts
	}

	w.writePods(0, 10, w.now)
	count() // Only a repeated count is cached.
	first := count()
	w.now += pair.Bucket
	w.writePods(0, 8, w.now)
	require.Same(t, first, count())

	w.now++
	require.Equal(t, 40, count().Series, "two pods have left the range")
	w.writePods(9, 10, w.now)
	require.Equal(t, 45, count().Series, "one of them has returned")
}

func TestDeletesPurgeTheIndexTogether(t *testing.T) {
	w, _ := flushedPodsWorld(t, 0, 2000)
	s := w.replicas[0].Shard
	version := s.head.mu.keys.Version()
	for pod := range 10 {
		w.apply(AppendDeleteOp(nil, []Matchers{parseMatchers("pod", "=", fmt.Sprintf("%04d", pod))}, math.MinInt64, math.MaxInt64))
		require.Len(t, s.Emptied(), 1)
		require.Equal(t, s.Idle(math.MaxInt), s.Emptied())
		w.apply(AppendDropOp(nil, s.Emptied()))
	}
	require.Equal(t, 1990, s.Stats().Series)
	require.Equal(t, version, s.head.mu.keys.Version(), "the postings have not been rewritten")

	s.Sweep(time.UnixMilli(w.now), time.Hour)
	require.Equal(t, 1990, s.head.mu.byNo.held)
}

func TestNarrowSelectionDoesNotKeepDeletedSeries(t *testing.T) {
	w, _ := flushedPodsWorld(t, 0, 2000)
	w.apply(AppendDeleteOp(nil, []Matchers{parseMatchers("node", "=", "0")}, math.MinInt64, math.MaxInt64))
	expect := func(matchers Matchers, series, lists int) {
		sel, err := w.replicas[0].Select(t.Context(), allTimeRequest(matchers...))
		require.NoError(t, err)
		require.Len(t, sel.Series, series)
		require.Len(t, sel.deleted, lists)
		require.NoError(t, sel.Close())
	}

	expect(parseMatchers("__name__", "=", "m"), 1333, 1)
	expect(parseMatchers("pod", "=", "0001"), 1, 0)
	expect(parseMatchers("pod", "=", "0003"), 0, 0)
}
