package ingest

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestPushPaths(t *testing.T) {
	for path, want := range map[string]string{
		"/metrics/job/a":  `job="a", x="own"`,
		"/metrics/job/a/": `job="a", x="own"`,
		"/api/v1/import/prometheus/metrics/job/a/x/1":  `job="a", x="1"`,
		"/metrics/job/a+b/x/c%20d%2Fe":                 `job="a+b", x="c d/e"`,
		"/metrics/job@base64/YS9i/x@base64/L3Zhcg==":   `job="a/b", x="/var"`,
		"/metrics/job%40base64/YS9i/x%40base64/L3Zhcg": `job="a/b", x="/var"`,
		"/metrics/job/a/x@base64/=":                    `job="a"`,
		"/metrics/job/a/x/1/x/2/job/b":                 `job="a", x="2"`,
		"/metrics/job/a/x/../y/.":                      `job="a", x="..", y="."`,
		"/metrics/job/a/x/1?extra_label=x=2":           `job="a", x="2"`,
		"/metrics/job/a/x/1?extra_label=y=2":           `job="a", x="1", y="2"`,
	} {
		for _, method := range []string{"PUT ", "POST "} {
			s := &recorder{}
			res := call(t, newHandler(t, s, nil), method+path, `m{job="own",x="own"} 1`)
			require.Equal(t, 200, res.StatusCode(), "%s: %s", path, res.Body())
			require.Equal(t, `{__name__="m", `+want+`}`, s.series()[0], path)
		}
	}
}

func TestPushStoresItsTimeLast(t *testing.T) {
	s := &recorder{}
	require.Equal(t, 200, call(t, newHandler(t, s, nil), "PUT /metrics/job/a/x/1?timestamp=1700000000500", gzipped("m 7\n")).StatusCode())
	require.Equal(t, []string{`{__name__="m", job="a", x="1"}`, `{__name__="push_time_seconds", job="a", x="1"}`}, s.series())
	require.Equal(t, []int64{1700000000500}, s.batches[1].T)
	require.Equal(t, []float64{1700000000.5}, s.batches[1].V)
}

func TestPushTimeOutsideScope(t *testing.T) {
	names, err := scope.Parse([]string{`{__name__=~"shop_.*"}`})
	require.NoError(t, err)
	s := &recorder{}
	for body, code := range map[string]int{"shop_m 1\n": 200, "other 1\n": 400, "": 400} {
		ctx := &fasthttp.RequestCtx{}
		ctx.Request.Header.SetMethod("PUT")
		ctx.Request.SetRequestURI("/metrics/job/a")
		ctx.Request.SetBodyString(body)
		ctx.SetUserValue(scope.Key{}, names)
		require.True(t, routingtest.Serve(ctx, newHandler(t, s, nil)))
		require.Equal(t, code, ctx.Response.StatusCode(), "%q: %s", body, ctx.Response.Body())
	}
	require.Equal(t, []string{`{__name__="shop_m", job="a"}`}, s.series())
}

func TestPushesThatStoreNothing(t *testing.T) {
	for _, c := range []struct {
		request, contentType, body string
		code                       int
		message                    string
	}{
		{"DELETE /metrics/job/a/x/1", "", "", 202, ""},
		{"DELETE /metrics/job/a/x", "", "", 400, "pairs of"},
		{"GET /metrics/job/a", "", "", 405, "must use"},
		{"PUT /metrics/job/", "", "m 1\n", 400, "job name"},
		{"PUT /metrics/job@base64/=", "", "m 1\n", 400, "job name"},
		{"PUT /metrics/job/a/path/var/lib", "", "m 1\n", 400, "@base64"},
		{"PUT /metrics/job/a/x@base64/!", "", "m 1\n", 400, "illegal base64"},
		{"PUT /metrics/job/a/x/%zz", "", "m 1\n", 400, "invalid URL escape"},
		{"PUT /metrics/job/a/__name__/b", "", "m 1\n", 400, "start with __"},
		{"PUT /metrics/job/a/x/%ff", "", "m 1\n", 400, "bad labels"},
		{"PUT /metrics/job/a", "", "m 1\nm one\n", 400, "line 2"},
		{"PUT /metrics/job/a", typeFamilies, "m 1\n", 400, "MetricFamily"},
		{"PUT /metrics/job/a", "application/vnd.google.protobuf; encoding=text", "", 415, "encoding=delimited"},
	} {
		s := &recorder{}
		res := call(t, newHandler(t, s, nil), c.request, c.body, "Content-Type", c.contentType)
		require.Equal(t, c.code, res.StatusCode(), "%s: %s", c.request, res.Body())
		require.Contains(t, string(res.Body()), c.message, c.request)
		require.Empty(t, s.batches, c.request)
	}
}

func TestPushReportsStorageErrors(t *testing.T) {
	for code, s := range map[int]*store{503: {err: model.ErrUnavailable}, 400: {rejected: []model.Rejection{{Err: model.ErrSeriesLimit}}}} {
		require.Equal(t, code, call(t, newHandler(t, s, nil), "PUT /metrics/job/a", "m 1\n").StatusCode())
	}
}

func FuzzPushPath(f *testing.F) {
	f.Add("job@base64/YS9i/x/c%20d/y@base64/=/")
	f.Fuzz(func(t *testing.T, key string) {
		got := map[string]string{}
		if addGroupingLabels(got, "/metrics/"+key) == nil {
			require.NotEmpty(t, got["job"])
			require.NotContains(t, got, metricName)
		}
	})
}
