package otlp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/expfmt"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
	seriesscope "github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// at returns a data point with the given fields, some nanoseconds after a fixed time.
func at(nanoseconds int, fields string) string {
	return fmt.Sprintf(`{"timeUnixNano":"%d",%s}`, 1700000000000000000+int64(nanoseconds), fields)
}

// deltas returns a metric of a kind such as sum.
func deltas(name, kind string, points ...string) string {
	return fmt.Sprintf(`{"name":%q,%q:{"aggregationTemporality":1,"dataPoints":[%s]}}`, name, kind, strings.Join(points, ","))
}

// fromOtherResource is request with another value of a resource attribute that is not a label.
func fromOtherResource(metrics ...string) string {
	return strings.Replace(request(metrics...), "linux", "darwin", 1)
}

// export sends a JSON request, and returns its partial_success.
func (h *Handler) export(t *testing.T, body string) (rejected int64, message string) {
	t.Helper()
	ctx := jsonRequest("", []byte(body))
	routingtest.Serve(ctx, h)
	partial := partialSuccess(t, typeJSON, ctx)
	return partial.RejectedDataPoints(), partial.ErrorMessage()
}

// stored calls each with the name and the le label of every series except target_info, and its batch.
func stored(t *testing.T, s *querytest.Store, each func(name string, x model.BatchSeries, b *model.Batch)) {
	t.Helper()
	require.NoError(t, ingest.ParseJSONLines(strings.NewReader(dump(t, s)), func(b *model.Batch) error {
		for _, x := range b.Series {
			if name := string(model.KeyValue(x.Key, "__name__")) + string(model.KeyValue(x.Key, "le")); name != "target_info" {
				each(name, x, b)
			}
		}
		return nil
	}))
}

// totals returns the sum of the float samples of each metric.
func totals(t *testing.T, s *querytest.Store) map[string]float64 {
	sums := map[string]float64{}
	stored(t, s, func(name string, x model.BatchSeries, b *model.Batch) {
		for _, v := range b.V[x.From:x.To] {
			sums[name] += v
		}
	})
	return sums
}

func TestCollisionsWithinRequest(t *testing.T) {
	classic := func(bound int) string {
		return deltas("h", "histogram", at(0, fmt.Sprintf(`"count":"3","sum":4,"bucketCounts":["1","2"],"explicitBounds":[%d]`, bound)))
	}
	var ten []string
	for i := range 10 {
		ten = append(ten, at(i, `"asInt":"1"`))
	}
	for name, c := range map[string]struct {
		body     string
		want     map[string]float64
		rejected int64
	}{
		"ten deltas":    {request(deltas("d", "sum", ten...)), map[string]float64{"d": 10}, 0},
		"two resources": {request(deltas("d", "sum", at(0, `"asInt":"5"`))) + fromOtherResource(deltas("d", "sum", at(0, `"asInt":"7"`))), map[string]float64{"d": 12}, 0},
		"equal buckets": {request(classic(1), classic(1)), map[string]float64{"h_sum": 8, "h_count": 6, "h_bucket1": 2, "h_bucket+Inf": 6}, 0},
		"other buckets": {request(classic(1), classic(2)), map[string]float64{"h_sum": 4, "h_count": 3, "h_bucket1": 1, "h_bucket2": 1, "h_bucket+Inf": 3}, 1},
		"gauges":        {request(gauge(at(0, `"asInt":"5"`))) + fromOtherResource(gauge(at(1, `"asInt":"7"`))), map[string]float64{"g": 7}, 1},
		"equal gauges":  {request(gauge(validPoint, validPoint)), map[string]float64{"g": 1}, 0},
		"deltas, gauge": {request(deltas("g", "sum", ten...), gauge(validPoint)), map[string]float64{"g": 1}, 10},
	} {
		in, s := newIngest(t, nil)
		h := New(in, nil)
		for range 2 { // The second request is a retry.
			rejected, message := h.export(t, c.body)
			require.Equal(t, c.rejected, rejected, name)
			require.Equal(t, c.rejected > 0, strings.Contains(message, "service.instance.id"), "%s: %s", name, message)
			require.Equal(t, c.want, totals(t, s), name)
		}
	}
}

