package exec_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
)

// TestBuiltin compares every query of upstream's acceptance suite. The suite expects delayed name
// removal, which is not for package exec, so it gets the results of an engine that has it.
//
//tier:long
func TestBuiltin(t *testing.T) {
	o := engineOpts(promqltest.DefaultMaxSamplesPerQuery)
	b := &beside{t: t, by: evaluations{}, histograms: map[string]string{}}
	o.EnableDelayedNameRemoval = true
	o.UseStartTimestamps = true
	o.EnablePerStepStats = false
	b.expected = promql.NewEngine(o)
	promqltest.RunBuiltinTestsWithStorage(t, b, func(tb testing.TB) storage.Storage {
		b.file = path.Base(tb.Name())
		s := querytest.New()
		// Without start timestamps, the results must be those of a default Prometheus.
		plain := engineOpts(promqltest.DefaultMaxSamplesPerQuery)
		plain.UseStartTimestamps = b.file == "start_timestamps.test"
		b.plain = promql.NewEngine(plain)
		b.own = newEngine(t, s, promqltest.DefaultMaxSamplesPerQuery)
		return &querytest.Storage{Queryable: query.NewQueryable(s), W: s, Cumulative: true}
	})
	t.Logf("%v", b.by)
	if b.by["columns"] < 1000 {
		t.Error("most of the suite was left to Prometheus' engine")
	}
	checkHistogramFallbacks(t, b.histograms)
}

var rewrite = flag.Bool("rewrite", false, "regenerate the files in testdata")

// checkHistogramFallbacks compares the list of expressions that require the Prometheus engine with a file.
func checkHistogramFallbacks(t *testing.T, reasons map[string]string) {
	const file = "testdata/histogram_fallbacks.txt"
	byReason := map[string][]string{}
	for _, expr := range slices.Sorted(maps.Keys(reasons)) {
		byReason[reasons[expr]] = append(byReason[reasons[expr]], expr)
	}
	got := fmt.Sprintf("Of the %d distinct expressions in Prometheus' histograms.test and native_histograms.test,\n"+
		"%d always run on the columnar engine. The others fall back, as a whole or in part.\n", len(reasons), len(byReason[""]))
	for _, why := range slices.Sorted(maps.Keys(byReason))[1:] {
		got += fmt.Sprintf("\n%s: %d\n  %s\n", why, len(byReason[why]), strings.Join(byReason[why], "\n  "))
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got {
		t.Errorf("%s is out of date (%v); run with -rewrite and review the difference:\n%s", file, err, got)
	}
}

// beside is an engine that compares each query, beside answering it.
type beside struct {
	t               *testing.T
	expected, plain *promql.Engine
	own             *query.Engine
	by              evaluations

	file       string            // of the suite, that is running
	histograms map[string]string // the expressions of the histogram files, and why they fall back
}

func (b *beside) NewInstantQuery(ctx context.Context, q storage.Queryable, o promql.QueryOpts, expr string, at time.Time) (promql.Query, error) {
	b.compare(q, expr, times{start: at.UnixMilli()})
	return b.expected.NewInstantQuery(ctx, q, o, expr, at)
}

func (b *beside) NewRangeQuery(ctx context.Context, q storage.Queryable, o promql.QueryOpts, expr string, start, end time.Time, step time.Duration) (promql.Query, error) {
	b.compare(q, expr, times{start: start.UnixMilli(), end: end.UnixMilli(), step: step})
	return b.expected.NewRangeQuery(ctx, q, o, expr, start, end, step)
}

func (b *beside) compare(q storage.Queryable, expr string, at times) {
	// In the first window, this series overlaps only after a sample without a start timestamp, about which only Prometheus warns.
	readsOverlap := expr == `rate(counter_total{type="overlap"}[3m])` || expr == `rate(counter_total[3m])`
	if b.file == "start_timestamps.test" && readsOverlap && at.step > 0 {
		at.start += at.step.Milliseconds()
	}

	c := &comparison{t: b.t, e: b.own, q: q, ng: b.plain, by: b.by}
	if qry, err := c.query(expr, at); err == nil { // the suite has some that are no expressions
		qry.Close()
		c.compare("suite", expr, at)
		// The suite repeats each expression with the @ modifier.
		if strings.HasSuffix(b.file, "histograms.test") && !strings.Contains(expr, "@") {
			b.histograms[expr] = cmp.Or(b.histograms[expr], c.fallback)
		}
	}
}
