package app

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/wal/testport"
)

// senderInterval is the interval of the senders in this file, whose counters rise by 1 per second.
const senderInterval = 15 * time.Second

func (f *fixture) postSamples(path, contentType string, body []byte) (int, string) {
	f.t.Helper()
	res, err := http.Post(f.url+path, contentType, bytes.NewReader(body))
	require.NoError(f.t, err)
	defer res.Body.Close()

	text, err := io.ReadAll(res.Body)
	require.NoError(f.t, err)
	return res.StatusCode, string(text)
}

func (f *fixture) remoteWriteRequest(request *prompb.WriteRequest) (int, string) {
	f.t.Helper()
	raw, err := request.Marshal()
	require.NoError(f.t, err)
	return f.postSamples("/api/v1/write", "application/x-protobuf", snappy.Encode(nil, raw))
}

// remoteWriteSample sends the labels unsorted, as vmagent does. extra has names and values of more labels.
func (f *fixture) remoteWriteSample(metric string, at time.Time, v float64, extra ...string) (int, string) {
	f.t.Helper()
	series := prompb.TimeSeries{
		Labels:  []prompb.Label{{Name: "job", Value: "shop"}, {Name: "__name__", Value: metric}},
		Samples: []prompb.Sample{{Timestamp: at.UnixMilli(), Value: v}},
	}
	for i := 0; i < len(extra); i += 2 {
		series.Labels = append(series.Labels, prompb.Label{Name: extra[i], Value: extra[i+1]})
	}
	return f.remoteWriteRequest(&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{series}})
}

// exportCounter sends the counter orders_total of a process without service.instance.id.
func (f *fixture) exportCounter(start, at time.Time, v float64) (int, string) {
	f.t.Helper()
	return f.postSamples("/v1/metrics", "application/json", fmt.Appendf(nil, `{"resourceMetrics":[{
		"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}}]},
		"scopeMetrics":[{"metrics":[{"name":"orders","sum":{"aggregationTemporality":2,"isMonotonic":true,
		"dataPoints":[{"startTimeUnixNano":"%d","timeUnixNano":"%d","asDouble":%v}]}}]}]}]}`, start.UnixNano(), at.UnixNano(), v))
}

func (f *fixture) valueAt(query string, at time.Time) float64 {
	f.t.Helper()
	params := url.Values{"query": {"scalar(" + query + ")"}, "time": {at.Format(time.RFC3339Nano)}, "consistency": {"linearizable"}}
	_, text := f.request(http.MethodGet, "/api/v1/query?"+params.Encode(), "")

	var response struct{ Data struct{ Result [2]any } }
	require.NoError(f.t, json.Unmarshal([]byte(text), &response), text)
	v, err := strconv.ParseFloat(fmt.Sprint(response.Data.Result[1]), 64)
	require.NoError(f.t, err, text)
	return v
}

func startDefaultServer(t *testing.T) *fixture {
	addr, _ := runServer(t, testConfig(t, t.TempDir()))
	return &fixture{t: t, url: "http://" + addr}
}

// checkSecondSender lets two senders write ten minutes of samples, and checks that only the first is stored in the end.
func checkSecondSender(f *fixture, rate string, first, second func(at time.Time, v float64) (int, string)) {
	f.t.Helper()
	at := time.Now().Add(-20 * time.Minute)
	for i := range 40 {
		at = at.Add(senderInterval)
		status, text := first(at, float64(1e6+15*i))
		require.Less(f.t, status, 300, text)

		status, text = second(at.Add(4*time.Second), float64(15*i))
		if i >= 16 {
			require.Equal(f.t, http.StatusBadRequest, status, "round %d", i)
			require.Contains(f.t, text, "several senders write to the same series")
		}
	}

	require.InDelta(f.t, 1, f.valueAt(rate, at), 1e-9)
	f.await("/api/v1/notifications", "Several senders share series")
}

func TestSecondSenderOfSeriesIsRejected(t *testing.T) {
	f := startDefaultServer(t)
	agent := func(at time.Time, v float64) (int, string) { return f.remoteWriteSample("requests_total", at, v) }
	checkSecondSender(f, "rate(requests_total[5m])", agent, agent)

	process := func(age time.Duration) func(time.Time, float64) (int, string) {
		start := time.Now().Add(-age)
		return func(at time.Time, v float64) (int, string) { return f.exportCounter(start, at, v) }
	}
	checkSecondSender(f, "rate(orders_total[5m])", process(48*time.Hour), process(time.Hour))

	histograms := func(at time.Time, v float64) (int, string) {
		h := prompb.FromIntHistogram(at.UnixMilli(), &histogram.Histogram{Count: uint64(v), ZeroCount: uint64(v), ZeroThreshold: 1, Sum: v})
		series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "latency"}}, Histograms: []prompb.Histogram{h}}
		return f.remoteWriteRequest(&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{series}})
	}
	checkSecondSender(f, "histogram_count(rate(latency[5m]))", histograms, histograms)
}

