package query_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	storage "github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// panels are expressions of all kinds; those behind the empty one are never cached.
var panels = []string{
	`gauge`, `-gauge`, `gauge > 0.5`, `sum(gauge)`, `avg by (job) (gauge)`, `stddev(gauge)`, `max(gauge)`, `topk(2, gauge)`, `quantile(0.5, gauge)`,
	`rate(requests_total[1m])`, `sum by (job) (rate(requests_total[5m]))`, `sum(rate(requests_total{code="500"}[2m])) / sum(rate(requests_total[2m]))`,
	`histogram_quantile(0.9, sum by (le) (rate(latency_bucket[5m])))`, `sum_over_time(gauge[3m])`, `max_over_time(gauge[10m] offset 4m)`,
	`gauge offset 10m`, `gauge offset -3m`, `gauge - gauge offset 5m`, `max_over_time(sum(gauge)[10m:1m])`, `rate(requests_total[2m:30s])`, `avg_over_time(gauge[5m:])`,
	`absent(gauge{job="b"})`, `count by (code) (count by (code, job) (requests_total))`, `sum(gauge * 2)`, `sum(gauge / ignoring() gauge)`,
	`requests_total * on(job) group_left(version) info`, `sum(requests_total * on(job) group_left() info)`, `gauge and on(job) info`, `gauge or requests_total`,
	`{__name__=~"gauge|info"}`, `sum({__name__=~"gauge|info"})`, `time() - timestamp(gauge)`, `rate(gauge[2m])`, `scalar(sum(gauge))`, `vector(7)`, `hour()`,
	`label_replace(gauge, "x", "$1", "instance", "(.).*")`, `gauge{replica="r0"}`, `histogram_quantile(0.5, sum(rate(native[5m])))`, `histogram_count(native)`,
	`predict_linear(gauge[5m], 600)`, `deriv(gauge[5m])`, `quantile_over_time(0.3, gauge[4m])`, `clamp(gauge, 0.2, 0.6)`, `round(gauge, 0.1)`, `count_values("v", info)`,
	`sum(sum by (job) (gauge))`, `topk(1, sum by (job) (info))`, `stddev(sum by (instance) (gauge) / sum by (instance) (rate(requests_total[5m])))`,
	`sum(avg without (instance) (gauge) > 0.4)`, `max_over_time(sum(sum by (job) (gauge))[5m:1m])`,
	`sum by (version) (requests_total * on(job) group_left(version) info)`, `sum(gauge or requests_total)`,
	`avg(label_replace(gauge, "x", "$1", "instance", "(.).*"))`,
	`native`, `sum(native)`, `sum by (job) (rate(native[5m]))`, `sum(histogram_count(rate(native[5m])))`, `native or gauge`,
	``,
	`gauge @ end()`, `gauge - gauge @ start()`, `sum(count_values("v", info))`, `sum(topk(2, gauge))`, `sort(gauge)`,
	`topk(time() % 2, vector(1))`, `quantile(scalar(sum(gauge)) - 2, vector(1))`, `rate(requests_total[step() * 4])`,
}

// cacheWorld is a fleet that comes and goes, with senders in pairs, whose samples may be late, come
// twice, or come again with another value.
type cacheWorld struct {
	t     testing.TB
	rng   *rand.Rand
	db    *storage.DB
	clock *clock.Manual
	plain *query.Engine // without a cache

	cached *query.Engine
}

func newCacheWorld(t *testing.T, seed uint64, o query.Options) *cacheWorld {
	t.Helper()
	w := &cacheWorld{t: t, rng: rand.New(rand.NewPCG(seed, 7))}
	w.db, w.clock = memDB(t, time.UnixMilli(1_700_000_000_000), time.Hour)
	r := query.NewPairReader(w.db, "replica")
	w.plain = newEngine(t, r, nil)
	w.cached = newEngine(t, r, &o)
	for range 60 {
		w.clock.Advance(time.Minute)
		w.scrape(w.clock.Now().UnixMilli())
	}
	return w
}

