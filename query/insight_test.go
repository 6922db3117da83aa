package query_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// instant evaluates an expression at second 99 and gives the result back.
func instant(t *testing.T, e *query.Engine, expr string, o query.QueryOptions) *query.Result {
	t.Helper()
	res, err := e.Instant(t.Context(), expr, time.Unix(99, 0), o)
	if err != nil {
		t.Fatalf("%.100s: %v", expr, err)
	}
	res.Close()
	return res
}

// tree writes a trace as text: name, series in, series out, samples.
func tree(b *strings.Builder, t *query.Trace, indent string) string {
	fmt.Fprintf(b, "\n%s%s", indent, t.Name)
	if c := t.Counts; c != (exec.Counts{}) {
		fmt.Fprintf(b, " %d>%d %d", c.SeriesIn, c.SeriesOut, c.Samples)
	}
	if t.Engine+t.Note != "" {
		fmt.Fprintf(b, " [%s]", strings.TrimSpace(t.Engine+" "+t.Note))
	}
	for _, p := range t.Parts {
		tree(b, p, indent+" ")
	}
	return b.String()
}

func TestTrace(t *testing.T) {
	s := querytest.New()
	load(t, s, 5, 100)
	h := model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "h")), HTo: 1}},
		Hist: []model.HistogramSample{{T: 99_000, H: &histogram.Histogram{Sum: 1}}}}
	if _, err := s.Append(t.Context(), &h); err != nil {
		t.Fatal(err)
	}
	e := newEngine(t, s, nil)
	for expr, want := range map[string]string{
		"sum by (i) (\n rate(m[10s])) * 2 > bool scalar(m{i='1'})": `
query 6>5 51 [columns]
 wait in the queue
 evaluate with the columnar engine
  look up series 0>6 0
  sum by (i) (
 rate(m[10s])) * 2 > bool scalar(m{i='1'}) 5>5 0
   sum by (i) (
 rate(m[10s])) * 2 5>5 0
    sum by (i) (
 rate(m[10s])) 5>5 0
     rate(m[10s]) 5>5 50
   scalar(m{i='1'}) 1>0 0
    m{i='1'} 1>1 1`,
		"max_over_time(count(m)[10s:5s])": `
query 5>1 10 [columns]
 wait in the queue
 evaluate with the columnar engine
  look up series 0>5 0
  max_over_time(count(m)[10s:5s]) 1>1 0
   count(m) 5>1 0
    m 5>5 10`,
		"sum(m) / on () histogram_sum(h)": `
query 6>1 16 [columns]
 wait in the queue
 evaluate with the columnar engine
  look up series 0>6 0
  sum(m) / on () histogram_sum(h) 2>1 0
   sum(m) 5>1 0
    m 5>5 5
   histogram_sum(h) 1>1 0
    h 1>1 11`,
		"sum by (i) (m) / on () group_left () (count(h == h) > 0)": `
query 7>5 27 [prometheus]
 wait in the queue
 evaluate with the columnar engine
  look up series 0>6 0
  sum by (i) (m) / on () group_left () (count(h == h) > 0) 6>5 0
   sum by (i) (m) 5>5 0
    m 5>5 5
   count(h == h) > 0 1>1 0
    count(h == h) 2>1 22 [prometheus an operation that ignores or compares native histograms]`,
		"m[3s]": `
query 5>5 15 [prometheus]
 wait in the queue
 evaluate with the columnar engine
  look up series 0>5 0`,
		"m[3s:1s]": `
query 5>5 15 [prometheus]
 wait in the queue
 evaluate with the Prometheus engine [the result is a matrix]`,
		"max(h)": `
query 1>0 11 [prometheus]
 wait in the queue
 evaluate with the columnar engine
 evaluate with the Prometheus engine [an operation that ignores or compares native histograms]`,
	} {
		got := tree(&strings.Builder{}, instant(t, e, expr, query.QueryOptions{Trace: true}).Trace, "")
		if got != want {
			t.Errorf("%s:%s\nwant%s", expr, got, want)
		}
		if instant(t, e, expr, query.QueryOptions{}).Trace != nil {
			t.Errorf("%s: a trace that was not asked for", expr)
		}
	}
}

