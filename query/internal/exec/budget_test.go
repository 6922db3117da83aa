package exec_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// readBytes is the budget of the tests in this file.
	readBytes = 8 << 20
	// heapLimit is the heap that a query may add. The difference is for the garbage that is allocated
	// during a collection, which counts as live.
	heapLimit = 2 * readBytes

	clusterPods = 1500
)

// clusterStore returns a storage with the metrics of churnStore for many pods, and with these others:
//
//   - build: a release every four minutes. The releases of namespace ns1 overlap once.
//   - note: a label of 16 KiB per namespace. target_info has one too.
//   - latency_bucket: classic histograms. The bounds of broken_bucket are malformed.
func clusterStore(t *testing.T, r *rand.Rand) model.Reader {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: clock.NewManual(time.UnixMilli(span)), Shards: 2, MinFreeBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	b := &model.Batch{}
	add := func(from, to int64, name string, ls ...string) {
		s := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings(append(ls, "__name__", name)...)), From: len(b.T)}
		for at := from; at < to; at += 240_000 {
			b.T, b.V = append(b.T, at), append(b.V, float64(at/1000+r.Int64N(9)))
		}
		s.To = len(b.T)
		b.Series = append(b.Series, s)
	}
	for i := range clusterPods {
		namespace, pod := fmt.Sprint("ns", i%3), fmt.Sprint("pod", i)
		from, to := int64(0), int64(span)
		if i%2 == 0 {
			from = r.Int64N(span * 3 / 4)
			to = from + span/4
		}
		for _, m := range [][3]string{{"cpu_total", "container", "c0"}, {"memory", "container", "c1"},
			{"info", "node", fmt.Sprint("n", i%2)}, {"owner", "owner", fmt.Sprint("o", i%7)}, {"broken_bucket", "le", "<" + pod}} {
			add(from, to, m[0], "namespace", namespace, "pod", pod, "id", fmt.Sprintf("%0100d", i), m[1], m[2])
		}
		add(0, span, "latency_bucket", "instance", fmt.Sprint(i/5), "le", []string{"0.1", "1", "5", "10", "+Inf"}[i%5])
	}
	for _, namespace := range []string{"ns0", "ns1", "ns2"} {
		add(0, span, "note", "namespace", namespace, "text", strings.Repeat("x", 16<<10))
	}
	add(0, span, "target_info", "job", "a", "text", strings.Repeat("x", 16<<10))
	for from := int64(0); from < span; from += 240_000 {
		for _, namespace := range []string{"ns0", "ns1"} {
			add(from, from+1, "build", "namespace", namespace, "version", fmt.Sprint(from))
			if namespace == "ns0" || from != span/3 {
				b.T, b.V = append(b.T, from+240_000), append(b.V, math.Float64frombits(value.StaleNaN))
				b.Series[len(b.Series)-1].To++
			}
		}
	}
	if _, err := db.Append(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	if err := db.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return db.Reader()
}

// newSmallBudgetComparison is newComparison for clusterStore and an engine with a budget of readBytes.
func newSmallBudgetComparison(t *testing.T, r *rand.Rand) *comparison {
	store := clusterStore(t, r)
	c := newComparison(t, store, evaluations{})
	c.repetitions = 30 // the order of hundreds of series changes almost every time
	o := c.e.Options()
	o.Budget = budget.New(budget.Options{Bytes: readBytes})
	var err error
	if c.e, err = query.New(store, &o); err != nil {
		t.Fatal(err)
	}
	return c
}

