package api_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// storeWith returns series whose samples, at 1s, 2s and so on, all have an exemplar.
func storeWith(t *testing.T, series, samples int, labelsOf func(int) []string) *querytest.Store {
	t.Helper()
	s, trace := querytest.New(), model.AppendKey(nil, labels.FromStrings("trace_id", "a"))
	for i := range series {
		b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings(labelsOf(i)...)), To: samples, ETo: samples}}}
		for k := range int64(samples) {
			b.T, b.V = append(b.T, (k+1)*1000), append(b.V, float64(i))
			b.Exemplars = append(b.Exemplars, model.Exemplar{T: (k + 1) * 1000, Value: 1, Labels: trace})
		}
		_, err := s.Append(t.Context(), b)
		require.NoError(t, err)
	}
	return s
}

func wideStore(t *testing.T) *querytest.Store {
	return storeWith(t, 2500, 2, func(i int) []string { return []string{"__name__", "m", "i", fmt.Sprintf("%0300d", i)} })
}

func newAPI(t *testing.T, r model.Reader, o *api.Options) *api.API {
	t.Helper()
	e, err := query.New(r, nil)
	require.NoError(t, err)
	o.Clock = clock.NewManual(time.Unix(2, 0))
	a := api.New(r, e, o)
	t.Cleanup(func() { require.NoError(t, a.Close()) })
	return a
}

// begin serves a request within a budget, as the server does, but does not read the response.
func begin(t *testing.T, a *api.API, b *budget.Budget, method, uri, encoding string) *fasthttp.RequestCtx {
	t.Helper()
	rc := &fasthttp.RequestCtx{}
	rc.Request.Header.SetMethod(method)
	rc.Request.SetRequestURI(uri)
	rc.Request.Header.Set("Accept-Encoding", encoding)
	return serveWithin(t, a, b, rc)
}

// serveWithin is begin for any request.
func serveWithin(t *testing.T, a *api.API, b *budget.Budget, rc *fasthttp.RequestCtx) *fasthttp.RequestCtx {
	t.Helper()
	ctx, _ := b.Hold(context.Background(), budget.Request{Client: "c", What: string(rc.Path())})
	read := admission.Attach(ctx, rc)
	t.Cleanup(func() { rc.Response.Reset(); rc.Request.Reset() })
	if serve(rc, a); rc.Response.IsBodyStream() {
		require.NoError(t, read.Send(rc))
	} else {
		require.NoError(t, read.Close())
	}
	return rc
}

//tier:long
func TestLargeResponsesAreStreamed(t *testing.T) {
	store, b := wideStore(t), budget.New(budget.Options{Bytes: 24 << 20})
	a, limited := newAPI(t, store, &api.Options{}), newAPI(t, store, &api.Options{MaxResponseBytes: 500_000})
	for _, uri := range []string{
		"/api/v1/query?query=m", "/api/v1/query_range?query=m&start=1&end=2&step=1", "/api/v1/query?query=m&limit=2400&format=csv",
		"/api/v1/series?match[]=m", "/api/v1/label/i/values", "/api/v1/query_exemplars?query=m", "/federate?match[]=m",
	} {
		want := &begin(t, a, nil, "GET", uri, "").Response
		require.False(t, want.IsBodyStream(), uri)
		require.Greater(t, len(want.Body()), 700_000, uri)
		for _, encoding := range []string{"", "gzip"} {
			got := &begin(t, a, b, "GET", uri, encoding).Response
			require.True(t, got.IsBodyStream(), uri)
			require.Positive(t, b.Status().Bytes, uri)
			require.Equal(t, encoding, string(got.Header.ContentEncoding()), uri)
			require.Equal(t, want.Header.ContentType(), got.Header.ContentType(), uri)
			require.Equal(t, want.Header.PeekAll(api.HeaderWarning), got.Header.PeekAll(api.HeaderWarning), uri)
			body, err := got.BodyUncompressed()
			require.NoError(t, err, uri)
			require.True(t, bytes.Equal(want.Body(), body), uri)
			require.Empty(t, b.Status().Reads, uri)
		}
		got := &begin(t, limited, b, "GET", uri, "").Response
		require.Equal(t, 422, got.StatusCode(), uri)
		require.Contains(t, string(got.Body()), "limit of 500000 response bytes", uri)
	}
	federated := string(begin(t, a, b, "GET", "/federate?match[]=m", "").Response.Body())
	require.Equal(t, 1, strings.Count(federated, "# TYPE"))
	require.Equal(t, 2500, strings.Count(federated, "\nm{"))
}