func TestExponentialDeltasAreAdded(t *testing.T) {
	_, s := ours(t, typeJSON, []byte(request(deltas("e", "exponentialHistogram",
		at(0, `"startTimeUnixNano":"1699999999000000000","count":"3","sum":4,"scale":1,"positive":{"bucketCounts":["1","2"]}`),
		at(1, `"startTimeUnixNano":"1699999998000000000","count":"5","sum":15,"zeroCount":"1","positive":{"offset":1,"bucketCounts":["4"]}`)))), false)
	var got []string
	stored(t, s, func(_ string, x model.BatchSeries, b *model.Batch) {
		for _, h := range b.Hist[x.HFrom:x.HTo] {
			got = append(got, fmt.Sprint(h.FH, " ", h.T-temporality.Start(h.ST)))
		}
	})
	require.Equal(t, []string{"{count:8, sum:19, [-1e-128,1e-128]:1, (1,2]:3, (2,4]:4} 2000"}, got)
}

// TestDeltasKeepTheirTotal sends more series than fit in a batch, which relabeling merges or drops.
//
//tier:long
func TestDeltasKeepTheirTotal(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	var points []string
	want := 0.0
	for range 2 * batchSamples {
		v, pod := rng.IntN(100), rng.IntN(10)
		if pod > 0 {
			want += float64(v)
		}
		points = append(points, at(rng.IntN(batchSamples*2e6), fmt.Sprintf(`"asInt":"%d","attributes":[{"key":"pod","value":{"intValue":"%d"}}]`, v, pod)))
	}
	in, s := newIngest(t, nil)
	in.SetRelabeling([]*relabel.Config{
		{Action: relabel.Drop, SourceLabels: commonmodel.LabelNames{"pod"}, Regex: relabel.MustNewRegexp("0")},
		{Action: relabel.LabelDrop, Regex: relabel.MustNewRegexp("pod")},
	}, 1<<20)
	h := New(in, nil)
	for range 2 {
		_, message := h.export(t, request(deltas("d", "sum", points...)))
		require.Empty(t, message)
		require.Equal(t, map[string]float64{"d": want}, totals(t, s))
	}
}

// Deltas are added up by the labels that are stored, which depend on the scope and on extra_label.
func TestDeltasOfTenantsAreAdded(t *testing.T) {
	tenant, err := seriesscope.Parse([]string{`{tenant="a"}`})
	require.NoError(t, err)
	dropPod := func(ifTenant string) []*relabel.Config {
		return []*relabel.Config{{Action: relabel.Replace, SourceLabels: commonmodel.LabelNames{"tenant"}, Regex: relabel.MustNewRegexp(ifTenant),
			TargetLabel: "pod", NameValidationScheme: commonmodel.UTF8Validation}}
	}
	point := func(v int, label, value string) string {
		return at(0, fmt.Sprintf(`"asInt":"%d","attributes":[{"key":%q,"value":{"stringValue":%q}}]`, v, label, value))
	}
	pods := []string{point(1, "pod", "x"), point(2, "pod", "y")}
	for name, c := range map[string]struct {
		rules  []*relabel.Config
		params string
		points []string
		want   []float64
	}{
		"rule for the tenant":    {dropPod("a"), "", pods, []float64{3}},
		"rule for other senders": {dropPod(""), "", pods, []float64{1, 2}},
		"extra_label":            {nil, "extra_label=pod=z", pods, []float64{3}},
		"added label":            {nil, "", []string{point(1, "tenant", "a"), at(0, `"asInt":"2"`)}, []float64{3}},
	} {
		in, s := newIngest(t, nil)
		in.SetRelabeling(c.rules, 1<<20)
		ctx := jsonRequest("", []byte(request(deltas("d", "sum", c.points...))))
		ctx.URI().SetQueryString(c.params)
		ctx.SetUserValue(seriesscope.Key{}, tenant)
		routingtest.Serve(ctx, New(in, nil))
		require.Empty(t, partialSuccess(t, typeJSON, ctx).ErrorMessage(), name)
		var got []float64
		stored(t, s, func(_ string, x model.BatchSeries, b *model.Batch) { got = append(got, b.V[x.From:x.To]...) })
		require.ElementsMatch(t, c.want, got, name)
	}
}