// write appends one sample; a histogram if v is not a number.
func (w *cacheWorld) write(at int64, v float64, ls ...string) {
	b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings(ls...))}}}
	if math.IsNaN(v) {
		b.Hist = []model.HistogramSample{{T: at, H: tsdbutil.GenerateTestHistogram(at / 1000 % 1e6)}}
		b.Series[0].HTo = 1
	} else {
		b.T, b.V, b.Series[0].To = []int64{at}, []float64{v}, 1
	}
	if _, err := w.db.Append(context.Background(), b); err != nil {
		w.t.Fatal(err)
	}
}

// scrape writes what the fleet has at a time, or most of it.
func (w *cacheWorld) scrape(at int64) {
	up := at / 600_000 // instances come and go
	for i := range int64(6) {
		if (up+i)%5 == 0 || w.rng.IntN(10) == 0 {
			continue
		}
		job, instance, n := []string{"a", "b"}[i%2], fmt.Sprint(i), float64(at/1000%100_000)
		w.write(at, w.rng.Float64(), "__name__", "gauge", "job", job, "instance", instance)
		w.write(at, n*float64(i)/7, "__name__", "requests_total", "job", job, "instance", instance, "code", []string{"200", "500"}[i/2%2])
		for k, le := range []string{"0.1", "1", "+Inf"} {
			w.write(at, n*float64(k+1), "__name__", "latency_bucket", "job", job, "instance", instance, "le", le)
		}
		if i < 2 {
			w.write(at, 1, "__name__", "info", "job", job, "version", fmt.Sprint(i+1))
			w.write(at, math.NaN(), "__name__", "native", "job", job)
		}
	}
	w.write(at-3000, w.rng.Float64(), "__name__", "gauge", "job", "pair", "replica", "r0")
	if w.rng.IntN(3) > 0 {
		w.write(at-1000, w.rng.Float64(), "__name__", "gauge", "job", "pair", "replica", "r1")
	}
}

// change lets some time pass, and some samples of before come, or go.
func (w *cacheWorld) change() {
	w.clock.Advance(time.Duration(w.rng.IntN(20)) * time.Second)
	now := w.clock.Now().UnixMilli()
	w.scrape(now - w.rng.Int64N(3000))
	if w.rng.IntN(4) == 0 {
		w.write(now-w.rng.Int64N(3600_000), w.rng.Float64(), "__name__", "gauge", "job", "late", "instance", fmt.Sprint(w.rng.IntN(3)))
	}
	if w.rng.IntN(8) == 0 { // another value for a sample that may be there
		w.write(now/60_000*60_000-w.rng.Int64N(30)*60_000, w.rng.Float64(), "__name__", "gauge", "job", "a", "instance", "2")
	}
	if w.rng.IntN(8) == 0 {
		w.write(now-w.rng.Int64N(1800_000), w.rng.Float64(), "__name__", "gauge", "job", "pair", "replica", fmt.Sprint("r", w.rng.IntN(2)))
	}
	if w.rng.IntN(12) == 0 {
		w.clock.Advance(time.Duration(w.rng.IntN(10)) * time.Minute)
		w.must(w.db.Flush(w.t.Context()))
		w.must(w.db.Maintain(w.t.Context()))
	}
}

