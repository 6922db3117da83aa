package soaktest

import (
	"fmt"
	"math"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
)

const (
	pods           = 24 // One is replaced every hour.
	scrapeInterval = 5 * time.Minute
)

// podName returns the name of the pod that starts in an hour. Names are long, so that a leak of labels is noticeable.
func podName(hour int) string { return fmt.Sprintf("pod-%060d", hour) }

// dailyMetric returns the name of a metric that exists for only one day.
func dailyMetric(hour int) string { return fmt.Sprintf("feature_%04d", hour/24) }

// write sends the samples of the past hour from one replica of the HA pair.
func (n *node) write(hour int, replica string) {
	var samples []prompb.Sample
	for age := time.Hour - scrapeInterval; age >= 0; age -= scrapeInterval {
		at := time.Now().Add(-age)
		samples = append(samples, prompb.Sample{Timestamp: at.UnixMilli(), Value: float64(at.Unix())})
	}
	var req prompb.WriteRequest
	for _, metric := range []string{"requests_total", dailyMetric(hour)} {
		req.Metadata = append(req.Metadata, prompb.MetricMetadata{MetricFamilyName: metric, Type: prompb.MetricMetadata_COUNTER, Help: fmt.Sprint("Version ", hour/24)})
		for pod := hour; pod < hour+pods; pod++ {
			namespace := []string{"prod", "dev", "batch"}[pod%3]
			ls := labels.FromStrings("__name__", metric, "namespace", namespace, "pod", podName(pod), "replica", replica)
			req.Timeseries = append(req.Timeseries, prompb.TimeSeries{Labels: prompb.FromLabels(ls, nil), Samples: samples})
		}
	}
	body, err := req.Marshal()
	require.NoError(n.t, err)
	var post fasthttp.Request
	post.Header.SetMethod(fasthttp.MethodPost)
	post.Header.SetContentType("application/x-protobuf")
	post.Header.SetContentEncoding("snappy")
	post.SetBody(snappy.Encode(nil, body))
	var rc fasthttp.RequestCtx
	rc.Init(&post, nil, nil)
	n.ingest.Handle(&rc)
	require.Equal(n.t, fasthttp.StatusNoContent, rc.Response.StatusCode(), "%s", rc.Response.Body())
}

// value returns the only value of an instant query.
func (n *node) value(expr string, at time.Time) float64 {
	res, err := n.query.Instant(n.t.Context(), expr, at, query.QueryOptions{})
	require.NoError(n.t, err, expr)
	defer res.Close()
	require.Len(n.t, res.Value, 1, "%s at %v", expr, at)
	return res.Value.(promql.Vector)[0].F
}

func (n *node) subscribe(expr string) *live.Subscription {
	s, err := n.live.Subscribe(n.t.Context(), live.Request{Query: expr, Step: time.Hour})
	require.NoError(n.t, err, expr)
	return s
}

// runDay writes and queries for 24 hours.
func (n *node) runDay(today int, retention time.Duration) {
	ctx := n.t.Context()
	first := today * 24
	defer n.subscribe(dailyMetric(first)).Close()
	for hour := first; hour < first+24; hour++ {
		time.Sleep(time.Hour)
		if hour%100 != 0 { // an outage of one replica
			n.write(hour, "a")
		}
		n.write(hour, "b")
	}
	now := time.Now()
	require.EqualValues(n.t, pods, n.value("count("+dailyMetric(first)+")", now))
	res, err := n.query.Range(ctx, "sum by (namespace) (rate(requests_total[6h]))", now.Add(-retention), now, 6*time.Hour, query.QueryOptions{})
	require.NoError(n.t, err)
	res.Close()
	_, err = n.db.Usage(ctx, [][]*labels.Matcher{equal("namespace", "prod")})
	require.NoError(n.t, err)
	if today%3 == 0 { // Nothing requests a purge.
		require.NoError(n.t, n.db.Delete(ctx, [][]*labels.Matcher{equal("pod", podName(first-22))}, math.MinInt64, math.MaxInt64))
	}
}