func TestDeltasOfEarlierRequestsAreReported(t *testing.T) {
	reg := prometheus.NewRegistry()
	in, s := newIngest(t, &ingest.Options{Registerer: reg})
	h := New(in, nil)
	for i, c := range []struct {
		body string
		lost int64
	}{
		{request(deltas("d", "sum", at(0, `"asInt":"1"`))), 0},
		{request(deltas("d", "sum", at(0, `"asInt":"1"`))), 0}, // a retry
		{request(deltas("d", "sum", at(1, `"asInt":"1"`))), 1},
		{fromOtherResource(deltas("d", "sum", at(1, `"asInt":"1"`))), 1},
		{fromOtherResource(deltas("d", "sum", at(1, `"asInt":"2"`))), 1},
		{request(deltas("d", "sum", at(1e6, `"asInt":"3"`))), 0},
	} {
		lost, message := h.export(t, c.body)
		require.Equal(t, c.lost, lost, i)
		require.Equal(t, c.lost > 0, strings.Contains(message, `metric "d": a delta replaced one of an earlier request`), message)
	}
	require.Equal(t, map[string]float64{"d": 5}, totals(t, s))
	const name = "strandline_ingest_overwritten_samples_total"
	text, err := testutil.CollectAndFormat(reg, expfmt.TypeTextPlain, name)
	require.NoError(t, err)
	require.Contains(t, string(text), name+" 3\n")
}

func TestDeltaMergedByRelabelingIsNotRetry(t *testing.T) {
	in, _ := newIngest(t, nil)
	in.SetRelabeling([]*relabel.Config{{Action: relabel.LabelDrop, Regex: relabel.MustNewRegexp("pod")}}, 1<<20)
	h := New(in, nil)
	for i, c := range []struct{ pod, lost int64 }{{1, 0}, {1, 0}, {2, 1}} {
		lost, _ := h.export(t, request(deltas("d", "sum", at(0, fmt.Sprintf(`"asInt":"1","attributes":[{"key":"pod","value":{"intValue":"%d"}}]`, c.pod)))))
		require.Equal(t, c.lost, lost, i)
	}
}

func TestAlternatingSendersAreReported(t *testing.T) {
	counter := func(start, second int) string {
		point := at(second*1e9, fmt.Sprintf(`"asInt":"1","startTimeUnixNano":"%d"`, start))
		return `{"name":"c","sum":{"aggregationTemporality":2,"dataPoints":[` + point + `]}}`
	}
	delta := func(second int) string { return deltas("c", "sum", at(second*1e9, `"asInt":"1"`)) }
	for name, c := range map[string]struct {
		bodies [3]string
		warns  bool // in the last response
	}{
		"two resources": {[3]string{request(counter(0, 0)), fromOtherResource(counter(0, 1)), request(counter(0, 2))}, true},
		"one process":   {[3]string{request(counter(0, 0)), request(counter(0, 1)), request(counter(0, 2))}, false},
		"restart":       {[3]string{request(counter(0, 0)), fromOtherResource(counter(0, 1)), fromOtherResource(counter(0, 2))}, false},
		"stale marker":  {[3]string{request(counter(1, 0)), request(strings.Replace(counter(0, 1), `"asInt":"1"`, `"flags":1`, 1)), request(counter(1, 2))}, false},
		"deltas":        {[3]string{request(delta(0)), fromOtherResource(delta(1)), request(delta(2))}, false},
	} {
		in, s := newIngest(t, nil)
		h := New(in, nil)
		for i, body := range c.bodies {
			rejected, message := h.export(t, body)
			require.Zero(t, rejected, name)
			require.Equal(t, c.warns && i == 2, strings.Contains(message, `metric "c": several senders`), "%s: %s", name, message)
		}
		require.Len(t, parseExport(t, []byte(dump(t, s)))["c"], 3, name)
	}
}

func TestIgnoredInputIsReported(t *testing.T) {
	snakeCase := strings.NewReplacer("resourceMetrics", "resource_metrics", "timeUnixNano", "time_unix_nano").Replace(request(gauge(validPoint)))
	for _, c := range []struct {
		body    string
		code    int
		message string
	}{
		{`{}`, 200, `{}`},
		{`{"resourceMetrics":[]}`, 200, `{}`},
		{snakeCase, 200, `{}`},
		{`{"resourceLogs":[]}`, 400, `unknown field \"resourceLogs\"`},
		{`{"name":"up","value":1}`, 400, `unknown field \"name\"`},
		{request(`{"name":"m","intSum":{}}`), 400, "has no gauge, sum"},
		{request(gauge(at(0, `"value":5`))), 400, "has no value"},
		{request(gauge(at(0, `"flags":1`))), 200, `{}`},
		{request(gauge(at(0, `"asInt":"1","labels":[]`))), 200, `unknown field \"labels\"`},
	} {
		ctx, _ := ours(t, typeJSON, []byte(c.body), false)
		require.Equal(t, c.code, ctx.Response.StatusCode(), c.body)
		require.Contains(t, string(ctx.Response.Body()), c.message, c.body)
	}
}