// TestTraceOfParts: what is worked out where the data is has its own figures.
func TestTraceOfParts(t *testing.T) {
	s := querytest.New()
	load(t, s, 5, 100)
	e, _ := spreadEngine(t, s, 3, &query.Options{ExperimentalFunctions: true})
	want := `
query 10>1 10 [columns]
 wait in the queue
 push down aggregations [quantile is not pushed down: it has no partial results]
  sum(m) 5>1 5
 evaluate with the columnar engine
  look up series 0>6 0
  sum(m) + quantile(0, m) 2>1 0
   sum(m) 1>1 1
   quantile(0, m) 5>1 0
    m 5>5 5`
	if got := tree(&strings.Builder{}, instant(t, e, "sum(m) + quantile(0, m)", query.QueryOptions{Trace: true}).Trace, ""); got != want {
		t.Errorf("%s\nwant%s", got, want)
	}
	want = `
query 10>1 10 [prometheus]
 wait in the queue
 push down aggregations [limitk is not pushed down: it has no partial results]
  sum by (i) (m) 5>5 5
 evaluate with the columnar engine
  look up series 0>10 0
  limitk(1, sum by (i) (m)) + on (i) m 6>1 0
   limitk(1, sum by (i) (m)) 5>1 5 [prometheus limitk]
   m 5>5 5`
	if got := tree(&strings.Builder{}, instant(t, e, "limitk(1, sum by (i) (m)) + on (i) m", query.QueryOptions{Trace: true}).Trace, ""); got != want {
		t.Errorf("%s\nwant%s", got, want)
	}
}

// TestTop: a fixed number of expressions is known, and those that cost much stay among them.
func TestTop(t *testing.T) {
	s := querytest.New()
	load(t, s, 5, 100)
	e := newEngine(t, s, nil)
	for range 30 {
		instant(t, e, "vector(7)", query.QueryOptions{})
	}
	instant(t, e, "m", query.QueryOptions{Source: query.SourceRule})
	instant(t, e, "sum(sum_over_time(m[1m]))", query.QueryOptions{})
	long := "vector(" + strings.Repeat(" ", 1<<20) + "1)"
	instant(t, e, long, query.QueryOptions{})
	if l, _ := e.Top(nil, query.TopByTime, 1000); len(l) != 4 {
		t.Errorf("%d expressions", len(l))
	}
	for i := range 3000 {
		instant(t, e, fmt.Sprintf("vector(%d)", 100+i), query.QueryOptions{})
	}
	all, _ := e.Top(nil, query.TopByTime, 1e6)
	if len(all) > query.MaxTop || len(all) < query.MaxTop/6 {
		t.Errorf("%d expressions", len(all))
	}
	for _, q := range all {
		if len(q.Expr) > 4<<10 {
			t.Errorf("an expression of %d bytes", len(q.Expr))
		}
	}
	if l, _ := e.Top(nil, query.TopByCount, 1); l[0].Expr != "vector(7)" || l[0].Count != 30 || l[0].Samples != 0 {
		t.Errorf("%+v", l)
	}
	l, _ := e.Top(nil, query.TopBySamples, 2)
	if l[0].Expr != "sum(sum_over_time(m[1m]))" || l[0].Samples != 300 || l[0].Series != 5 || l[0].Source != query.SourceQuery {
		t.Errorf("%+v", l[0])
	}
	if l[1].Expr != "m" || l[1].Samples != 5 || l[1].Source != query.SourceRule {
		t.Errorf("%+v", l[1])
	}
}

