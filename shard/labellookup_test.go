package shard

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// flushedPods returns a shard with one block, which has a series for each pod from first to end, and its index cache.
func flushedPods(t *testing.T, first, end int) (*Shard, *block.Cache) {
	w, cache := flushedPodsWorld(t, first, end)
	return w.replicas[0].Shard, cache
}

// flushedPodsWorld is flushedPods for a test that applies further operations.
func flushedPodsWorld(t *testing.T, first, end int) (*pairWorld, *block.Cache) {
	w := newPairWorld(t, 0, 1)
	r, cache := w.replicas[0], block.NewCache(32<<20)
	w.must(r.Close())
	r.opts.IndexCache = cache
	w.open(r)
	w.writeSamples(end-first, func(i int) (labels.Labels, int64) {
		return labels.FromStrings("__name__", "m", "node", fmt.Sprint(i%3), "pod", fmt.Sprintf("%04d", first+i)), w.now
	})
	w.must2(r.Flush(t.Context()))
	return w, cache
}

func allTimeRequest(matchers ...*labels.Matcher) *model.SelectRequest {
	return &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: matchers}
}

func TestLookupOfOverlappingShards(t *testing.T) {
	var shards []*Shard
	for _, pods := range [][2]int{{0, 0}, {0, 100}, {50, 200}, {150, 300}, {150, 300}} {
		s, _ := flushedPods(t, pods[0], pods[1])
		shards = append(shards, s)
	}
	var want []string
	for pod := range 300 {
		want = append(want, fmt.Sprintf("%04d", pod))
	}
	req := allTimeRequest(labels.MustNewMatcher(labels.MatchEqual, "__name__", "m"))
	checkOverlappingShards(t, shards, req, want)

	slices.Reverse(shards) // The first values are found last.
	for _, req.LabelLimit = range []int{1, 120, 300, math.MaxInt} {
		checkOverlappingShards(t, shards, req, want[:min(req.LabelLimit, len(want))])
	}
}

// checkOverlappingShards looks up pods in some shards serially, and in the others concurrently.
func checkOverlappingShards(t *testing.T, shards []*Shard, req *model.SelectRequest, want []string) {
	for serial := range len(shards) + 1 {
		lookup := LookUpValues("pod", req)
		var wg sync.WaitGroup
		for i, s := range shards {
			wg.Go(func() {
				if err := lookup.Add(t.Context(), s); err != nil {
					t.Errorf("searching shard %d: %v", i, err)
				}
			})
			if i < serial {
				wg.Wait()
			}
		}
		wg.Wait()
		if got := lookup.Result(); !slices.Equal(got, want) {
			t.Errorf("with %d serial searches: got pods %v, want the first %d", serial, got, len(want))
		}
	}
}

func TestLookupSkipsShardWithKnownValues(t *testing.T) {
	first, _ := flushedPods(t, 0, 1000)
	second, cache := flushedPods(t, 1000, 2000)
	lookup := LookUpValues("node", allTimeRequest(labels.MustNewMatcher(labels.MatchRegexp, "pod", ".*7")))
	for _, s := range []*Shard{first, second} {
		if err := lookup.Add(t.Context(), s); err != nil {
			t.Fatal(err)
		}
	}
	if got := fmt.Sprint(lookup.Result()); got != "[0 1 2]" {
		t.Errorf("got nodes %s, want [0 1 2]", got)
	}
	if reads := cache.Stats().Misses; reads != 2 {
		t.Errorf("the second shard read %d parts of its index, want only the directory and the postings of node", reads)
	}
}

func TestLimitedLookupReadsOnlyTheFirstPostings(t *testing.T) {
	s, cache := flushedPods(t, 0, 10_000)
	lookUp := func(limit int) (values []string, reads int) {
		req := allTimeRequest()
		req.LabelLimit = limit
		reads = cacheLookups(cache, func() {
			var err error
			if values, err = s.LabelValues(t.Context(), "pod", req); err != nil {
				t.Fatal(err)
			}
		})
		return values, reads
	}

	_, allReads := lookUp(0)
	values, reads := lookUp(2)
	if fmt.Sprint(values) != "[0000 0001]" || reads >= allReads {
		t.Errorf("got %v with %d reads of the index, want two values with fewer than %d", values, reads, allReads)
	}
}