func (w *cacheWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// panel is a query that is asked again and again, over a range that moves.
type panel struct {
	expr string
	step time.Duration
	span time.Duration
}

func (w *cacheWorld) panel(exprs []string) panel {
	step := []time.Duration{7 * time.Second, 15 * time.Second, time.Minute, 7 * time.Minute}[w.rng.IntN(4)]
	return panel{exprs[w.rng.IntN(len(exprs))], step, step * time.Duration(w.rng.IntN(150))}
}

func (w *cacheWorld) ask(e *query.Engine, p panel) string {
	w.t.Helper()
	end := w.clock.Now().Truncate(p.step)
	return written(e.Range(context.Background(), p.expr, end.Add(-p.span), end, p.step, query.QueryOptions{}))
}

// written writes a result out to the last bit.
func written(res *query.Result, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	defer res.Close()
	var b strings.Builder
	for _, s := range res.Value.(promql.Matrix) {
		fmt.Fprint(&b, s.Metric)
		for _, p := range s.Floats {
			if math.IsNaN(p.F) {
				p.F = math.NaN()
			}
			fmt.Fprintf(&b, " %d:%x", p.T, math.Float64bits(p.F))
		}
		for _, p := range s.Histograms {
			fmt.Fprint(&b, " ", p, p.H.PositiveSpans, p.H.NegativeSpans)
		}
		fmt.Fprintln(&b)
	}
	warnings, infos := query.Notes("", res.Warnings, 0)
	slices.Sort(infos)
	return b.String() + fmt.Sprint(warnings, infos)
}

// check compares what both engines say.
func (w *cacheWorld) check(p panel) {
	w.t.Helper()
	cutoff := w.db.Stats().Cut
	if got, want := w.ask(w.cached, p), w.ask(w.plain, p); got != want {
		if w.db.Stats().Cut != cutoff { // Background retention ran between the two queries.
			w.check(p)
			return
		}
		at := 0
		for at < min(len(got), len(want)) && got[at] == want[at] {
			at++
		}
		from := max(0, at-100)
		w.t.Fatalf("%+v at %d: with a cache\n…%.300s\nwithout\n…%.300s", p, w.clock.Now().UnixMilli(), got[from:], want[from:])
	}
}

// TestCache: whatever is written between queries, an engine with a cache answers as one without.
//
//tier:long
func TestCache(t *testing.T) {
	known, all := int64(0), int64(0)
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := query.Options{CacheBytes: 64 << 20}
			if seed%4 == 3 {
				o.CacheBytes = 100 << 10 // what was used last goes all the time
			}
			w := newCacheWorld(t, seed, o)
			var asked []panel
			for range 8 {
				asked = append(asked, w.panel(panels))
			}
			for range 120 {
				w.change()
				for range 3 {
					w.check(asked[w.rng.IntN(len(asked))])
				}
				if s := w.cached.CacheStats(); s.Bytes > o.CacheBytes {
					t.Fatalf("%d bytes are held", s.Bytes)
				}
			}
			if s := w.cached.CacheStats(); seed%4 != 3 {
				known, all = known+s.Hits, all+s.Hits+s.Misses
			}
		})
	}
	t.Logf("%d of %d steps were known", known, all)
	if known < all/2 {
		t.Error("most steps were computed anew")
	}
}

// TestCachedOrder: sums of groups are added up in the order that the whole range gives them, though
// series come and go.
//
//tier:long
func TestCachedOrder(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 64 << 20})
	for range 150 {
		w.change()
		for _, expr := range []string{`stddev(sum by (job) (gauge))`, `stddev(quantile by (job) (0.5, gauge))`, `topk(1, max by (job) (requests_total * 0))`} {
			for range 2 {
				w.check(panel{expr, 15 * time.Second, time.Duration(1+w.rng.IntN(3)) * 10 * time.Minute})
			}
		}
	}
	if s := w.cached.CacheStats(); s.Hits < s.Misses/4 {
		t.Errorf("%d steps were known, %d not", s.Hits, s.Misses)
	}
}

// TestCachedPanels: of a range that moves on little is computed, but for what is never cached.
func TestCachedPanels(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 64 << 20})
	never := slices.Index(panels, "")
	for i, expr := range panels {
		if i == never {
			continue
		}
		p := panel{expr, 15 * time.Second, 50 * time.Minute}
		w.check(p)
		before := w.cached.CacheStats()
		w.clock.Advance(15 * time.Second)
		w.scrape(w.clock.Now().UnixMilli())
		w.check(p)
		w.check(p)
		s := w.cached.CacheStats()
		hits, misses := s.Hits-before.Hits, s.Misses-before.Misses

		// A scrape of an HA pair invalidates up to 13 minutes, which are 53 of the 402 steps.
		if i < never && hits < 6*misses || i > never && hits > 0 {
			t.Errorf("%s: %d steps were known, %d not", expr, hits, misses)
		}
	}
}