// TestSecondSenderIsRejectedByEveryNode sends to different nodes, of which some do not lead the shard or have no replica of it.
//
//tier:long
func TestSecondSenderIsRejectedByEveryNode(t *testing.T) {
	peers := fmt.Sprintf("n0=%s,n1=%s,n2=%s,n3=%s", testport.Addr(t), testport.Addr(t), testport.Addr(t), testport.Addr(t))
	addrs := make(chan string, 4)
	for i := range cap(addrs) {
		c := testConfig(t, t.TempDir(), "cluster-node", fmt.Sprint("n", i), "cluster-peers", peers, "shards", "1")
		c.OnReady = func(addr string) { addrs <- addr }
		t.Cleanup(wiring.Background(func(ctx context.Context) { _ = Run(ctx, c) }))
	}
	var nodes []*fixture
	for range cap(addrs) {
		nodes = append(nodes, &fixture{t: t, url: "http://" + <-addrs})
	}

	for i, node := range nodes {
		metric := fmt.Sprintf("requests_%d_total", i)
		agent := func(to *fixture) func(time.Time, float64) (int, string) {
			return func(at time.Time, v float64) (int, string) {
				to.valueAt("count("+metric+")", at) // Real senders leave the replicas seconds to catch up.
				return to.remoteWriteSample(metric, at, v)
			}
		}
		checkSecondSender(node, "rate("+metric+"[5m])", agent(nodes[(i+1)%len(nodes)]), agent(node))
	}
}

func TestIdleCounterOfSharedTargetIsProtected(t *testing.T) {
	f := startDefaultServer(t)
	at := time.Now().Add(-20 * time.Minute)
	for i := range 40 {
		at = at.Add(senderInterval)
		f.remoteWriteSample("requests_total", at, float64(1e6+15*i), "instance", "a")
		f.remoteWriteSample("errors_total", at, 9, "instance", "a")
		f.remoteWriteSample("requests_total", at.Add(4*time.Second), float64(15*i), "instance", "a")
		f.remoteWriteSample("errors_total", at.Add(4*time.Second), 5, "instance", "a")
	}
	require.Zero(t, f.valueAt("rate(errors_total[5m])", at))

	status, text := f.remoteWriteSample("errors_total", at.Add(-2*senderInterval), 8, "instance", "a")
	require.Equal(t, http.StatusNoContent, status, "a correction: %s", text)
}

func TestOrdinarySendersAreNotRejected(t *testing.T) {
	f := startDefaultServer(t)
	accepted := func(status int, text string) {
		t.Helper()
		require.Less(t, status, 300, text)
		require.NotContains(t, text, "partial")
	}
	accepted(f.remoteWriteRequest(&prompb.WriteRequest{Metadata: []prompb.MetricMetadata{{MetricFamilyName: "queued_total", Type: prompb.MetricMetadata_GAUGE}}}))

	const rounds = 24
	begin := time.Now().Add(-time.Hour).Truncate(time.Second)
	timeOf := func(round int) time.Time { return begin.Add(time.Duration(round) * senderInterval) }
	for i := range rounds {
		at := timeOf(i)
		v := float64(15 * i)
		accepted(f.remoteWriteSample("retried_total", at, v))
		accepted(f.remoteWriteSample("retried_total", timeOf(i/2), float64(15*(i/2))))

		accepted(f.remoteWriteSample("backlog_total", timeOf(rounds+i), 15*rounds+v))
		accepted(f.remoteWriteSample("backlog_total", at, v))

		accepted(f.remoteWriteSample("pair_total", at, 1e6+v, "__replica__", "a"))
		accepted(f.remoteWriteSample("pair_total", at.Add(4*time.Second), v, "__replica__", "b"))

		accepted(f.remoteWriteSample("restarted_total", at, float64(i%3)))
		accepted(f.exportCounter(timeOf(i-i%3-1), at, float64(i%3)))

		accepted(f.remoteWriteSample("corrected_total", at, 1e6))
		accepted(f.remoteWriteSample("corrected_total", timeOf(i-2), v))

		accepted(f.remoteWriteSample("queued_total", at, float64(1000*(i%2)+i)))
	}

	require.EqualValues(t, 2*rounds, f.valueAt("count_over_time(backlog_total[1h])", timeOf(2*rounds)))
	_, text := f.request(http.MethodGet, "/api/v1/notifications", "")
	require.NotContains(t, text, "Several senders")
}

// TestFastClockDoesNotInflateRates has a sender whose clock is 11 minutes ahead for two minutes.
func TestFastClockDoesNotInflateRates(t *testing.T) {
	f := startDefaultServer(t)
	now := time.Now()
	status, text := f.remoteWriteSample("requests_total", now, 0)
	require.Equal(t, http.StatusNoContent, status, text)

	for i := range 8 {
		status, text = f.remoteWriteSample("requests_total", now.Add(11*time.Minute+time.Duration(i)*senderInterval), float64(15*i))
		require.Equal(t, http.StatusBadRequest, status, text)
	}
	require.EqualValues(t, 1, f.valueAt("count_over_time(requests_total[1h])", now.Add(30*time.Minute)))
}
