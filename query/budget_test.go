package query_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// The budget tests use series with a sample at each of the first 20 seconds. The lookback extends them
// to 2,001 steps, so the result of "m" has 12.8 MB, and a query can use 3 MB of smallBudget.
const (
	budgetSeries = 400
	smallBudget  = 4_000_000
)

func budgetRange(ctx context.Context, e *query.Engine, expr string) (*query.Result, error) {
	return e.Range(ctx, expr, time.Unix(0, 0), time.Unix(20, 0), 10*time.Millisecond, query.QueryOptions{})
}

func budgetEngine(t *testing.T, r model.Reader, bytes int64, o query.Options) (*query.Engine, *budget.Budget) {
	o.Budget, o.ExperimentalFunctions = budget.New(budget.Options{Bytes: bytes}), true
	t.Cleanup(func() {
		if s := o.Budget.Status(); len(s.Reads) > 0 {
			t.Errorf("reads were not closed: %+v", s.Reads)
		}
	})
	return newEngine(t, r, &o), o.Budget
}

func wantTooLarge(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, model.ErrLimit) || query.KindOf(err) != query.Execution || !strings.Contains(err.Error(), "bytes of memory; select fewer series") {
		t.Errorf("got %v, want the memory limit", err)
	}
}

func TestRestartIsNotAFailure(t *testing.T) {
	s := querytest.New()
	load(t, s, budgetSeries, 20)
	for restartable, want := range map[bool]int64{false: 1, true: 0} {
		b := budget.New(budget.Options{Bytes: smallBudget, Wait: time.Millisecond})
		e := newEngine(t, s, &query.Options{Budget: b})
		for client, size := range []int64{smallBudget / 4 * 3, smallBudget / 4} {
			if _, rule := b.Hold(t.Context(), budget.Request{Class: budget.Rule, Client: fmt.Sprint(client)}); rule.Reserve(size) != nil {
				t.Fatal("the rules do not fit")
			}
		}
		ctx, read := b.Hold(t.Context(), budget.Request{})
		if restartable {
			read.AllowRestart(nil)
		}
		_, err := budgetRange(ctx, e, `m{i="1"}`)
		if got := e.Failures(query.KindOf(err)); !errors.Is(err, model.ErrOverloaded) || got != want {
			t.Errorf("restartable=%t: got %d failures and %v, want %d and a lack of memory", restartable, got, err, want)
		}
	}
}

//tier:long
func TestBudgetLimitsEvaluation(t *testing.T) {
	s := querytest.New()
	load(t, s, budgetSeries, 20)
	// One worker, because each has its own buffers.
	ctx := query.Allowance{Workers: 1}.Context(t.Context())
	for _, c := range []struct {
		expr            string
		fits, fallsBack bool
	}{
		{expr: "m"},
		{expr: "m > -1"},
		{expr: "count(sum by (i) (m > -1))"},
		{expr: "sum by (missing) (m)", fits: true},
		{expr: "count(m + on (i) (m > -1))"},
		{expr: "quantile(0.5, m > -1)"},
		{expr: "count(topk(300, m))"},
		{expr: "count(sort(m))"},
		{expr: "count(sgn(m)) + count(round(m, time())) + count(timestamp(-m)) + count(hour(m)) + count(deg(m))", fits: true},
		{expr: "absent(m)", fits: true},
		{expr: "m @ 10"},
		{expr: "count(max_over_time(sum by (i) (m > -1)[1s:10ms]))"},
		{expr: `count(count_values without () ("v", m))`},
		{expr: "count(limitk(1, m))", fallsBack: true},
		{expr: "limit_ratio(1, m @ 10)", fallsBack: true},
		{expr: "max_over_time(vector(1)[1s:1ms] offset -1m)", fits: true, fallsBack: true},
		{expr: `limitk(1, m{i="1"})`, fits: true, fallsBack: true},
		{expr: `m{i="1"}`, fits: true},
		{expr: "sum(m) / sum(m)", fits: true},
		{expr: "sum(m + time())", fits: true},
		{expr: "count(m and m)", fits: true},
	} {
		t.Run(c.expr, func(t *testing.T) {
			e, _ := budgetEngine(t, s, smallBudget, query.Options{})
			res, err := budgetRange(ctx, e, c.expr)
			if err == nil {
				res.Close()
			}
			if !c.fits {
				wantTooLarge(t, err)
			} else if err != nil {
				t.Error(err)
			}
			if _, n := e.Evaluated(); n > 0 && !c.fallsBack {
				t.Error("the query fell back to the Prometheus engine")
			}
			e, _ = budgetEngine(t, s, 100*smallBudget, query.Options{})
			if res, err = budgetRange(ctx, e, c.expr); err != nil {
				t.Fatalf("with a large budget: %v", err)
			}
			res.Close()
		})
	}
}