// peakHeap returns the most live heap that a garbage collection finds while fn runs, above that before.
// Collections are so frequent that they can miss only a fifth of the heap.
func peakHeap(fn func()) int64 {
	live := func() int64 {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	runtime.GC()
	runtime.GC() // empties the pools
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	before, stop, peak := live(), make(chan struct{}), make(chan int64)
	go func() {
		for most := before; ; most = max(most, live()) {
			select {
			case <-stop:
				peak <- max(most, live())
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	fn()
	close(stop)
	return <-peak - before
}

// checkHeap evaluates a query, checks its real peak heap, and returns its error.
func (c *comparison) checkHeap(expr string, at times) (err error) {
	c.t.Helper()
	evaluate := func() {
		var res *query.Result
		if res, err = c.evaluateWith(expr, at, query.QueryOptions{}); err == nil {
			res.Close()
		}
	}
	peak := peakHeap(evaluate)
	// Everything that is allocated during a collection counts as live, so a collection that is delayed by other
	// processes overstates the heap. A real excess occurs every time.
	for retries := 2; peak > heapLimit && retries > 0; retries-- {
		peak = peakHeap(evaluate)
	}
	if peak > heapLimit {
		c.t.Errorf("%.300s %+v: the peak heap is %d KiB, want at most %d KiB; error: %v", expr, at, peak>>10, heapLimit>>10, err)
	}
	return err
}

// TestHeapOfKnownQueries covers queries that once exceeded the budget, or were rejected although they fit.
//
//tier:long
func TestHeapOfKnownQueries(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	c := newSmallBudgetComparison(t, rand.New(rand.NewPCG(1, 3)))
	const tooLarge, noted = "bytes of memory", "memory * on (namespace) group_left (text) note"
	long := `label_join(memory, "x", ""` + strings.Repeat(`, "id"`, 200) + ")"
	steps, instant := times{end: span, step: 10 * time.Second}, times{start: span}
	for _, q := range []struct {
		expr string
		at   times
		want string // in the error
	}{
		{`sum by (version) (rate(cpu_total[30m]) * on (namespace) group_left (version) build)`, steps, "found duplicate series"},
		{`sum(cpu_total * on () group_left memory)`, steps, "found duplicate series"},
		{`limitk(1, memory{pod=~"pod.?.?[05]"} * on (namespace) group_left (version) build{namespace="ns0"})`, times{end: span, step: 30 * time.Second}, tooLarge},
		{long + "[1m:1m]", instant, tooLarge},
		{"(" + noted + ")[1m:1m]", instant, tooLarge},
		{`label_replace(note, "x", "` + strings.Repeat("$1", 400) + `", "text", "(.*)")`, instant, tooLarge},
		{`info(label_replace(memory, "job", "a", "", ""))`, instant, tooLarge},
		{"count(" + long + ")", instant, ""},
		{"count(" + noted + ")", instant, ""},
		{`histogram_fraction(0, 1, broken_bucket)`, steps, ""},
		{`histogram_fraction(0, 1, label_join(broken_bucket * on (namespace) group_left (text) note, "le", "", "le", "text"))`, instant, tooLarge},
		{`max(histogram_quantile(0.9, rate(latency_bucket[10m])))`, steps, ""},
		{`sum(round(rate(cpu_total[10m])))`, steps, ""},
		{`topk(1, ` + noted + ` * 0 + on (pod) group_left memory)`, instant, ""},
	} {
		if err := c.checkHeap(q.expr, q.at); (err == nil) != (q.want == "") || !strings.Contains(fmt.Sprint(err), q.want) {
			t.Errorf("%.300s: got the error %v, want %q", q.expr, err, q.want)
		}
	}
}

// TestSmallBudgetAgainstPrometheus evaluates random joins and fallbacks in a budget that many of them
// exceed. A query must stay within the limit, and either report a lack of memory or agree with Prometheus.
//
//tier:long
func TestSmallBudgetAgainstPrometheus(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	r := rand.New(rand.NewPCG(1, 3))
	c, n := newSmallBudgetComparison(t, r), *expressions/10
	for range n {
		expr, at := hungryQuery(r), times{start: span / 2}
		if steps := []int64{0, 5, 40, 200}[r.IntN(4)]; steps > 0 {
			at = times{start: 0, end: span, step: time.Duration(span/steps) * time.Millisecond}
		} else if r.IntN(3) == 0 {
			expr = "(" + expr + ")[30m:5m]" // falls back as a whole
		}
		if budget.Exhausted(c.checkHeap(expr, at)) {
			c.by["too large"]++
			continue
		}
		c.compareOnce("small budget", expr, at, false)
	}
	t.Logf("%d expressions: %v", n, c.by)
	for _, kind := range []string{"too large", "columns", "columns, parts by Prometheus", "found duplicate series for the match group"} {
		if c.by[kind] < n/50 {
			t.Errorf("only %d evaluations with %q", c.by[kind], kind)
		}
	}
}

// hungryQuery returns a query for clusterStore that may multiply series, labels or annotations.
func hungryQuery(r *rand.Rand) string {
	x := &joinGenerator{expressionist{r}, nil}
	q := x.operand(r.IntN(3))
	for range 1 + r.IntN(3) {
		q = fmt.Sprintf(x.pick(
			"(%s * on (namespace) group_left (version) build"+x.pick("", "", `{namespace="ns0"}`)+")",
			"(note * on (namespace) group_right (text) %s)",
			`label_join(%s, "le", ""`+strings.Repeat(`, "id"`, []int{1, 20, 200}[r.IntN(3)])+")",
			`label_replace(%s, "copy", "$1$1", "text", "(.+)")`,
			"histogram_fraction(0, 1, %s)",
			"histogram_quantile(0.5, %s or latency_bucket)",
			"limit_ratio(1, %s)",
			"last_over_time(%s[10m:5m] offset -1m)",
			x.pick("count by (version) (%s)", "max without (pod) (%s)", `count_values without (pod) ("v", %s)`),
		), q)
	}
	return q
}

// TestQueriesHoldOnlyWhatTheyNeed evaluates each query in a budget that is too small for a second copy of its
// input, or for all labels of it.
//
//tier:long
func TestQueriesHoldOnlyWhatTheyNeed(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	store := clusterStore(t, rand.New(rand.NewPCG(1, 3)))
	const noted = "(memory * on (namespace) group_left (text) note)"
	instant := times{start: span / 2}
	for _, q := range []struct {
		expr  string
		at    times
		bytes int64
		want  string // in the error
	}{
		{`{id=~".+"}[4m]`, instant, 4 << 20, ""},
		{`({id=~".+"}[4m] @ 6000 offset 1m)`, times{start: span}, 4 << 20, ""},
		{`max(histogram_quantile(0.9, sum by (le, instance) (latency_bucket)))`, times{end: span, step: span / 1500 * time.Millisecond}, 36 << 20, ""},
		{`count(info / on (pod) ` + noted + `)`, instant, 12 << 20, ""},
		{`count(info / on (namespace) label_replace(` + noted + `, "namespace", "$1", "pod", "pod149[79]|(.*)"))`, instant, 160 << 20, "found duplicate series"},
	} {
		c := newComparison(t, store, evaluations{})
		o := c.e.Options()
		o.Budget = budget.New(budget.Options{Bytes: q.bytes})
		var err error
		if c.e, err = query.New(store, &o); err != nil {
			t.Fatal(err)
		}
		res, err := c.evaluateWith(q.expr, q.at, query.QueryOptions{})
		if err == nil {
			res.Close()
		}
		if (err == nil) != (q.want == "") || !strings.Contains(fmt.Sprint(err), q.want) {
			t.Errorf("%s: got the error %.300v, want %q", q.expr, err, q.want)
		}
		c.compareOnce("tight budget", q.expr, q.at, false)
	}
}
