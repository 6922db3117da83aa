package otlp

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// longAgo is the start of a process that has run for 90 days, in minutes since truthEpoch.
const longAgo = -90 * 24 * 60

func newLateStore(t *testing.T) *truthStore {
	s := newTruthStore(t)
	s.handler.in.CompareWithStored(s.db)
	return s
}

// counters returns the metrics of a process at a minute, with one data point per attribute value.
func counters(start, minute int, values map[string]int) (metrics []string) {
	for name, value := range values {
		metrics = append(metrics, exported{start: start, end: minute, value: value, cumulative: true}.metrics(name)...)
	}
	return metrics
}

func gaugeAt(minute int) string {
	return gauge(fmt.Sprintf(`{"timeUnixNano":"%d","asInt":"1"}`, (truthEpoch+60*int64(minute))*1e9))
}

func requestFrom(scope string, metrics ...string) string {
	return strings.Replace(request(metrics...), `[{"metrics"`, fmt.Sprintf(`[{"scope":{"name":%q},"metrics"`, scope), 1)
}

func sdkRequest(metrics ...string) string { return requestFrom("example.com/shop", metrics...) }

func (s *truthStore) sendExport(metrics ...string) {
	s.t.Helper()
	s.post("", sdkRequest(metrics...))
}

// post sends a request with a query string, and requires that it is stored.
func (s *truthStore) post(parameters, body string) *fasthttp.RequestCtx {
	s.t.Helper()
	ctx := jsonRequest("", []byte(body))
	ctx.Request.SetRequestURI(Path + "?" + parameters)
	s.handler.serveExport(ctx)

	partial := partialSuccess(s.t, typeJSON, ctx)
	require.Zero(s.t, partial.RejectedDataPoints(), partial.ErrorMessage())
	return ctx
}

// valuesAt evaluates an instant query, and returns its values by the label sender.
func (s *truthStore) valuesAt(expr string, minute int) map[string]float64 {
	s.t.Helper()
	res, err := s.engines[0].Instant(s.t.Context(), expr, time.Unix(truthEpoch+60*int64(minute), 0), query.QueryOptions{})
	require.NoError(s.t, err, expr)
	defer res.Close()

	values := map[string]float64{}
	for _, sample := range res.Value.(promql.Vector) {
		values[sample.Metric.Get("sender")] = sample.F
	}
	return values
}

// requireTotals checks the events of the two hours before a minute, in the counter and in both kinds of histograms.
func (s *truthStore) requireTotals(minute int, want map[string]float64) {
	s.t.Helper()
	for _, expr := range []string{"exact_increase(x_total[2h])", "exact_increase(h_count[2h])", "exact_increase(h_bucket[2h])", "histogram_count(exact_increase(e[2h]))"} {
		require.Equal(s.t, want, s.valuesAt(expr+" > 0", minute), expr)
	}
}

func TestLateCountersOfOldProcessEqualLedger(t *testing.T) {
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := newLateStore(t)
		values := map[string]int{"old": 1_000_000}
		ledger := map[string]float64{}

		for minute := range 100 {
			s.sendExport(counters(longAgo, minute, values)...)
			if random.IntN(5) == 0 {
				s.sendExport(counters(longAgo, minute, values)...) // a retry
			}
			s.requireTotals(minute, ledger)

			name := fmt.Sprint("country", random.IntN(30))
			events := 1 + random.IntN(3)
			values[name] += events
			ledger[name] += float64(events)
		}
	}
}

func TestLateCounterInTwoDestinations(t *testing.T) {
	s := newLateStore(t)
	for minute, values := range []map[string]int{{"a": 5}, {"a": 5, "error": 1}} {
		s.post("extra_label=team=a", sdkRequest(counters(longAgo, minute, values)...))
		s.post("extra_label=team=b", sdkRequest(counters(longAgo, minute, values)...))
	}

	require.Equal(t, map[string]float64{"a": 0, "error": 2}, s.valuesAt("sum by (sender) (exact_increase(x_total[1h]))", 1))
}

