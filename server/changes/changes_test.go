package changes_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/url"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// selection returns the range that most tests select.
func selection() span { return span{160, 184} }

// step returns a function that is inside during the selection.
func step(outside, inside float64) func(int) float64 {
	return func(i int) float64 { return selection().pick(i, inside, outside) }
}

// lasting returns a function that changes permanently at the start of the selection.
func lasting(before, after float64) func(int) float64 {
	return func(i int) float64 { return span{0, selection().from}.pick(i, before, after) }
}

func findMatching(t *testing.T, r model.Reader, selector string) response {
	t.Helper()
	res := request(t, newFinder(r, 0), selection().query()+"&match[]="+url.QueryEscape(selector))
	require.Equal(t, 200, res.status)
	return res
}

func requireOnly(t *testing.T, res response, selector, measure string, before, during float64) row {
	t.Helper()
	require.Len(t, res.Data.Changes, 1, "%v", res)
	c := res.Data.Changes[0]
	require.True(t, matcherOf(selector)(c.Metric), "%v", res)
	require.Equal(t, measure, c.Measure)
	require.Equal(t, measure == "rate", c.Rate)
	require.InDelta(t, before, c.Before, 0.1*math.Abs(before)+1e-9)
	require.InDelta(t, during, c.During, 0.1*math.Abs(during)+1e-9)
	return c
}

func TestUsualBehaviorIsNotListed(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 1))
	d := &dataset{}
	d.gauge("noisy", func(int) float64 { return 100 + 5*r.NormFloat64() })
	d.gauge("constant", constant(7))
	d.gauge("nearly_constant", step(1000, 1001))
	d.gauge("clock", func(i int) float64 { return float64(secondsAt(i)) })
	d.gauge("last_run", func(i int) float64 { return float64(secondsAt(i / 20 * 20)) })
	d.gauge("wave", func(i int) float64 { return 30 + 10*math.Sin(float64(i)/5) })
	d.gauge("growing", func(i int) float64 { return float64(i) + 2*r.Float64() })
	d.gauge("later", func(i int) float64 { return span{0, selection().to}.pick(i, 0, 1) })
	d.gauge("placeholder", step(math.MaxFloat64, math.Inf(1)))
	d.gauge("restarted_total", func(i int) float64 { return float64(300 * (1 + i%170)) })
	d.gauge("restarted_untyped", func(i int) float64 { return float64(300 * (1 + i%170)) })
	d.counter("steady_total", 0, constant(50))
	d.counter("periodic_total", 0, func(i int) float64 { return span{0, 3}.pick(i%32, 1000, 0) })
	d.gauge("occasional_total", func(i int) float64 { return float64(i / 34) })
	res := find(t, d, selection())
	require.Empty(t, res.Data.Changes, "%v", res)
	require.Empty(t, res.Warnings)
}