func TestHandlersChargeTheirMemory(t *testing.T) {
	a, b := newAPI(t, wideStore(t), &api.Options{}), budget.New(budget.Options{Bytes: 512 << 10})
	for _, uri := range []string{"/api/v1/series?match[]=m", "/api/v1/label/i/values?limit=0", "/api/v1/search/label_values?label=i",
		"/api/v1/status/tsdb", "/federate?match[]=m"} {
		res := &begin(t, a, b, "GET", uri, "").Response
		require.Equal(t, 422, res.StatusCode(), uri)
		require.Contains(t, string(res.Body()), "bytes of memory", uri)
	}
	require.Equal(t, 200, begin(t, a, b, "GET", "/api/v1/series?match[]=m&limit=10", "").Response.StatusCode())
	export := &begin(t, a, b, "GET", "/api/v1/export?match[]=m&match[]=n&format=csv", "").Response
	require.Equal(t, 200, export.StatusCode(), "a CSV export reads its series in pieces")
	require.Greater(t, len(export.Body()), 512<<10, "the export is larger than the budget")
}

func TestRemoteReadHoldsOnlyCompressedSamples(t *testing.T) {
	all := &prompb.Query{EndTimestampMs: 2000, Matchers: []*prompb.LabelMatcher{where("__name__", "m", prompb.LabelMatcher_EQ)}}
	send := func(o *api.Options) *fasthttp.Response {
		rc := &fasthttp.RequestCtx{}
		rc.Request.Header.SetMethod("POST")
		rc.Request.SetRequestURI("/api/v1/read")
		rc.Request.SetBody(readBody(t, &prompb.ReadRequest{Queries: []*prompb.Query{all, all}}))
		return &serveWithin(t, newAPI(t, wideStore(t), o), budget.New(budget.Options{Bytes: 1 << 20}), rc).Response
	}
	res := send(&api.Options{})
	require.Equal(t, 200, res.StatusCode(), "status of a response that is larger than the budget")
	var got prompb.ReadResponse
	require.NoError(t, got.Unmarshal(decompressed(t, res.Body())))
	require.Len(t, got.Results, 2)
	for _, result := range got.Results {
		require.Len(t, result.Timeseries, 2500)
		for i, s := range result.Timeseries {
			require.Equal(t, fmt.Sprintf("%0300d", i), s.Labels[1].Value)
			require.Equal(t, []prompb.Sample{{Timestamp: 1000, Value: float64(i)}, {Timestamp: 2000, Value: float64(i)}}, s.Samples)
		}
	}
	require.Contains(t, string(send(&api.Options{MaxResponseBytes: 1 << 20}).Body()), "response bytes", "the limit applies before compression")
}

func TestPausedExportIsListedAndKilled(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 64 << 20})
	a := newAPI(t, wideStore(t), &api.Options{Budget: b})
	export := begin(t, a, b, "GET", "/api/v1/export?match[]=m", "")
	get := func(path string) string { return string(begin(t, a, nil, "GET", api.Prefix+path, "").Response.Body()) }
	id := fmt.Sprintf("%016x", b.Status().Reads[0].ID)
	require.Regexp(t, `"id":"`+id+`","query":"/api/v1/export","kind":"request","client":"c",.*"state":"sending"`, get("status/active_queries"))
	require.Regexp(t, `"capacityBytes":67108864,.*"clients":\[\{"class":"client","client":"c","bytes":[1-9]\d*,"queued":0,"running":0,"waiting":0,"sending":1,.*"id":"`+id, get("status/reads"))

	require.Equal(t, 200, begin(t, a, nil, "POST", "/api/v1/admin/kill_query?id="+id, "").Response.StatusCode())
	var err error
	for err == nil { // The cancellation reaches the stream asynchronously.
		time.Sleep(time.Millisecond)
		_, err = export.Response.BodyStream().Read(make([]byte, 1))
	}
	require.ErrorIs(t, err, query.ErrKilled)
}