func TestCachedHeadNamesFollowNewSeriesAndTheRange(t *testing.T) {
	w := newPairWorld(t, 0, 1)
	write := func(metric, label string, at int64) {
		w.writeSamples(10, func(i int) (labels.Labels, int64) {
			return labels.FromStrings("__name__", metric, label, fmt.Sprint(i)), at
		})
	}
	check := func(metric string, minT int64, want string) {
		t.Helper()
		req := allTimeRequest(labels.MustNewMatcher(labels.MatchEqual, "__name__", metric))
		req.MinT = minT
		for range 2 {
			if got, err := w.replicas[0].LabelNames(t.Context(), req); err != nil || fmt.Sprint(got) != want {
				t.Errorf("%s from %d: got %v, %v, want %s", metric, minT, got, err, want)
			}
		}
	}

	write("m", "a", w.now)
	write("other", "b", w.now)
	check("m", w.now+1, "[]")
	check("m", w.now, "[__name__ a]")
	check("other", w.now, "[__name__ b]")

	write("m", "b", w.now+1)
	check("m", w.now+1, "[__name__ b]")
	check("m", w.now, "[__name__ a b]")
}

// cacheLookups returns the number of times that fn uses the index cache.
func cacheLookups(cache *block.Cache, fn func()) int {
	before := cache.Stats()
	fn()
	after := cache.Stats()
	return int(after.Hits + after.Misses - before.Hits - before.Misses)
}

func TestValuesOfFewSeriesReadOnlyPostings(t *testing.T) {
	s, cache := flushedPods(t, 0, 3500)
	req := allTimeRequest(labels.MustNewMatcher(labels.MatchRegexp, "pod", ".*[05]0"))
	lookups := cacheLookups(cache, func() {
		values, err := s.LabelValues(t.Context(), "node", req)
		require.NoError(t, err)
		require.Equal(t, []string{"0", "1", "2"}, values)
	})
	require.Equal(t, 5, lookups, "the regular expression, and the directories and postings of two labels")
}

func TestValuesOfScatteredSeriesReadOnlyPostings(t *testing.T) {
	s, cache := flushedPods(t, 0, 2000)
	req := allTimeRequest(labels.MustNewMatcher(labels.MatchRegexp, "pod", ".*[05]0"))
	lookups := cacheLookups(cache, func() {
		values, err := s.LabelValues(t.Context(), "node", req)
		require.NoError(t, err)
		require.Equal(t, []string{"0", "1", "2"}, values)
	})
	require.Equal(t, 5, lookups, "the regular expression, and the directories and postings of two labels")
}

func TestLookupReadsSeriesOnlyIfSomeAreHidden(t *testing.T) {
	pod := func(name string) Matchers { return Matchers{labels.MustNewMatcher(labels.MatchEqual, "pod", name)} }
	w, cache := flushedPodsWorld(t, 0, 2000)
	lookUp := func(want int) int {
		return cacheLookups(cache, func() {
			values, err := w.replicas[0].LabelValues(t.Context(), "pod", allTimeRequest())
			require.NoError(t, err)
			require.Len(t, values, want)
		})
	}
	const postingsLookups = 2 // the directory and the postings of a label
	require.Equal(t, postingsLookups, lookUp(2000))

	w.apply(AppendDeleteOp(nil, []Matchers{pod("0000")}, w.now+1, math.MaxInt64))
	require.Equal(t, postingsLookups, lookUp(2000), "a delete of later samples")
	cutoff := pair.Floor(w.now) + 2*pair.Bucket
	w.apply(AppendRetentionOp(nil, math.MinInt64, Cutoffs{{Match: pod("none"), T: cutoff}}))
	require.Equal(t, 2*postingsLookups, lookUp(2000), "a rule for other series")

	w.apply(AppendRetentionOp(nil, math.MinInt64, Cutoffs{{Match: pod("0001"), T: cutoff}}))
	lookUp(1999)
	w.apply(AppendRetentionOp(nil, math.MinInt64, nil))
	lookUp(1999)
}

func TestLookupOmitsSeriesDeletedFromBlock(t *testing.T) {
	w, _ := flushedPodsWorld(t, 0, 2000)
	w.apply(AppendDeleteOp(nil, []Matchers{{labels.MustNewMatcher(labels.MatchEqual, "pod", "0000")}}, w.now, w.now))
	values, err := w.replicas[0].LabelValues(t.Context(), "pod", allTimeRequest())
	require.NoError(t, err)
	require.Len(t, values, 1999)
}

func TestKnownValuesCacheNoPostings(t *testing.T) {
	const series = 9000
	for _, matchers := range [][]*labels.Matcher{nil, {labels.MustNewMatcher(labels.MatchNotEqual, "pod", "")}} {
		first, _ := flushedPods(t, 0, 10)
		second, cache := flushedPods(t, 0, series)
		before := cache.Stats().Bytes
		lookup := LookUpValues("node", allTimeRequest(matchers...))
		require.NoError(t, lookup.Add(t.Context(), first))
		require.NoError(t, lookup.Add(t.Context(), second))
		require.Equal(t, []string{"0", "1", "2"}, lookup.Result())
		require.Less(t, cache.Stats().Bytes-before, int64(series), "postings would take four bytes per series")
	}
}