func TestFirstErrorOfOldProcessAlerts(t *testing.T) {
	s := newLateStore(t)
	s.sendExport(gaugeAt(-10)) // A load balancer has sent the later ones to other nodes.
	for minute := 1; minute < 10; minute++ {
		s.sendExport(append(counters(longAgo, minute, map[string]int{"error": 1}), gaugeAt(minute))...)
	}

	for minute := range 10 {
		for _, expr := range []string{"increase(x_total[5m])", "rate(h_count[5m])", "histogram_count(increase(e[5m]))"} {
			fires := len(s.valuesAt(expr+" > 0", minute)) > 0
			require.Equal(t, minute >= 1 && minute < 5, fires, "%s at minute %d", expr, minute)
		}
	}
}

// In these cases, a counter with a million old events is absent from an export and present in the next one.
func TestOldEventsDoNotCountAgain(t *testing.T) {
	const many = 1_000_000
	one := map[string]int{"a": many}
	both := map[string]int{"a": many, "b": many}
	other := map[string]int{"b": many}

	for name, run := range map[string]func(s *truthStore){
		"the first contact": func(s *truthStore) {
			s.sendExport(counters(longAgo, 1, both)...)
		},
		"an export in two parts": func(s *truthStore) {
			s.sendExport(counters(longAgo, 0, one)...)
			s.sendExport(counters(longAgo, 1, other)...)
		},
		"gauges and counters from separate receivers": func(s *truthStore) {
			s.sendExport(gaugeAt(0))
			s.sendExport(counters(longAgo, 1, both)...)
		},
		"a receiver with a newly enabled counter": func(s *truthStore) {
			const scope = "github.com/open-telemetry/opentelemetry-collector-contrib/receiver/hostmetricsreceiver/internal/scraper/diskscraper"
			s.post("", requestFrom(scope, counters(longAgo, 0, one)...))
			s.post("", requestFrom(scope, counters(longAgo, 1, both)...))
		},
		"a converter without a scope": func(s *truthStore) {
			s.post("", request(counters(longAgo, 0, one)...))
			s.post("", request(counters(longAgo, 1, both)...))
		},
		"a resource that is not a service": func(s *truthStore) {
			s.post("", strings.Replace(sdkRequest(counters(longAgo, 0, one)...), serviceName, "host.name", 1))
			s.post("", strings.Replace(sdkRequest(counters(longAgo, 1, both)...), serviceName, "host.name", 1))
		},
		"an equal resource of another team": func(s *truthStore) {
			s.post("extra_label=team=a", sdkRequest(counters(longAgo, 0, one)...))
			s.post("extra_label=team=b", sdkRequest(counters(longAgo, 1, both)...))
		},
		"a renamed attribute value": func(s *truthStore) {
			s.sendExport(counters(longAgo, 0, one)...)
			s.sendExport(counters(longAgo, 1, map[string]int{"b": many, "c": many})...)
		},
		"a counter that pauses briefly": func(s *truthStore) {
			s.sendExport(counters(longAgo, 0, both)...)
			s.sendExport(counters(longAgo, 1, one)...)
			s.sendExport(counters(longAgo, 2, both)...)
		},
		"a counter that pauses for weeks": func(s *truthStore) {
			s.sendExport(counters(longAgo, longAgo/2, both)...)
			s.sendExport(counters(longAgo, 1, one)...)
			s.sendExport(counters(longAgo, 2, both)...)
		},
		"a delayed export": func(s *truthStore) {
			s.sendExport(counters(longAgo, 2, one)...)
			s.sendExport(counters(longAgo, 1, both)...)
		},
		"a sender that returns after a day": func(s *truthStore) {
			s.sendExport(counters(longAgo, -24*60, one)...)
			s.sendExport(counters(longAgo, 1, both)...)
		},
		"a drop rule that is removed": func(s *truthStore) {
			s.handler.in.SetRelabeling([]*relabel.Config{dropSender("b")}, 1<<20)
			s.sendExport(counters(longAgo, 0, both)...)
			s.handler.in.SetRelabeling(nil, 1<<20)
			s.sendExport(append(counters(longAgo, 1, both), gaugeAt(1))...)
		},
		"a storage that cannot be searched": func(s *truthStore) {
			s.handler = newTruthStoreHandler(s, s.db)
			s.sendExport(counters(longAgo, 0, one)...)
			s.sendExport(counters(longAgo, 1, both)...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLateStore(t)
			run(s)

			require.NotEmpty(t, s.valuesAt(`x_total{sender="b"}`, 2))
			require.Empty(t, s.valuesAt("min_over_time(x_total[2d]) == 0", 2))
			s.requireTotals(2, map[string]float64{})
		})
	}
}