func TestMeasures(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		add            func(*dataset)
		measure        string
		before, during float64
	}{
		{"gauge", func(d *dataset) { d.gauge("x", step(4, 3)) }, "value", 4, 3},
		{"counter without a suffix", func(d *dataset) { d.counter("x", 5e6, step(2, 200)) }, "rate", 2, 200},
		{"counter by its metadata", func(d *dataset) {
			d.metadata = []model.Metadata{{Metric: "x", Type: "counter"}}
			d.gauge("x", func(i int) float64 { return span{0, 170}.pick(i, 1e6, 1e6+3600) })
		}, "rate", 0, 10},
		{"gauge with the suffix of a counter", func(d *dataset) { d.gauge("x_count", step(10, 3)) }, "value", 10, 3},
		{"gauge by its metadata", func(d *dataset) {
			d.metadata = []model.Metadata{{Metric: "x_total", Type: "gauge"}}
			d.gauge("x_total", step(10, 0))
		}, "value", 10, 0},
		{"_count that falls to 0", func(d *dataset) { d.gauge("x_count", lasting(8, 0)) }, "value", 8, 0},
		{"_count that recovers", func(d *dataset) { d.gauge("x_count", step(1, 0)) }, "value", 1, 0},
		{"_count that rises", func(d *dataset) { d.gauge("x_count", lasting(0, 12)) }, "value", 0, 12},
		{"_count of an idle histogram", func(d *dataset) {
			d.counter("x_count", 0, step(0, 10))
			d.counter("x_sum", 0, constant(0))
		}, "rate", 0, 10},
		{"flat gauge that climbs", func(d *dataset) {
			d.gauge("x", func(i int) float64 { return 5 + 100*max(0, float64(i-160)) })
		}, "value", 5, 1155},
		{"idle counter without a suffix", func(d *dataset) { d.counter("x", 1e9, step(0, 100)) }, "value", 1e9, 1e9},
		{"counter that is declared a gauge", func(d *dataset) {
			d.metadata = []model.Metadata{{Metric: "x", Type: "gauge"}}
			d.counter("x", 1e9, step(1, 100))
		}, "rate", 1, 100},
		{"gauge that is declared a counter", func(d *dataset) {
			d.metadata = []model.Metadata{{Metric: "x", Type: "counter"}}
			d.gauge("x", func(i int) float64 { return step(100, 500)(i) + float64(i%2) })
		}, "value", 100, 500},
		{"gauge with the suffix of a bucket", func(d *dataset) {
			d.gauge("x_per_bucket", step(4, 3))
			d.counter(`y_bucket{le="1"}`, 0, step(10, 0))
		}, "value", 4, 3},
		{"new code that looks generated", func(d *dataset) {
			d.counter(`x_total{code="http200"}`, 0, constant(100))
			d.counter(`x_total{code="http500"}`, 0, step(math.NaN(), 80))
		}, "rate", 0, 80},
		{"new error at the rate of another", func(d *dataset) {
			d.counter(`x_total{db_error="ORA-00060"}`, 0, constant(1))
			d.counter(`x_total{db_error="ORA-12516"}`, 0, step(math.NaN(), 1))
		}, "rate", 0, 1},
		{"restart", func(d *dataset) {
			d.gauge("x", func(i int) float64 { return span{0, 160}.pick(i, epoch-1e6, float64(secondsAt(160))) })
		}, "age", 1e6, 172},
		{"classic histogram", func(d *dataset) {
			d.counter("x_count", 0, constant(10))
			d.counter("x_sum", 0, step(1, 20))
			for le := range 20 {
				d.counter(fmt.Sprintf(`x_bucket{le="%d"}`, le), 0, step(10, 0))
			}
		}, "average", 0.1, 2},
		{"new counter", func(d *dataset) {
			d.counter(`x_total{code="200"}`, 0, constant(100))
			d.counter(`x_total{code="500"}`, 0, step(math.NaN(), 80))
		}, "rate", 0, 80},
		{"temporary series", func(d *dataset) {
			d.gauge(`x{reason="none"}`, constant(1))
			d.gauge(`x{reason="crash"}`, step(math.NaN(), 1))
		}, "series", 0, 1},
		{"one of many instances ends", func(d *dataset) {
			for i := range 10 {
				d.gauge(fmt.Sprintf(`x{instance="%d"}`, i), constant(0))
			}
			d.series[3].remove(span{160, scrapes})
		}, "series", 10, 9},
		{"labels that sort before the name", func(d *dataset) {
			d.gauge(`x{Host="a"}`, constant(1)).remove(span{160, scrapes})
			d.gauge(`y{Host="a"}`, constant(1))
			d.gauge(`x{Host="b"}`, constant(1))
		}, "series", 1, 0},
		{"short history", func(d *dataset) { d.gauge("x", step(1, 9)).remove(span{0, 138}) }, "value", 1, 9},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := &dataset{}
			c.add(d)
			requireOnly(t, find(t, d, selection()), `{__name__=~"x.*"}`, c.measure, c.before, c.during)
		})
	}
}

func TestSeriesThatAppearsWithinLastStep(t *testing.T) {
	t.Parallel()
	selected := span{160, 190}
	d := &dataset{}
	d.gauge("other", constant(1))
	d.gauge("x", constant(1)).remove(span{0, selected.to - 1})

	requireOnly(t, find(t, d, selected), "x", "series", 0, 1)
}

func TestSeriesEndsInRunningPod(t *testing.T) {
	t.Parallel()
	d := newCluster(1)
	ended := d.matching(`http_requests_total{pod=~"search.*"}`)[0]
	ended.remove(span{160, scrapes})
	for _, s := range d.series {
		s.remove(span{selection().to, scrapes}) // The data ends with the range.
	}
	res := find(t, d, selection())
	require.NotEmpty(t, res.Data.Changes)
	require.Equal(t, ended.labels.String(), res.Data.Changes[0].Metric.String(), "%v", res)
}

// storeOf returns a store with one series, whose samples add appends for each scrape. It has no stale markers.
func storeOf(t *testing.T, add func(b *model.Batch, i int, at int64)) *querytest.Store {
	b := &model.Batch{}
	for i := range scrapes {
		add(b, i, secondsAt(i)*1000)
	}
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, mustLabels("x")), To: len(b.T), HTo: len(b.Hist)}}
	store := querytest.New()
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	t.Cleanup(func() { require.Zero(t, store.Open()) })
	return store
}