func TestResultIsChargedUntilClosed(t *testing.T) {
	s := querytest.New()
	load(t, s, budgetSeries, 20)
	for _, expr := range []string{"m", "sum by (i) (m)", "limit_ratio(1, m)"} {
		e, b := budgetEngine(t, s, 100*smallBudget, query.Options{})
		res, err := budgetRange(t.Context(), e, expr)
		if err != nil {
			t.Fatal(err)
		}
		const points = budgetSeries * 2001 * 16
		// The Prometheus engine can reuse larger slices from earlier queries.
		if st := b.Status(); st.Bytes < points || st.Bytes > points*3/2 && expr != "limit_ratio(1, m)" || st.Reads[0].State == budget.Running {
			t.Errorf("%s: a result with %d bytes of points has the status %+v", expr, points, st)
		}
		res.Close()
	}
}

type samplesRead struct{ atomic.Int64 }

func (m *samplesRead) Queried(n int64) { m.Store(n) }

func TestTooLargeQueryIsRejectedEarly(t *testing.T) {
	s := querytest.New()
	load(t, s, budgetSeries, 20)
	for _, expr := range []string{"m", "2 * rate(m[1m])", "sum by (i) (m)", "limitk(1, m)",
		"m > -1", "count_over_time(m[1m]) > 0", "2 * (0 < (count_over_time(m[1m])))"} {
		e, _ := budgetEngine(t, s, 2*smallBudget, query.Options{})
		var read samplesRead
		_, err := budgetRange(query.Allowance{Samples: 1 << 30, Meter: &read}.Context(t.Context()), e, expr)
		if wantTooLarge(t, err); read.Load() == 0 || read.Load() > budgetSeries*20/10 {
			t.Errorf("%s: read %d samples before the rejection", expr, read.Load())
		}
	}
}

func TestFilteredQueryIsNotRejectedEarly(t *testing.T) {
	s := querytest.New()
	load(t, s, budgetSeries, 20)
	const n = "count_over_time(m[1m])" // rises from 1 to 20
	for _, expr := range []string{n + " > 19", "19 < " + n, "-" + n + " > 0", n + " - 19 > 0", "ln(" + n + ") > 3", n + " > 0 > 19",
		n + " > time() + 100", "m < -1", "timestamp(m) < 0"} {
		e, _ := budgetEngine(t, s, 2*smallBudget, query.Options{})
		res, err := budgetRange(query.Allowance{Workers: 1}.Context(t.Context()), e, expr)
		if err != nil {
			t.Fatalf("%s: %v", expr, err)
		}
		res.Close()
	}
}

// The series that sort first have all steps, and the others only one.
func TestShortSeriesAreNotRejectedEarly(t *testing.T) {
	s := querytest.New()
	var b model.Batch
	for i := range 4000 {
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "m", "i", fmt.Sprintf("%04d", i))), From: i, To: i + 1})
		if b.T, b.V = append(b.T, 20_000), append(b.V, 1); i < 100 {
			b.T[i] = 0
		}
	}
	if _, err := s.Append(t.Context(), &b); err != nil {
		t.Fatal(err)
	}
	e, _ := budgetEngine(t, s, 3*smallBudget, query.Options{})
	res, err := budgetRange(query.Allowance{Workers: 1}.Context(t.Context()), e, "m")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Close()
	if m, _ := res.Matrix(); m.TotalSamples() != 100*2001+3900 {
		t.Errorf("got %d samples", m.TotalSamples())
	}
}