// TestCachedNotes: a note about a metric that has ended is not in the answer for the time after it.
func TestCachedNotes(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 64 << 20})
	now := w.clock.Now().UnixMilli()
	for at := now - 3000_000; at < now-2000_000; at += 15_000 {
		w.write(at, 1, "__name__", "ended")
	}
	for _, span := range []time.Duration{55 * time.Minute, 10 * time.Minute, 55 * time.Minute, 20 * time.Minute} {
		w.check(panel{`rate({__name__=~"ended|requests_total", instance=~"|1"}[2m])`, 15 * time.Second, span})
	}
}

// TestCachedInstant: an answer shows one instant, whatever of it was known. Each batch writes the
// same value to two times that are far apart.
func TestCachedInstant(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 64 << 20})
	now := w.clock.Now().UnixMilli()
	write := func(v float64) {
		b := &model.Batch{T: []int64{now - 2400_000, now}, V: []float64{v, v}}
		b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "twice")), To: 2}}
		if _, err := w.db.Append(context.Background(), b); err != nil {
			t.Error(err)
		}
	}
	write(0)
	var viewers sync.WaitGroup
	for range 16 {
		viewers.Go(func() {
			for range 300 {
				res, err := w.cached.Range(context.Background(), `last_over_time(twice[15s])`, time.UnixMilli(now-2700_000), time.UnixMilli(now), 15*time.Second, query.QueryOptions{})
				if err != nil {
					t.Error(err)
					return
				}
				m := res.Value.(promql.Matrix)
				if len(m) != 1 || len(m[0].Floats) != 2 || m[0].Floats[0].F != m[0].Floats[1].F {
					t.Error(m)
				}
				res.Close()
			}
		})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		viewers.Wait()
	}()
	for v := 1.; ; v++ {
		select {
		case <-done:
			return
		default:
			write(v)
		}
	}
}

// TestCachedApart: ranges that lie apart are known beside each other.
func TestCachedApart(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 64 << 20})
	// Background maintenance could otherwise advance the retention cutoff between the queries, which invalidates steps.
	require.NoError(t, w.db.Maintain(t.Context()))
	ask := func() {
		for ago := range 3 {
			end := w.clock.Now().Truncate(time.Minute).Add(-time.Duration(ago) * 20 * time.Minute)
			written(w.cached.Range(context.Background(), `sum(gauge)`, end.Add(-10*time.Minute), end, time.Minute, query.QueryOptions{}))
		}
	}
	ask()
	if s := w.cached.CacheStats(); s.Hits != 0 || s.Misses != 33 {
		t.Errorf("at first %+v", s)
	}
	ask()
	if s := w.cached.CacheStats(); s.Whole != 3 || s.Misses != 33 {
		t.Errorf("then %+v", s)
	}
}

// TestCacheBytes: what is counted is what is held.
//
//tier:long
func TestCacheBytes(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 1 << 30})
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // the first leaves what pools have
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	ask := func(from, to int) {
		for i := range to - from {
			w.ask(w.cached, panel{fmt.Sprintf(`requests_total + %d`, from+i), time.Second, 50 * time.Minute})
		}
	}
	ask(0, 5)
	before, counted := heap(), w.cached.CacheStats().Bytes
	ask(5, 205)
	counted = w.cached.CacheStats().Bytes - counted
	if held := heap() - before; counted < 20<<20 || math.Abs(float64(held-counted)) > 0.1*float64(held) {
		t.Errorf("%d bytes are counted, %d are held", counted, held)
	}
	runtime.KeepAlive(w)
}