func TestDeltas(t *testing.T) {
	t.Parallel()
	store := storeOf(t, func(b *model.Batch, i int, at int64) {
		if i%2 == 0 || selection().has(i) { // A sender omits deltas of 0.
			b.T = append(b.T, at)
			b.V = append(b.V, step(30, 300)(i))
			b.ST = append(b.ST, temporality.Record(temporality.Delta, at, at-interval*1000))
		}
	})
	requireOnly(t, find(t, store, selection()), "x", "rate", 1, 20)
}

func TestNativeHistogramWithReset(t *testing.T) {
	t.Parallel()
	var count, sum float64
	store := storeOf(t, func(b *model.Batch, i int, at int64) {
		if i == 100 {
			count, sum = 0, 0
		}
		count += 100
		sum += step(10, 200)(i)
		b.Hist = append(b.Hist, model.HistogramSample{T: at, FH: &histogram.FloatHistogram{Count: count, ZeroCount: count, Sum: sum}})
	})
	requireOnly(t, find(t, store, selection()), "x", "average", 0.1, 2)
}

func TestSparseSeries(t *testing.T) {
	t.Parallel()
	// every returns a series with a sample every n scrapes, until the scrape end.
	every := func(n, end int, at func(int) float64) *querytest.Store {
		return storeOf(t, func(b *model.Batch, i int, ms int64) {
			if i%n == 0 && i < end {
				b.T = append(b.T, ms)
				b.V = append(b.V, at(i))
			}
		})
	}
	require.Empty(t, find(t, every(20, scrapes, constant(5)), selection()).Data.Changes)
	requireOnly(t, find(t, every(20, scrapes, step(5, 50)), selection()), "x", "value", 5, 50)
	requireOnly(t, find(t, every(1, 160, constant(5)), selection()), "x", "series", 1, 0)
}

func TestShortSelection(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge("x", func(i int) float64 { return span{161, 162}.pick(i, 401, 1) })
	res := request(t, newFinder(d, 0), fmt.Sprintf("start=%d&end=%d", secondsAt(160)+10, secondsAt(160)+11))
	requireOnly(t, res, "x", "value", 1, 101)
}

func TestSurgeRanksAboveChangesFromZero(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.counter("surge_total", 0, step(100, 5000))
	for k := range 20 {
		once := func(i int) float64 { return span{0, 160}.pick(i, 0, 1) }
		d.gauge(fmt.Sprintf(`a%d_total{job="%[1]d"}`, k), once)
		d.gauge(fmt.Sprintf(`b%d{job="%[1]d"}`, k), once)
		d.gauge(fmt.Sprintf(`c%d{job="%[1]d"}`, k), step(0, 0.001))
	}
	require.True(t, matcherOf("surge_total")(find(t, d, selection()).Data.Changes[0].Metric))
}

func TestRareEventsRankByTheirNumber(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge(`one_total{job="a"}`, lasting(40, 41))
	d.gauge(`oom_kill{job="b"}`, lasting(40, 42))
	d.gauge(`restarts_total{job="c"}`, lasting(0, 5))
	d.counter(`surge_total{job="d"}`, 0, step(100, 300))
	var names []string
	for _, c := range find(t, d, selection()).Data.Changes {
		names = append(names, c.Metric.Get("__name__"))
	}
	require.Equal(t, []string{"surge_total", "restarts_total", "oom_kill", "one_total"}, names)
}

func TestFilterDoesNotShortenTheHistory(t *testing.T) {
	t.Parallel()
	for _, first := range []int{149, 160} { // at the end of the baseline, and after it
		d := &dataset{}
		d.counter(`x_total{code="200"}`, 0, constant(100))
		d.counter(`x_total{code="500"}`, 0, constant(80)).remove(span{0, first})
		res := findMatching(t, d, `{code="500"}`)
		requireOnly(t, res, `x_total{code="500"}`, "rate", 0, 80)
		require.Empty(t, res.Warnings)
		require.Equal(t, 1440.0, res.Data.History)

		res = findMatching(t, d, `{code="5000"}`)
		require.Len(t, res.Warnings, 1)
		require.Contains(t, res.Warnings[0], "no series match")
	}
}

func TestLevelOfPeersIsMarked(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge(`x{instance="old"}`, lasting(10, math.NaN()))
	d.gauge(`x{instance="new"}`, lasting(math.NaN(), 900))
	require.True(t, requireOnly(t, find(t, d, selection()), `x{instance="new"}`, "value", 10, 900).FromPeers)
}