// TestPushDownWithoutMemory checks that a query reads the raw samples instead if a partial result does not fit in memory.
func TestPushDownWithoutMemory(t *testing.T) {
	s := querytest.New()
	load(t, s, budgetSeries, 20)
	nodes := &spread{Reader: s, nodes: 2}
	e, _ := budgetEngine(t, nodes, 1000*smallBudget, query.Options{})
	peer, _ := budgetEngine(t, s, smallBudget, query.Options{})
	var mu sync.Mutex // keeps the fragments from competing for memory
	nodes.work = func(_ context.Context, r model.Reader, request []byte) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		b, err := peer.Fragment(t.Context(), r, request)
		if errors.Is(err, model.ErrLimit) {
			err = fmt.Errorf("%w: %s", model.ErrLimit, err.Error()) // as it arrives from another node
		}
		return b, err
	}
	wantFallback := func(e *query.Engine) {
		res, err := budgetRange(t.Context(), e, "count(sum by (i) (m))")
		if err != nil {
			t.Fatal(err)
		}
		res.Close()
	}
	wantFallback(e)

	// The responses count on the querying node.
	small, _ := budgetEngine(t, nodes, 3*smallBudget, query.Options{})
	nodes.work = func(_ context.Context, r model.Reader, request []byte) ([]byte, error) {
		return e.Fragment(t.Context(), r, request)
	}
	wantFallback(small)
}

func TestRulesRunWhileClientsUseAllSlots(t *testing.T) {
	g := &gate{querytest.New(), make(chan struct{}), make(chan struct{})}
	b := budget.New(budget.Options{Slots: 1, Queued: -1})
	var tracked atomic.Int64
	e := newEngine(t, g, &query.Options{Budget: b, Tracker: trackerFunc(func(query.ActiveQuery) func() {
		tracked.Add(1)
		return func() { tracked.Add(-1) }
	})})
	run := func(o query.QueryOptions) error {
		res, err := e.Instant(t.Context(), "m", time.Unix(0, 0), o)
		if err == nil {
			res.Close()
		}
		return err
	}
	done := make(chan error)
	for _, o := range []query.QueryOptions{{Client: "user"}, {Client: "rules", Source: query.SourceRule, Rule: "a"}} {
		go func() { done <- run(o) }()
		<-g.in
	}
	if err := run(query.QueryOptions{}); !errors.Is(err, model.ErrOverloaded) {
		t.Errorf("a second client got %v", err)
	}
	want := budget.Request{Class: budget.Rule, Client: "rules: a", What: "m"}
	if r, q := b.Status().Reads[1], e.Active()[1]; r.Request != want || r.ID != q.ID || q.Rule != "a" || tracked.Load() != 2 {
		t.Errorf("got the read %+v, the query %+v and %d tracked queries", r, q, tracked.Load())
	}
	close(g.out)
	if err := errors.Join(<-done, <-done); err != nil || tracked.Load() != 0 {
		t.Errorf("got %v and %d tracked queries", err, tracked.Load())
	}
}

func TestLargeQueryIsCompiledAfterTheQueue(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 8 << 20, Slots: 1, Queued: -1})
	e := newEngine(t, querytest.New(), &query.Options{Budget: b})
	run := func(pattern string) (*query.Result, error) {
		return e.Instant(t.Context(), `m{a=~"`+pattern+`"}`, time.Unix(1, 0), query.QueryOptions{})
	}
	large := strings.Repeat("[a-z]{1000}", 14)
	_, slot, err := b.Admit(t.Context(), budget.Request{})
	if err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]query.Kind{"(": query.BadData, large + "(": query.Unavailable} {
		if _, err := run(pattern); query.KindOf(err) != want {
			t.Errorf("%.20s while the queue is full: %v", pattern, err)
		}
	}
	slot.Close()
	if _, err := run(large + "("); query.KindOf(err) != query.BadData {
		t.Errorf("invalid pattern: %v", err)
	}
	if _, err := run(strings.Repeat(`host\\.example|`, 5000)); !errors.Is(err, model.ErrLimit) || query.KindOf(err) != query.Execution {
		t.Errorf("a pattern that never fits: %v", err)
	}
	res, err := run(large)
	if err != nil {
		t.Fatal(err)
	}
	if n := b.Status().Bytes; n < 600<<10 || n > 1200<<10 {
		t.Errorf("the result is charged %d bytes", n)
	}
	if res.Close(); len(b.Status().Reads) > 0 {
		t.Errorf("reads were not closed: %+v", b.Status().Reads)
	}
}

type trackerFunc func(query.ActiveQuery) func()

func (f trackerFunc) Track(q query.ActiveQuery) func() { return f(q) }