func TestLimitCacheBytes(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 1 << 20})
	for _, c := range []struct{ limit, want int64 }{{1 << 30, 1 << 20}, {1 << 19, 1 << 19}, {0, 0}} {
		w.cached.LimitCacheBytes(c.limit)
		before := w.cached.CacheStats().Bytes
		for i := range 12 {
			w.ask(w.cached, panel{fmt.Sprintf(`requests_total + %d`, i), time.Second, 50 * time.Minute})
		}
		if after := w.cached.CacheStats().Bytes; before > c.want || after > c.want || after < c.want/2 {
			t.Errorf("limit %d: the cache has %d bytes, and %d after more queries, want up to %d", c.limit, before, after, c.want)
		}
	}
}

// TestCacheBesideWrites: viewers ask while samples come, and once none do all see the same.
func TestCacheBesideWrites(t *testing.T) {
	w := newCacheWorld(t, 5, query.Options{CacheBytes: 64 << 20})
	asked := make([]panel, 6)
	for i := range asked {
		asked[i] = panel{panels[i*3], 15 * time.Second, 20 * time.Minute}
	}
	for range 10 {
		var viewers sync.WaitGroup
		for i := range 8 {
			viewers.Go(func() {
				for k := range 12 {
					if got := w.ask(w.cached, asked[(i+k)%len(asked)]); strings.HasPrefix(got, "error") {
						t.Error(got)
					}
				}
			})
		}
		now := w.clock.Now().UnixMilli()
		for range 20 {
			w.scrape(now - w.rng.Int64N(60_000))
		}
		viewers.Wait()
		for _, p := range asked {
			w.check(p)
		}
		w.clock.Advance(15 * time.Second)
	}
}

func TestEncodedResult(t *testing.T) {
	const limit = 1 << 20
	w := newCacheWorld(t, 1, query.Options{CacheBytes: limit})
	end := w.clock.Now()
	run := func() *query.Result {
		res, err := w.cached.Range(t.Context(), "sum(gauge)", end.Add(-10*time.Minute), end, time.Minute, query.QueryOptions{})
		require.NoError(t, err)
		t.Cleanup(res.Close)
		return res
	}
	run().KeepEncoded("text", []byte("evaluated"))
	require.Nil(t, run().Encoded("text"))

	old := run()
	old.KeepEncoded("text", []byte("cached"))
	run().KeepEncoded("text", make([]byte, limit))
	require.Equal(t, "cached", string(run().Encoded("text")))
	require.Nil(t, run().Encoded("other"))

	w.write(end.UnixMilli(), 1, "__name__", "gauge", "instance", "new")
	extended := run()
	old.KeepEncoded("text", []byte("outdated"))
	require.Nil(t, run().Encoded("text"))
	extended.KeepEncoded("text", []byte("extended"))
	require.Equal(t, "extended", string(run().Encoded("text")), "the query that computes a new step stores its response")
}

// Instances come and go, so the order of the groups differs between ranges. Only ties depend on it.
func TestTopKIsCachedWhileGroupsChange(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{CacheBytes: 64 << 20})
	var withoutTies, withTies []panel
	for _, op := range []string{"topk", "bottomk"} {
		withoutTies = append(withoutTies, panel{op + `(2, sum by (instance) (gauge))`, 15 * time.Second, 30 * time.Minute})
		for _, value := range []string{`floor(%s * 2)`, `%s * 0`, `ln(%s - 0.7)`, `clamp(%s, 0.15, 0.95)`} {
			expr := op + `(1, ` + fmt.Sprintf(value, `max by (job) (gauge{job=~"a|b"})`) + `)`
			withTies = append(withTies, panel{expr, 15 * time.Second, 5 * time.Minute})
		}
	}
	for _, p := range withoutTies {
		w.check(p)
	}
	for range 100 {
		w.clock.Advance(30 * time.Second)
		w.scrape(w.clock.Now().UnixMilli())
		for _, p := range withoutTies {
			before := w.cached.CacheStats().Misses
			w.check(p)
			require.Less(t, w.cached.CacheStats().Misses-before, int64(121), "only the newest steps of %s are evaluated", p.expr)
		}
		for _, p := range withTies {
			w.check(p)
		}
	}
}