func TestOnlyMetricsOfOneHostLowerEachOther(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge(`a{job="node",instance="1"}`, step(1, 9))
	d.gauge(`b{job="node",instance="1"}`, step(1, 9))
	d.gauge(`c{job="node",instance="2"}`, step(1, 9))
	rows := find(t, d, selection()).Data.Changes
	require.Equal(t, "c", rows[1].Metric.Get("__name__"))
	require.Equal(t, rows[0].Strength, rows[1].Strength)
	require.Less(t, rows[2].Strength, rows[0].Strength)
}

func TestSearchForOneMetricListsItsSeries(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	for i := range 30 {
		d.gauge(fmt.Sprintf(`ended{instance="%d"}`, i), lasting(1, span{0, 3}.pick(i, math.NaN(), 1)))
		d.counter(fmt.Sprintf(`{"rpc.time_count",instance="%d"}`, i), 0, constant(10))
		d.counter(fmt.Sprintf(`{"rpc.time_sum",instance="%d"}`, i), 0, step(1, 20))
	}
	rows := find(t, d, selection()).Data.Changes
	for i, selector := range []string{`{__name__=~"rpc\\.time|rpc\\.time_count|rpc\\.time_sum"}`, "ended"} {
		listed := findMatching(t, d, selector).Data.Changes
		require.Len(t, listed, []int{30, 3}[i])
		require.Len(t, listed, rows[i].Series)
		for _, c := range listed {
			require.Equal(t, 1, c.Series)
			require.Equal(t, rows[i].Measure, c.Measure)
		}
	}
}

func TestSearchForLargeMetricKeepsTheHighestScores(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	for i := range 2100 {
		d.gauge(fmt.Sprintf(`x{i="%04d"}`, i), step(1, float64(3000-i)))
	}
	rows := findMatching(t, d, "x").Data.Changes
	require.Len(t, rows, 200)
	for i, c := range rows {
		require.Equal(t, float64(3000-i), c.During)
	}
}

// downsampled marks all samples as estimates.
func downsampled(s model.Series) model.Series {
	return model.NewSeries(s.Labels(), func(dst *model.Columns) error {
		dst.Estimates = append(dst.Estimates, model.Estimate{MaxT: math.MaxInt64})
		return s.Read(dst)
	})
}

type downsampledDataset struct{ *dataset }

func (d downsampledDataset) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	all, err := model.SelectAll(ctx, d.dataset, reqs)
	for i, s := range all[0].Series {
		all[0].Series[i] = downsampled(s)
	}
	return model.Streams(all, err)
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge("x", step(1, 9))
	require.Contains(t, fmt.Sprint(find(t, downsampledDataset{d}, selection()).Warnings), "downsampled")

	res := find(t, d, span{2, 26})
	require.Empty(t, res.Data.Changes)
	require.Contains(t, fmt.Sprint(res.Warnings), "too little data")
	require.Equal(t, 30.0, res.Data.History)
}

func TestResponse(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	for i := range 4 {
		d.gauge(fmt.Sprintf(`latency{i="%d"}`, i), step(20, 20+100*float64(i)))
	}
	d.gauge("replicas", step(4, 3))
	f, query := newFinder(d, 0), selection().query()

	res := request(t, f, query+"&limit=1")
	c := requireOnly(t, res, `latency{i="3"}`, "value", 20, 320)
	require.Equal(t, 3, c.Series)
	require.Len(t, c.Values, 66)
	for i, v := range c.Values {
		scrape := int(res.Data.Start+float64(i)*res.Data.Step-epoch) / interval
		require.Equal(t, step(20, 320)(scrape), *v)
	}
	requireOnly(t, request(t, f, query+"&match[]="+url.QueryEscape(`{i="",__name__!=""}`)), "replicas", "value", 4, 3)

	require.Equal(t, 200, request(t, f, "start=-9e15&end=9e15").status)
	for _, bad := range []string{"", "start=1", "start=2&end=1", query + "&limit=0", query + "&match[]=rate(x[1m])"} {
		require.Equal(t, 400, request(t, f, bad).status, bad)
	}
}

func TestGapsAreNull(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge("x", step(1, 9)).remove(span{100, 104})
	values := find(t, d, selection()).Data.Changes[0].Values
	require.Equal(t, []*float64{new(1.0), nil, nil, new(1.0)}, values[17:21])
}

func TestSeriesLimit(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge("a", constant(1))
	d.gauge("b", constant(1))
	require.Equal(t, 422, request(t, newFinder(d, 1), selection().query()).status)
}

func TestBucketsAreNotSelected(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.gauge("a", constant(1))
	d.gauge(`b_bucket{le="1"}`, constant(1))
	require.Equal(t, 200, request(t, newFinder(d, 1), selection().query()).status)
}