// recorder records requests, and fails those that would return more than maxExemplars.
type recorder struct {
	model.Reader
	maxExemplars       int
	selects, exemplars []*model.SelectRequest
}

func (r *recorder) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	r.selects = append(r.selects, reqs...)
	return r.Reader.SelectStreams(ctx, reqs, opts)
}

func (r *recorder) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	r.exemplars = append(r.exemplars, req)
	list, err := r.Reader.Exemplars(ctx, req)
	if len(list) > 0 && len(list)*len(list[0].Exemplars) > r.maxExemplars {
		return nil, &model.LimitError{What: "bytes of memory"}
	}
	return list, err
}

func TestSeriesLimitReachesTheSelection(t *testing.T) {
	r := &recorder{Reader: storeWith(t, 9, 1, func(i int) []string { return []string{"__name__", "m", "i", fmt.Sprint(i)} })}
	res := &begin(t, newAPI(t, r, &api.Options{}), nil, "GET", `/api/v1/series?limit=2&match[]=m{i=~"[1-8]"}&match[]=m`, "").Response
	require.JSONEq(t, `{"status":"success","data":[{"__name__":"m","i":"0"},{"__name__":"m","i":"1"}],"warnings":["results truncated due to limit"]}`, string(res.Body()))
	require.Equal(t, 3, r.selects[0].Limit)
}

func TestExportSkipsMetricsWithoutExemplars(t *testing.T) {
	store := storeWith(t, 1, 2, func(int) []string { return []string{"__name__", "traced"} })
	appendNoise(t, store, labels.FromStrings("__name__", "traced", "i", "plain"), 2)
	appendNoise(t, store, labels.FromStrings("__name__", "plain"), 2)
	r := &recorder{Reader: store, maxExemplars: 100}
	a := newAPI(t, r, &api.Options{})
	export := func(selector string) string {
		return string(begin(t, a, nil, "GET", "/api/v1/export?match[]="+selector, "").Response.Body())
	}

	require.Equal(t, 1, strings.Count(export("plain"), "\n"))
	require.Empty(t, r.exemplars)

	require.Equal(t, 2, strings.Count(export(`{__name__=~"plain|traced"}`), "trace_id"))
	require.Len(t, r.exemplars, 1)
	require.Equal(t, "traced", r.exemplars[0].Matchers[0].Value)
}

//tier:long
func TestExportRequestsExemplarsInBatches(t *testing.T) {
	byName := func(i int) []string { return []string{"__name__", fmt.Sprint("m.", i)} }
	for name, c := range map[string]struct {
		series, samples, maxExemplars, requests int
	}{
		"many names":   {series: 600, samples: 1, maxExemplars: 1000, requests: 3},
		"long history": {series: 1, samples: 120_000, maxExemplars: 50_000, requests: 3},
		"small budget": {series: 1, samples: 1000, maxExemplars: 300},
	} {
		r := &recorder{Reader: storeWith(t, c.series, c.samples, byName), maxExemplars: c.maxExemplars}
		m := labels.MustNewMatcher(labels.MatchRegexp, "__name__", "m.+")
		var out bytes.Buffer
		for line, err := range api.ExportLines(t.Context(), r, 0, 1<<40, [][]*labels.Matcher{{m}}, 0) {
			require.NoError(t, err, name)
			out.Write(line)
		}
		exemplars := 0
		require.NoError(t, ingest.ParseJSONLines(&out, func(b *model.Batch) error { exemplars += len(b.Exemplars); return nil }))
		require.Equal(t, c.series*c.samples, exemplars, name)
		if c.requests > 0 {
			require.Len(t, r.exemplars, c.requests, name)
		}
		for _, req := range r.exemplars {
			require.NotContains(t, req.Matchers, m, "the storage would match all names again")
		}
	}
}