func dropSender(name string) *relabel.Config {
	c := relabel.DefaultRelabelConfig
	c.Action = relabel.Drop
	c.SourceLabels = append(c.SourceLabels, "sender")
	c.Regex = relabel.MustNewRegexp(name)
	return &c
}

func newTruthStoreHandler(s *truthStore, to ingest.Appender) *Handler {
	in, err := ingest.New(to, nil)
	require.NoError(s.t, err)
	return New(in, nil)
}

func TestLateCounterOfRestartedProcess(t *testing.T) {
	s := newLateStore(t)
	s.sendExport(counters(longAgo, -3*24*60-1, map[string]int{"a": 5, "error": 7})...)

	const restart = -3 * 24 * 60
	s.sendExport(counters(restart, 0, map[string]int{"a": 1})...)
	s.sendExport(counters(restart, 1, map[string]int{"a": 1, "error": 2})...)

	require.Equal(t, map[string]float64{"error": 0}, s.valuesAt(`x_total{sender="error"}`, 0))
}

// failingAppender fails the append with a given number.
type failingAppender struct {
	ingest.Appender
	appends, failAt int
}

func (f *failingAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	f.appends++
	if f.appends == f.failAt {
		return model.AppendResult{}, model.ErrUnavailable
	}
	return f.Appender.Append(ctx, b)
}

func TestLateCounterSurvivesFailedRequest(t *testing.T) {
	for name, failAt := range map[string]int{"the zeros": 2, "the samples": 3} {
		t.Run(name, func(t *testing.T) {
			s := newTruthStore(t)
			s.handler = newTruthStoreHandler(s, &failingAppender{Appender: s.db, failAt: failAt})
			s.handler.in.CompareWithStored(s.db)
			s.sendExport(gaugeAt(0))

			next := append(counters(longAgo, 1, map[string]int{"error": 3}), gaugeAt(1))
			failed := jsonRequest("", []byte(sdkRequest(next...)))
			s.handler.serveExport(failed)
			require.Equal(t, fasthttp.StatusServiceUnavailable, failed.Response.StatusCode())

			s.sendExport(next...)
			s.requireTotals(1, map[string]float64{"error": 3})
		})
	}
}

func TestZerosAreRelabeled(t *testing.T) {
	s := newLateStore(t)
	s.handler.in.SetRelabeling([]*relabel.Config{dropSender("dropped")}, 1<<20)
	s.post("extra_label=team=shop", sdkRequest(gaugeAt(0)))

	next := append(counters(longAgo, 1, map[string]int{"kept": 1, "dropped": 1}), gaugeAt(1))
	ctx := s.post("extra_label=team=shop", sdkRequest(next...))

	require.Equal(t, "4", string(ctx.Response.Header.Peek("X-Strandline-Samples-Dropped")), "the zeros must not count")
	require.Equal(t, map[string]float64{"kept": 0}, s.valuesAt("x_total", 0))
	require.Equal(t, map[string]float64{"kept": 0}, s.valuesAt(`x_total{team="shop"}`, 0))
}

func TestExportTableIsBounded(t *testing.T) {
	const active = 1 << 40
	ids := make([]uint32, 1000)
	var table exportTable

	for i := range int64(10_000) {
		table.record([]exportSummary{{resource: uint64(i), t: i, ids: ids}})
		if i%500 == 0 {
			table.record([]exportSummary{{resource: active, t: i, ids: ids}})
		}
	}

	require.LessOrEqual(t, (len(table.current)+len(table.previous))*4*len(ids), 2*generationBytes)
	_, hasFirst := table.get(0)
	require.False(t, hasFirst)
	e, _ := table.get(active)
	require.EqualValues(t, 9500, e.t)
}