// cumulative returns a request with one counter point per path, from a process with the given start time.
func cumulative(start, second int, paths ...string) string {
	var points []string
	for _, path := range paths {
		points = append(points, at(second*1e9, fmt.Sprintf(`"asInt":"1","startTimeUnixNano":"%d","attributes":[{"key":"path","value":{"stringValue":%q}}]`, start, path)))
	}
	return request(`{"name":"c","sum":{"aggregationTemporality":2,"dataPoints":[` + strings.Join(points, ",") + `]}}`)
}

func TestEveryPointIsCheckedForOtherSenders(t *testing.T) {
	in, _ := newIngest(t, nil)
	h := New(in, nil)
	h.export(t, cumulative(1, 0, "only-a", "shared"))
	h.export(t, cumulative(2, 1, "only-b", "shared"))
	_, message := h.export(t, cumulative(1, 0, "only-a", "shared"))
	require.Empty(t, message, "a retry")
	_, message = h.export(t, cumulative(1, 2, "only-a", "shared"))
	require.Contains(t, message, "several senders")
}

func TestAnyNumberOfSendersIsReported(t *testing.T) {
	for _, senders := range []int{2, 3, 5, 40} {
		in, _ := newIngest(t, nil)
		h := New(in, nil)
		const restarts = 3
		for i := range restarts {
			_, message := h.export(t, cumulative(1000+i, i, "shared"))
			require.Empty(t, message, "a restart")
		}
		var messages string
		for i := range 4 * senders {
			_, message := h.export(t, cumulative(1+i%senders, restarts+i, "shared"))
			messages += message
		}
		require.Contains(t, messages, "several senders", "%d senders", senders)
	}
}

// TestScopeAdviceWorks sends one metric name from two libraries, and then follows the advice in the response.
func TestScopeAdviceWorks(t *testing.T) {
	for name, offset := range map[string]int{"same millisecond": 0, "different milliseconds": 1e6} {
		library := func(scope string, nanoseconds, value int) string {
			body := request(gauge(at(nanoseconds, fmt.Sprintf(`"asInt":"%d"`, value))))
			return strings.Replace(body, `{"metrics"`, `{"scope":{"name":"`+scope+`"},"metrics"`, 1)
		}
		in, s := newIngest(t, nil)
		h := New(in, nil)
		send := func(second int) (message string) {
			_, message = h.export(t, library("http", second*1e9, 1)+library("grpc", second*1e9+offset, 2))
			return message
		}
		send(0)
		require.Contains(t, send(1), "promote_scope_metadata", name)

		c := config.DefaultOTLPConfig
		c.PromoteScopeMetadata = true
		h.Configure(c)
		require.Empty(t, send(2)+send(3), name)
		got := map[string][]float64{}
		stored(t, s, func(_ string, x model.BatchSeries, b *model.Batch) {
			if scope := string(model.KeyValue(x.Key, "otel_scope_name")); scope != "" {
				got[scope] = slices.Clone(b.V[x.From:x.To])
			}
		})
		require.Equal(t, map[string][]float64{"http": {1, 1}, "grpc": {2, 2}}, got, name)
	}
}

func TestDeltasHaveStartTimestamps(t *testing.T) {
	var got []int64
	in, err := ingest.New(appendFunc(func(b *model.Batch) error {
		for i := range 4 {
			got = append(got, b.T[i]-temporality.Start(b.ST[i]))
		}
		return nil
	}), nil)
	require.NoError(t, err)
	New(in, nil).export(t, request(deltas("d", "sum", at(0, `"asInt":"1"`),
		at(1e9, `"asInt":"1","startTimeUnixNano":"1800000000000000000"`), at(2e9, `"asInt":"1","startTimeUnixNano":"1700000001000000000"`),
		at(3e9, `"asInt":"1","startTimeUnixNano":"1700000003000000000"`))))
	require.Equal(t, []int64{1, 1, 1000, 1}, got, "durations of deltas with a missing, a future, a valid and a simultaneous start")
}