// TestTopForgets: what cost much long ago does not stand before what does now.
func TestTopForgets(t *testing.T) {
	start := time.Unix(1000, 0)
	c := clock.NewManual(start)
	e := newEngine(t, querytest.New(), &query.Options{Clock: c})
	for _, x := range []struct {
		after time.Duration
		want  string
		since time.Duration
	}{
		{0, "1 1", 0}, {59 * time.Minute, "1 2", 0}, {time.Minute, "1 3", 0}, {time.Hour, "1 2", time.Hour}, {3 * time.Hour, "1 1", 5 * time.Hour},
	} {
		c.Advance(x.after)
		instant(t, e, "vector(1)", query.QueryOptions{})
		l, since := e.Top(nil, query.TopByTime, 10)
		if got := fmt.Sprint(len(l), l[0].Count); got != x.want || since.Sub(start) != x.since {
			t.Errorf("after %v more: %s since %v, want %s since %v", x.after, got, since.Sub(start), x.want, x.since)
		}
	}
}

// TestSlowLog: the log has the figures of a query that was ended too.
func TestSlowLog(t *testing.T) {
	s := querytest.New()
	load(t, s, 5, 100)
	var log bytes.Buffer
	e := newEngine(t, s, &query.Options{SlowQuery: 1, Clock: ticking{clock.NewManual(time.Unix(1000, 0))}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	instant(t, e, "sum(m)", query.QueryOptions{})
	if want := "took=2s waited=1s kind=query start=1970-01-01T00:01:39.000Z end=1970-01-01T00:01:39.000Z step=0s series=5 samples=5 engine=columns\n"; !strings.Contains(log.String(), want) {
		t.Error(log.String())
	}
	log.Reset()
	instant(t, e, "m[3s]", query.QueryOptions{Source: query.SourceLive})
	if want := "step=0s series=5 samples=15 engine=prometheus\n"; !strings.Contains(log.String(), want) {
		t.Error(log.String())
	}
}

// ticking goes on by a second whenever it is looked at.
type ticking struct{ *clock.Manual }

func (c ticking) Now() time.Time {
	c.Advance(time.Second)
	return c.Manual.Now()
}

// usageOf returns the usage of each named metric, that of selectors without a metric name, and the start of the period.
func usageOf(e *query.Engine, names []string) (list []query.Usage, unnamed query.Usage, since time.Time) {
	snapshot := e.UsageSnapshot()
	byKey := map[query.UsageKey]query.Usage{}
	for _, entry := range snapshot.Entries {
		byKey[entry.UsageKey] = entry.Usage
	}

	for _, name := range names {
		list = append(list, byKey[query.UsageKey{Metric: name}])
	}
	return list, snapshot.Unnamed, snapshot.Since
}

func TestUsage(t *testing.T) {
	s := querytest.New()
	load(t, s, 5, 100)
	c := clock.NewManual(time.Unix(1000, 0))
	e := newEngine(t, s, &query.Options{Clock: c})
	instant(t, e, `m + m + rate({__name__="n"}[1m])`, query.QueryOptions{})
	c.Advance(time.Minute)
	instant(t, e, `m or {i="1"}`, query.QueryOptions{Source: query.SourceRule})
	instant(t, e, `o{__ignore_usage__=""}`, query.QueryOptions{})
	instant(t, e, "1", query.QueryOptions{})
	got, unnamed, since := usageOf(e, []string{"m", "n", "o"})
	first, second := time.Unix(1000, 0), time.Unix(1060, 0)
	want := []query.Usage{{Queries: 1, LastQueried: first, Rules: 1, LastByRules: second}, {Queries: 1, LastQueried: first}, {}}
	if fmt.Sprint(got) != fmt.Sprint(want) || unnamed != (query.Usage{Rules: 1, LastByRules: second}) || !since.Equal(first) {
		t.Errorf("%v %v %v", got, unnamed, since)
	}
}

// TestUsageIsBounded: what was read longest ago is forgotten, and nothing else.
func TestUsageIsBounded(t *testing.T) {
	c := clock.NewManual(time.Unix(1000, 0))
	e := newEngine(t, querytest.New(), &query.Options{Clock: c})
	e.LimitUsage(100 << 10)
	var names []string
	for i := range 2000 {
		c.Advance(time.Second)
		names = append(names, fmt.Sprintf("metric_%d", i))
		instant(t, e, names[i], query.QueryOptions{})
		instant(t, e, "metric_0", query.QueryOptions{})
	}
	usage, _, since := usageOf(e, names)
	for i, u := range usage {
		if read := time.Unix(1001+int64(i), 0); u.Queries == 0 && read.After(since) {
			t.Fatalf("%s was read at %v, but looks unused since %v", names[i], read, since)
		}
	}
	if known := 0; usage[0].Queries != 2001 || usage[1].Queries != 0 || usage[1999].Queries != 1 {
		t.Errorf("%v %v %v", usage[0], usage[1], usage[1999])
	} else {
		for _, u := range usage {
			known += int(min(u.Queries, 1))
		}
		if known < 300 || known > 800 {
			t.Errorf("%d metrics are known", known)
		}
	}
}

// TestKill: a query is ended by its number, says why, and tells what was done if that was asked.
func TestKill(t *testing.T) {
	g := &gate{querytest.New(), make(chan struct{}), make(chan struct{})}
	e := newEngine(t, g, nil)
	done := make(chan error, 1)
	go func() {
		_, err := e.Instant(context.Background(), "sum(m)", time.Unix(0, 0), query.QueryOptions{Source: query.SourceRule, Client: "rules", Trace: true})
		done <- err
	}()
	<-g.in
	l := e.Active()
	if len(l) != 1 || l[0].Source != query.SourceRule || l[0].Expr != "sum(m)" || !l[0].End.Equal(time.Unix(0, 0)) {
		t.Fatalf("%+v", l)
	}
	if e.Kill(l[0].ID+1) || !e.Kill(l[0].ID) {
		t.Error("the wrong query was ended")
	}
	err := <-done
	if query.KindOf(err) != query.Canceled || !strings.Contains(err.Error(), "killed") {
		t.Error(err)
	}
	want := `
query [columns]
 wait in the queue
 evaluate with the columnar engine
  look up series
  sum(m)
   m`
	if failed, ok := errors.AsType[*query.Error](err); !ok || failed.Trace == nil || tree(&strings.Builder{}, failed.Trace, "") != want {
		t.Errorf("%+v", failed)
	}
}

// TestKillFragments: fragments are listed, and end with the query that they are a part of, not
// alone.
func TestKillFragments(t *testing.T) {
	const nodes = 3
	g := &gate{querytest.New(), make(chan struct{}), make(chan struct{})}
	e, _ := spreadEngine(t, g, nodes, nil)
	done := make(chan error, 1)
	go func() {
		_, err := e.Range(context.Background(), "2 * sum(m)", time.Unix(0, 0), time.Unix(60, 0), 15*time.Second, query.QueryOptions{})
		done <- err
	}()
	for range nodes {
		<-g.in
	}
	var whole uint64
	fragments := 0
	for _, q := range e.Active() {
		if !q.End.Equal(time.Unix(60, 0)) || q.Step != 15*time.Second {
			t.Errorf("%+v", q)
		}
		if q.Source != query.SourceFragment {
			whole = q.ID
			continue
		}
		if fragments++; q.Expr != "sum(m)" || e.Kill(q.ID) {
			t.Errorf("%+v, or it was ended", q)
		}
	}
	if fragments != nodes || !e.Kill(whole) {
		t.Errorf("%d fragments, and query %d", fragments, whole)
	}
	if err := <-done; query.KindOf(err) != query.Canceled || !strings.Contains(err.Error(), "killed") {
		t.Error(err)
	}
	if l := e.Active(); len(l) != 0 {
		t.Errorf("left: %+v", l)
	}
}
