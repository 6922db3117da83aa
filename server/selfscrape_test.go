package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// taken passes on what each batch holds, as text.
type taken chan []string

func (a taken) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	var out []string
	for _, s := range b.Series {
		if err := model.CheckKey(s.Key); err != nil {
			return model.AppendResult{}, err
		}
		out = append(out, fmt.Sprintf("%s %g @%d", model.KeyLabels(s.Key), b.V[s.From], b.T[s.From]))
	}
	for _, m := range b.Metadata {
		out = append(out, fmt.Sprintf("%s is a %s: %s", m.Metric, m.Type, m.Help))
	}
	a <- out
	return model.AppendResult{}, nil
}

func TestSelfScrape(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	reg := prometheus.NewRegistry()
	n := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "n_total", Help: "Things."}, []string{"kind"})
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "h", Buckets: []float64{1, 2.5}})
	q := prometheus.NewSummary(prometheus.SummaryOpts{Name: "q", Objectives: map[float64]float64{0.5: 0.1}})
	reg.MustRegister(n, h, q)
	n.WithLabelValues("a").Add(3)
	h.Observe(2)
	q.Observe(7)
	c := clock.NewManual(time.UnixMilli(1000))
	got := make(taken)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s := &SelfScrape{Gatherer: reg, Appender: got, Interval: time.Second, Instance: "i", Clock: c,
		Node: leaderNode{down: map[string]string{"n2": "j"}}}
	go func() { defer close(done); s.Run(ctx) }()
	first := <-got
	cancel()
	<-done
	want := []string{
		`{__name__="n_total", instance="i", job="strandline", kind="a", node="n1"} 3 @1000`,
		`{__name__="h_bucket", instance="i", job="strandline", le="1.0", node="n1"} 0 @1000`,
		`{__name__="h_bucket", instance="i", job="strandline", le="2.5", node="n1"} 1 @1000`,
		`{__name__="h_bucket", instance="i", job="strandline", le="+Inf", node="n1"} 1 @1000`,
		`{__name__="h_sum", instance="i", job="strandline", node="n1"} 2 @1000`,
		`{__name__="h_count", instance="i", job="strandline", node="n1"} 1 @1000`,
		`{__name__="q", instance="i", job="strandline", node="n1", quantile="0.5"} 7 @1000`,
		`{__name__="up", instance="i", job="strandline", node="n1"} 1 @1000`,
		`{__name__="up", instance="j", job="strandline", node="n2"} 0 @1000`,
		"n_total is a counter: Things.",
	}
	for _, w := range want {
		if !slices.Contains(first, w) {
			t.Errorf("%s is missing in\n%s", w, strings.Join(first, "\n"))
		}
	}
}

func TestSelfScrapeStoresDeclaredStarts(t *testing.T) {
	created := time.UnixMilli(500)
	desc := func(name string) *prometheus.Desc { return prometheus.NewDesc(name, "", nil, nil) }
	reg := prometheus.NewRegistry()
	reg.MustRegister(prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		ch <- prometheus.MustNewConstMetric(desc("a_undeclared_total"), prometheus.CounterValue, 1)
		ch <- prometheus.MustNewConstMetricWithCreatedTimestamp(desc("c_total"), prometheus.CounterValue, 1, created)
		ch <- prometheus.MustNewConstHistogramWithCreatedTimestamp(desc("h"), 1, 1, map[float64]uint64{1: 1}, created)
		ch <- prometheus.MustNewConstNativeHistogram(desc("n"), 1, 1, map[int]int64{1: 1}, nil, 0, 0, 0.001, created)
		ch <- prometheus.MustNewConstSummaryWithCreatedTimestamp(desc("s"), 1, 1, nil, created)
	}))
	families, err := reg.Gather()
	require.NoError(t, err)

	b := newFamilyBatch(1000, labels.EmptyLabels())
	for _, f := range families {
		b.addFamily(f)
	}
	addStaleMarkers(&b.Batch, []string{string(b.Series[0].Key)}, 2000)

	start := temporality.Record(temporality.Cumulative, 1000, 500)
	require.Equal(t, []int64{0, start, start, start, start, start, start, start, 0}, b.ST)
	require.Equal(t, start, b.Hist[0].ST)
}

type refusing struct{}

func (refusing) Append(context.Context, *model.Batch) (model.AppendResult, error) {
	return model.AppendResult{Rejected: []model.Rejection{{Err: model.ErrSeriesLimit}}}, nil
}

func TestSelfScrapeReportsRefusals(t *testing.T) {
	s := &SelfScrape{Gatherer: prometheus.NewRegistry(), Appender: refusing{}, Node: topology.Standalone{}}
	if err := s.scrape(t.Context(), time.UnixMilli(1), seriesKeys{}); !errors.Is(err, model.ErrSeriesLimit) {
		t.Fatalf("got %v", err)
	}
}

func TestSelfScrapeMarksEndedSeriesAsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := querytest.New()
		engine, err := query.New(store, nil)
		require.NoError(t, err)
		reg := prometheus.NewRegistry()
		invalid := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "invalid"}, []string{"name"})
		reg.MustRegister(invalid)
		s := &SelfScrape{Gatherer: reg, Appender: store, Storage: engine.Queryable(), Lookback: 5 * time.Minute, Interval: 10 * time.Second,
			Instance: "i", Node: topology.Standalone{}}
		present := func() (names []string) {
			res, err := engine.Instant(t.Context(), "invalid", time.Now(), query.QueryOptions{})
			require.NoError(t, err)
			defer res.Close()
			for _, sample := range res.Value.(promql.Vector) {
				names = append(names, sample.Metric.Get("name"))
			}
			return names
		}
		for _, name := range []string{"fixed early", "fixed during the restart", "remains"} {
			invalid.WithLabelValues(name).Set(1)
		}
		ctx, stop := context.WithCancel(t.Context())
		go s.Run(ctx)
		time.Sleep(15 * time.Second)
		invalid.DeleteLabelValues("fixed early")
		time.Sleep(10 * time.Second)
		require.ElementsMatch(t, []string{"fixed during the restart", "remains"}, present())
		stop()

		var foreign model.Batch
		foreign.Add(labels.NewBuilder(s.Target()).Set("__name__", "invalid").Set("name", "from a rule").Labels(), time.Now(), 1)
		_, err = store.Append(t.Context(), &foreign)
		require.NoError(t, err)
		invalid.DeleteLabelValues("fixed during the restart")
		time.Sleep(time.Minute)
		go s.Run(t.Context())
		time.Sleep(time.Second)
		require.ElementsMatch(t, []string{"from a rule", "remains"}, present())
	})
}

// Another node has reported n2 and n3 as down.
func TestSelfScrapeMarksRemovedNodeAsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := querytest.New()
		engine, err := query.New(store, nil)
		require.NoError(t, err)
		var b model.Batch
		for _, node := range []string{"n2", "n3"} {
			b.Add(labels.FromStrings("__name__", "up", "instance", "i", "job", "strandline", "node", node), time.Now(), 0)
		}
		b.Add(labels.FromStrings("__name__", "up", "instance", "i", "job", "strandline", "node", "n3", "cluster", "other"), time.Now(), 0)
		_, err = store.Append(t.Context(), &b)
		require.NoError(t, err)
		removal := time.Now().Add(15 * time.Second)
		s := &SelfScrape{Gatherer: prometheus.NewRegistry(), Appender: store, Storage: engine.Queryable(), Lookback: 5 * time.Minute,
			Interval: 10 * time.Second, Instance: "i", Node: leaderNode{removal: removal}}
		go s.Run(t.Context())
		time.Sleep(25 * time.Second)
		res, err := engine.Instant(t.Context(), "up == 0", time.Now(), query.QueryOptions{})
		require.NoError(t, err)
		defer res.Close()
		var down []string
		for _, sample := range res.Value.(promql.Vector) {
			down = append(down, sample.Metric.Get("cluster")+"/"+sample.Metric.Get("node"))
		}
		require.ElementsMatch(t, []string{"/n2", "other/n3"}, down)
	})
}

func TestSelfScrapeMarksAllSeriesOnlyIfReplaced(t *testing.T) {
	for replaced, remaining := range map[bool]int{false: 3, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			store := querytest.New()
			engine, err := query.New(store, nil)
			require.NoError(t, err)
			reg := prometheus.NewRegistry()
			reg.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "lag"}))
			s := &SelfScrape{Gatherer: reg, Appender: store, Interval: 10 * time.Second, Instance: "i"}
			s.Node = leaderNode{down: map[string]string{"n2": "j"}, isReplaced: replaced}
			seriesAt := func(at time.Time) promql.Vector {
				res, err := engine.Instant(t.Context(), `{job="strandline"}`, at, query.QueryOptions{})
				require.NoError(t, err)
				defer res.Close()
				return slices.Clone(res.Value.(promql.Vector))
			}
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			s.Run(ctx)
			require.Len(t, seriesAt(time.Now()), 3)
			require.Len(t, seriesAt(time.Now().Add(time.Millisecond)), remaining)
		})
	}
}

// leaderNode is the node n1, which leads a cluster with n2, and with n3 until its removal.
type leaderNode struct {
	topology.Standalone
	down       map[string]string
	removal    time.Time
	isReplaced bool
}

func (leaderNode) NodeName() string          { return "n1" }
func (n leaderNode) Down() map[string]string { return n.down }

func (n leaderNode) Members() map[string]bool {
	if time.Now().Before(n.removal) {
		return map[string]bool{"n1": false, "n2": false, "n3": false}
	}
	return map[string]bool{"n1": false, "n2": false}
}

func (n leaderNode) CheckWrite() error {
	if n.isReplaced {
		return model.ErrReadOnly
	}
	return nil
}
