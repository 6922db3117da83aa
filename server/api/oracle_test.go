//go:build !basic

package api_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/client_golang/prometheus"
	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/common/route"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/index"
	"github.com/prometheus/prometheus/util/notifications"
	v1 "github.com/prometheus/prometheus/web/api/v1"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// chunked has upstream make chunks of what it reads.
type chunked struct{ *query.Queryable }

func (c chunked) ChunkQuerier(mint, maxt int64) (storage.ChunkQuerier, error) {
	q, err := c.Querier(mint, maxt)
	return chunkQuerier{q}, err
}

type chunkQuerier struct{ storage.Querier }

func (c chunkQuerier) Select(ctx context.Context, sorted bool, h *storage.SelectHints, ms ...*labels.Matcher) storage.ChunkSeriesSet {
	return storage.NewSeriesSetToChunkSet(c.Querier.Select(ctx, sorted, h, ms...))
}

// searchable searches as upstream's own storage does.
type searchable struct{ chunked }

func (s searchable) Querier(mint, maxt int64) (storage.Querier, error) {
	q, err := s.Queryable.Querier(mint, maxt)
	return searcher{q}, err
}

type searcher struct{ storage.Querier }

func (s searcher) SearchLabelNames(ctx context.Context, h *storage.SearchHints, ms ...*labels.Matcher) storage.SearchResultSet {
	names, _, err := s.LabelNames(ctx, nil, ms...)
	return storage.NewSearchResultSetFromSliceAndError(storage.ApplySearchHints(names, h), nil, err)
}

func (s searcher) SearchLabelValues(ctx context.Context, name string, h *storage.SearchHints, ms ...*labels.Matcher) storage.SearchResultSet {
	values, _, err := s.LabelValues(ctx, name, nil, ms...)
	return storage.NewSearchResultSetFromSliceAndError(storage.ApplySearchHints(values, h), nil, err)
}

// adminStats is upstream's own count of the series in a store. It keeps what is to be deleted.
type adminStats struct {
	v1.TSDBAdminStats
	store   *querytest.Store
	deleted *[]string
}

func (a adminStats) Delete(_ context.Context, minT, maxT int64, ms ...*labels.Matcher) error {
	*a.deleted = append(*a.deleted, fmt.Sprint(minT, maxT, ms))
	return nil
}

func (adminStats) CleanTombstones() error { return nil }

func (a adminStats) Stats(label string, limit int) (*tsdb.Stats, error) {
	all, err := model.Select(context.Background(), a.store, &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	if err != nil {
		return nil, err
	}
	defer all.Close()
	p := index.NewMemPostings()
	for i, s := range all.Series {
		p.Add(storage.SeriesRef(i+1), s.Labels())
	}
	return &tsdb.Stats{NumSeries: uint64(len(all.Series)), IndexPostingStats: p.Stats(label, limit, labels.SizeOfLabels)}, nil
}

func (adminStats) WALReplayStatus() (tsdb.WALReplayStatus, error) {
	return tsdb.WALReplayStatus{Max: 3, Current: 3}, nil
}

func (adminStats) BlockMetas() ([]tsdb.BlockMeta, error) { return []tsdb.BlockMeta{}, nil }

var (
	build   = api.BuildInfo{Version: "3.1.4", Revision: "r", GoVersion: "go"}
	running = api.RuntimeInfo{CWD: "/x", Hostname: "h", GOGC: "75", StorageRetention: "15d"}
	noted   = api.Notification{Text: "Configuration reload has failed.", Date: time.Unix(5, 0).UTC(), Active: true}
)

func external() labels.Labels { return labels.FromStrings("cluster", "c1", "job", "other") }

// scraper is upstream's own, with nothing to scrape.
func scraper(t *testing.T) *scrape.Manager {
	t.Helper()
	m, err := scrape.NewManager(nil, slog.New(slog.DiscardHandler), nil, nil, &querytest.Storage{}, prometheus.NewRegistry())
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// oracle serves Prometheus' API for the store of a fixture.
type oracle struct {
	http.Handler
	deleted []string // the deletions that it has requested
}

// newOracle returns the oracle for a fixture. If targets is nil, it has no targets.
func newOracle(t *testing.T, f *fixture, targets v1.TargetRetriever) *oracle {
	o := &oracle{}
	e, pools := f.engine, scraper(t)
	if targets == nil {
		targets = pools
	}
	a := v1.NewAPI(e.Upstream(), searchable{chunked{e.Queryable()}}, nil, e.Queryable(),
		func(context.Context) v1.ScrapePoolsRetriever { return pools }, func(context.Context) v1.TargetRetriever { return targets }, nil,
		func() config.Config {
			return config.Config{GlobalConfig: config.GlobalConfig{ExternalLabels: external()}}
		}, map[string]string{}, v1.GlobalURLOptions{},
		func(h http.HandlerFunc) http.HandlerFunc { return h }, adminStats{store: f.store, deleted: &o.deleted}, "", true, true, 0,
		slog.New(slog.DiscardHandler), nil, 0, 4, 1<<20, false, nil, func() (v1.RuntimeInfo, error) { return v1.RuntimeInfo(running), nil }, (*v1.PrometheusVersion)(&build),
		func() []notifications.Notification {
			return []notifications.Notification{notifications.Notification(noted)}
		},
		func() (<-chan notifications.Notification, func(), bool) { return nil, nil, false }, gatherer(), nil, nil,
		false, nil, false, false, false, 5*time.Minute, false, false, nil, nil, v1.OpenAPIOptions{}, e.Parser(), false, 0)
	r := route.New().WithPrefix("/api/v1")
	a.Register(r)
	o.Handler = r
	return o
}

// described is a target that tells the metadata of metrics, as Prometheus learns of it.
type described struct {
	v1.TargetRetriever
	scrape.MetricMetadataStore
	all []scrape.MetricMetadata
}

func (d described) ListMetadata() []scrape.MetricMetadata { return d.all }

func (d described) TargetsActive() map[string][]*scrape.Target {
	t := scrape.NewTarget(labels.EmptyLabels(), nil, nil, nil)
	t.SetMetadataStore(d)
	return map[string][]*scrape.Target{"job": {t}}
}

// calls are the requests in which ours must equal upstream's answer byte for byte.
func calls() []call {
	var out []call
	get := func(path string, kv ...string) {
		v := url.Values{}
		for i := 0; i < len(kv); i += 2 {
			v.Add(kv[i], kv[i+1])
		}
		out = append(out, call{"GET", path + "?" + v.Encode(), ""})
	}
	for _, expr := range []string{
		"up", "odd", "lat", "nhcb", "1+1", `"a<b>&\u2028"`, "vector(1)", "-0", "1/0", "NaN", "1e-9", "1e300", "time()", "nosuch", "up[1m]", "lat[30s]",
		"rate(reqs_total[1m])", "sum by (job) (up)", "up offset 30s", "up @ 1100", "topk(2, up)", "sort_desc(up)", `{"utf8 métrique"}`,
		"histogram_quantile(0.9, lat)", "rate(up[1m])", "absent(nosuch)", "up == bool 3", "sum(count_values(\"v\", up))", "label_replace(up, \"x\", \"$1\", \"job\", \"(.*)\")",
		"up{", "", "up + on(job) up", "foo(", "limitk(1, up)", "sum(up) by", "max_over_time(up[1m:15s])", "quantile(2, up)", "up or lat",
	} {
		get("query", "query", expr, "time", "1200")
	}
	get("query", "query", "1+1", "time", "4")
	get("query", "query", "ancient", "time", "-3.001")
	for _, kv := range [][2]string{
		{"time", "1970-01-01T00:20:00Z"}, {"time", "x"}, {"limit", "1"}, {"limit", "-1"}, {"limit", "x"}, {"timeout", "0"}, {"timeout", "x"}, {"timeout", "1m"},
		{"lookback_delta", "1s"}, {"lookback_delta", "x"}, {"time", "9223372036854775"}, {"time", "292277025-08-18T07:12:54.999999999Z"},
	} {
		get("query", "query", "up", kv[0], kv[1])
	}
	for _, expr := range []string{"up", "odd", "lat", "nhcb", "2", "rate(reqs_total[1m])", "nosuch", "up[1m]", "up{", "lat or up", "sum(lat)", `"s"`} {
		get("query_range", "query", expr, "start", "1000", "end", "1300", "step", "15")
	}
	for _, p := range []string{
		"start=1000&end=900&step=15", "start=x&end=1300&step=15", "start=1000&end=&step=15", "start=1000&end=1300&step=0", "start=1000&end=1300&step=-1",
		"start=1000&end=1300&step=x", "start=0&end=11001&step=1", "start=0&end=11000&step=1", "start=1000&end=1300&step=1m&limit=2",
		"start=1970-01-01T00:16:40.5Z&end=1970-01-01T00:17:40Z&step=7.5s", "start=1000&end=1300&step=NaN", "start=-6&end=0&step=1",
	} {
		out = append(out, call{"GET", "query_range?query=up&" + p, ""})
	}
	for _, path := range []string{
		"labels", "labels?limit=2", "labels?limit=0", "labels?match[]=up", "labels?match[]=up&match[]=lat", "labels?match[]=nosuch", "labels?match[]={x=\"\"}", "labels?match[]=up{",
		"labels?start=2000", "labels?start=x", "labels?limit=-2", "label/job/values", "label/__name__/values", "label/__name__/values?limit=3", "label/nosuch/values",
		"label/instance/values?match[]=up&match[]=reqs_total", "label/U__label_2e_with_2e_dot/values", "label/label.with.dot/values", "label/%FF/values", "label/job/values?end=x",
		"series", "series?match[]=up", "series?match[]=up&match[]={job=\"node\"}", "series?match[]=nosuch", "series?match[]=up&limit=1", "series?match[]=up{", "series?match[]={a=\"\"}",
		"series?match[]=up&start=2000&end=3000", "series?match[]=up&end=x", "query_exemplars?query=lat", "query_exemplars?query=lat&start=1000.6&end=2000", "query_exemplars?query=nosuch", "query_exemplars?query=1",
		"query_exemplars?query=up{", "query_exemplars?query=lat&start=5&end=4", "query_exemplars?query=lat%2Blat", "format_query?query=sum(up)by(job)", "format_query?query=a<b", "format_query?query=up{",
		"parse_query?query=up{", "parse_query?query=1%2B2", "metadata?limit=x", "metadata?limit_per_metric=x", "status/flags",
		"status/buildinfo", "status/runtimeinfo", "status/walreplay", "status/tsdb/blocks", "status/tsdb?limit=0", "status/tsdb?limit=x", "status/tsdb?limit=10001", "status/self_metrics?metric_name_pattern=(",
		"status/self_metrics?metric_name_pattern=none", "notifications", "notifications/live", "scrape_pools", "scrape_pools/config", "scrape_pools/config?scrapePool=x", "targets", "targets?state=Active", "targets?state=dropped",
		"targets?state=any", "targets?state=x", "targets/metadata", "targets/metadata?limit=x", "targets/metadata?match_target=up{", "targets/metadata?match_target={a=%22b%22}&metric=up&limit=3", "targets/relabel_steps",
		"targets/relabel_steps?scrapePool=x", "targets/relabel_steps?scrapePool=x&labels={", "targets/relabel_steps?scrapePool=x&labels={%22a%22:%22b%22}",
	} {
		out = append(out, call{"GET", strings.ReplaceAll(path, `"`, "%22"), ""})
	}
	for _, expr := range []string{"sum without(a)(rate(up[5m] offset 1m)) / on(x) group_left(y) -lat", "(max_over_time(up[1h:5m] @ end()))", "quantile(0.9, up{a!~\"x\"})", `label_join(up,"a","b")`} {
		get("parse_query", "query", expr)
		get("format_query", "query", expr)
	}
	out = append(out, searches()...)
	return append(out,
		call{"POST", "query", "query=1%2B1&time=4"}, call{"POST", "query?query=2&time=5", "query=1%2B1"}, call{"POST", "query?time=7", "query=up"}, call{"POST", "query?query=3&time=7", "query="},
		call{"POST", "query_range", "query=up&start=1000&end=1100&step=10"}, call{"POST", "labels", "match[]=up"}, call{"POST", "series?match[]=lat", "match[]=up"},
		call{"POST", "query_exemplars", "query=lat"}, call{"POST", "label/job/values", ""}, call{"POST", "metadata", ""}, call{"PUT", "query", ""}, call{"DELETE", "labels", ""}, call{"OPTIONS", "query", ""},
	)
}

func searches() []call {
	var out []call
	for _, params := range []string{
		"", "search[]=u", "search[]=UP", "search[]=UP&case_sensitive=false", "search[]=rt&include_score=true", "search[]=t&search[]=u&include_score=1&sort_by=score", "search[]=",
		"search[]=lta&fuzz_alg=jarowinkler&include_score=true", "search[]=lta&fuzz_alg=jarowinkler&fuzz_threshold=30&include_score=true&sort_by=score", "search[]=é&fuzz_alg=jarowinkler&include_score=true",
		"search[]=a&fuzz_alg=jarowinkler&include_score=true", "search[]=o&fuzz_threshold=90", "limit=2", "limit=3&batch_size=1", "limit=2&sort_by=alpha&sort_dir=dsc", "batch_size=2", "match[]=up",
		"match[]=up&match[]=reqs_total", "match[]=nosuch", "match[]=up{", "match[]={a=%22%22}", "limit=0", "limit=x", "batch_size=-1", "fuzz_threshold=101", "fuzz_alg=x", "case_sensitive=x", "include_score=x",
		"sort_by=x", "sort_by=score", "sort_dir=asc", "sort_by=alpha&sort_dir=x", "sort_by=score&sort_dir=asc&search[]=a", strings.Repeat("search[]=a&", 33),
	} {
		for _, what := range []string{"metric_names", "label_names", "label_values"} {
			if what == "label_values" {
				params = "label=instance&" + params
			}
			out = append(out, call{"GET", "search/" + what + "?start=1000&end=1300&" + params, ""})
		}
	}
	return append(out, call{"GET", "search/label_values?start=1000", ""}, call{"GET", "search/label_names?start=1000&end=900", ""},
		call{"GET", "search/label_names?start=x", ""}, call{"GET", "search/label_names?end=x", ""}, call{"GET", "search/metric_names?start=1000&include_metadata=x", ""},
		call{"GET", "search/metric_names?search[]=up", ""}, call{"POST", "search/metric_names?limit=3", "start=1000&end=1300&limit=1"}, call{"PUT", "search/label_names", ""})
}

// TestOracle compares with upstream's handlers: status, type and body.
//
//tier:long
func TestOracle(t *testing.T) {
	f := newFixture(t, &api.Options{Version: build, Runtime: func() (api.RuntimeInfo, error) { return running, nil },
		Replayed: 3, Notifications: func() []api.Notification { return []api.Notification{noted} }})
	oracle := newOracle(t, f, nil)
	list := calls()
	if len(list) < 60 {
		t.Fatalf("only %d requests", len(list))
	}
	for _, c := range list {
		rec := httptest.NewRecorder()
		req := c.request(t)
		req.RequestURI = req.URL.RequestURI()
		oracle.ServeHTTP(rec, req)
		resp, body := f.ours(t, c.request(t))
		if resp.StatusCode != rec.Code || !bytes.Equal(body, rec.Body.Bytes()) {
			t.Errorf("%s %s %s\n ours  %d %s\n their %d %s", c.method, c.path, c.form, resp.StatusCode, body, rec.Code, rec.Body)
		}
		if ours, theirs := resp.Header.Get("Content-Type"), rec.Header().Get("Content-Type"); rec.Code != 204 && ours != theirs {
			t.Errorf("%s %s: Content-Type %q, upstream %q", c.method, c.path, ours, theirs)
		}
	}
	t.Logf("%d requests", len(list))
}

// gatherer has a gauge.
func gatherer() prometheus.Gatherer {
	r := prometheus.NewRegistry()
	g := prometheus.NewGauge(prometheus.GaugeOpts{Name: "g_ratio", Help: "x < y", ConstLabels: prometheus.Labels{"a": "b"}})
	g.Set(3)
	r.MustRegister(g)
	return r
}

// TestSelfMetrics compares what the JSON means: upstream's encoder varies its spaces.
//
//tier:long
func TestSelfMetrics(t *testing.T) {
	f := newFixture(t, &api.Options{Gatherer: gatherer()})
	oracle := newOracle(t, f, nil)
	for _, path := range []string{"status/self_metrics", "status/self_metrics?metric_name_pattern=g_.*", "status/self_metrics?metric_name_pattern=g"} {
		c, rec := call{"GET", path, ""}, httptest.NewRecorder()
		oracle.ServeHTTP(rec, c.request(t))
		_, body := f.ours(t, c.request(t))
		if ours, theirs := parse(t, body), parse(t, rec.Body.Bytes()); !reflect.DeepEqual(ours, theirs) {
			t.Errorf("%s\n ours  %v\n their %v", path, ours, theirs)
		}
	}
}

// TestCardinality compares with upstream's own count, but for what each says of its head.
//
//tier:long
func TestCardinality(t *testing.T) {
	f := newFixture(t, nil)
	oracle := newOracle(t, f, nil)
	for _, limit := range []string{"1", "3", "1000"} {
		c, rec := call{"GET", "status/tsdb?start=-100&end=2000&limit=" + limit, ""}, httptest.NewRecorder()
		oracle.ServeHTTP(rec, c.request(t))
		_, body := f.ours(t, c.request(t))
		ours, theirs := parse(t, body)["data"].(map[string]any), parse(t, rec.Body.Bytes())["data"].(map[string]any)
		for _, m := range []map[string]any{ours, theirs} {
			head := m["headStats"].(map[string]any)
			delete(head, "chunkCount")
			delete(head, "minTime")
			delete(head, "maxTime")
			if limit != "1000" { // of equal counts upstream takes any
				for name, list := range m {
					if list, is := list.([]any); is {
						m[name] = valuesOf(list)
					}
				}
				continue
			}
			for _, list := range m {
				if list, is := list.([]any); is {
					slices.SortFunc(list, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
				}
			}
		}
		if !reflect.DeepEqual(ours, theirs) {
			t.Errorf("limit %s\n ours  %v\n their %v", limit, ours, theirs)
		}
	}
	_, body := f.ours(t, call{"GET", "status/tsdb?start=0&end=2000&limit=1&match[]=up&match[]={instance=%22a:9090%22}", ""}.request(t))
	if want := `"numSeries":4,`; !bytes.Contains(body, []byte(want)) || !bytes.Contains(body, []byte(`"seriesCountByMetricName":[{"name":"up","value":3}]`)) {
		t.Errorf("%s lacks %s", body, want)
	}

	_, body = f.ours(t, call{"GET", "status/tsdb?end=2000&match[]=up", ""}.request(t))
	if want := `"numSeries":3,`; !bytes.Contains(body, []byte(want)) || !bytes.Contains(body, []byte(`"minTime":-5200000,`)) {
		t.Errorf("without start: %s", body)
	}
	if resp, body := f.ours(t, call{"GET", "status/tsdb?start=2000&end=0", ""}.request(t)); resp.StatusCode != 400 {
		t.Errorf("end before start: %d %s", resp.StatusCode, body)
	}
}

func valuesOf(list []any) (out []any) {
	for _, x := range list {
		out = append(out, x.(map[string]any)["value"])
	}
	return out
}

// TestSearchMetadata compares what a search tells of the metrics that it finds, by the names that
// their series have.
//
//tier:long
func TestSearchMetadata(t *testing.T) {
	f := newFixture(t, nil)
	var d described
	b := &model.Batch{T: []int64{1}, V: []float64{1}}
	for _, name := range []string{"c", "c_total", "c_total_total", "d_total", "h_bucket", "h_sum", "h_count", "h_gsum", "h_created", "s_sum", "s_bucket", "i_info", "g_total", "g"} {
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", name)), To: 1})
	}
	for _, m := range []model.Metadata{
		{Metric: "c", Type: "counter", Help: "how <often>"}, {Metric: "d_total", Type: "counter", Unit: "seconds"}, {Metric: "c_total", Type: "counter"}, {Metric: "h", Type: "gauge"}, {Metric: "h", Type: "histogram"},
		{Metric: "s", Type: "summary"}, {Metric: "i", Type: "info"}, {Metric: "g", Type: "gauge"},
	} {
		b.Metadata = append(b.Metadata, m)
		d.all = append(d.all, scrape.MetricMetadata{MetricFamily: m.Metric, Type: prommodel.MetricType(m.Type), Help: m.Help, Unit: m.Unit})
	}
	if _, err := f.store.Append(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	c := call{"GET", "search/metric_names?start=0&end=1&include_metadata=true", ""}
	rec := httptest.NewRecorder()
	newOracle(t, f, d).ServeHTTP(rec, c.request(t))
	if _, body := f.ours(t, c.request(t)); !bytes.Equal(body, rec.Body.Bytes()) || !bytes.Contains(body, []byte(`"type":"histogram"`)) {
		t.Errorf("ours  %s\n their %s", body, rec.Body)
	}
}

// TestStats compares the shape of the statistics, since the timings differ.
//
//tier:long
func TestStats(t *testing.T) {
	f := newFixture(t, nil)
	oracle := newOracle(t, f, nil)
	for _, param := range []string{"true", "all", "odd"} {
		c := call{"GET", "query?query=up&time=1200&stats=" + param, ""}
		rec := httptest.NewRecorder()
		oracle.ServeHTTP(rec, c.request(t))
		_, body := f.ours(t, c.request(t))
		ours, theirs := parse(t, body), parse(t, rec.Body.Bytes())
		for _, m := range []map[string]any{ours, theirs} {
			delete(m["data"].(map[string]any)["stats"].(map[string]any), "timings")
		}
		if !reflect.DeepEqual(ours, theirs) {
			t.Errorf("stats=%s\n ours  %v\n their %v", param, ours, theirs)
		}
	}
}

// TestDeleteAsUpstream compares what administrators ask of upstream's storage: statuses, errors, and
// what is deleted.
//
//tier:long
func TestDeleteAsUpstream(t *testing.T) {
	var deleted []string
	f := newFixture(t, deleting(&deleted))
	oracle := newOracle(t, f, nil)
	var list []call
	for _, params := range []string{
		"", "match[]=up", "match[]=up&match[]=lat{a!=%22b%22}", "match[]=up{", "match[]=", "match[]=1", "match[]=up[5m]", "match[]=up&start=x", "match[]=up&end=x",
		"match[]=up{&start=x", "start=x", "match[]=up&start=1000.5&end=1970-01-01T00:20:00Z", "match[]=up&start=2000&end=1000", "match[]=up&start=&end=", "match[]={job=~%22a|b%22}&end=-5",
		"match[]=up&start=-292273086-05-16T16:47:06Z&end=292277025-08-18T07:12:54.999999999Z",
	} {
		for _, method := range []string{"POST", "PUT"} {
			list = append(list, call{method, "admin/tsdb/delete_series?" + params, ""}, call{method, "admin/tsdb/delete_series", params})
		}
	}
	list = append(list, call{"GET", "admin/tsdb/delete_series?match[]=up", ""}, call{"DELETE", "admin/tsdb/delete_series?match[]=up", ""}, call{"GET", "admin/tsdb/snapshot", ""},
		call{"POST", "admin/tsdb/clean_tombstones", ""}, call{"PUT", "admin/tsdb/clean_tombstones", ""}, call{"POST", "admin/tsdb/snapshot?skip_head=x", ""}, call{"PUT", "admin/tsdb/snapshot", "skip_head=2"})
	for _, c := range list {
		rec := httptest.NewRecorder()
		oracle.ServeHTTP(rec, c.request(t))
		resp, body := f.ours(t, c.request(t))
		if resp.StatusCode != rec.Code || string(body) != rec.Body.String() || resp.Header.Get("Content-Type") != rec.Header().Get("Content-Type") {
			t.Errorf("%s %s %s\n ours  %d %s\n their %d %s", c.method, c.path, c.form, resp.StatusCode, body, rec.Code, rec.Body)
		}
	}
	if !slices.Equal(deleted, oracle.deleted) || len(deleted) < 20 {
		t.Errorf("deleted were\n%s\nby upstream\n%s", strings.Join(deleted, "\n"), strings.Join(oracle.deleted, "\n"))
	}
}

func reads() map[string]*prompb.ReadRequest {
	query := func(ms ...*prompb.LabelMatcher) *prompb.Query {
		return &prompb.Query{StartTimestampMs: 1000_000, EndTimestampMs: 1300_000, Matchers: ms}
	}
	up, all := where("__name__", "up", prompb.LabelMatcher_EQ), where("__name__", ".+", prompb.LabelMatcher_RE)
	notOdd := where("__name__", "odd", prompb.LabelMatcher_NEQ) // of which upstream loses -0
	hinted := query(up)
	hinted.Hints = &prompb.ReadHints{StartMs: 1100_000, EndMs: 1200_000}
	return map[string]*prompb.ReadRequest{
		"one": {Queries: []*prompb.Query{query(up)}}, "all": {Queries: []*prompb.Query{query(all, notOdd)}}, "two": {Queries: []*prompb.Query{query(up), query(where("__name__", "lat|nhcb", prompb.LabelMatcher_RE))}},
		"none": {Queries: []*prompb.Query{query(where("__name__", "nosuch", prompb.LabelMatcher_EQ))}}, "empty": {}, "hinted": {Queries: []*prompb.Query{hinted}},
		"external": {Queries: []*prompb.Query{query(all, notOdd, where("cluster", "c1", prompb.LabelMatcher_EQ), where("job", "n.*", prompb.LabelMatcher_NRE))}},
		"other":    {Queries: []*prompb.Query{query(up, where("cluster", "c2", prompb.LabelMatcher_EQ))}},
		"badType":  {Queries: []*prompb.Query{query(where("a", "b", 9))}}, "badPattern": {Queries: []*prompb.Query{query(where("a", "(", prompb.LabelMatcher_RE))}},
		"unknown": {AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{7}},
	}
}

// TestRemoteRead compares with upstream's handler, byte for byte after decompression.
//
//tier:long
func TestRemoteRead(t *testing.T) {
	f := newFixture(t, &api.Options{ExternalLabels: external})
	oracle := newOracle(t, f, nil)
	both := func(name string, body []byte) {
		rec := httptest.NewRecorder()
		oracle.ServeHTTP(rec, httptest.NewRequest("POST", "/api/v1/read", bytes.NewReader(body)))
		req, err := http.NewRequest("POST", "http://x/api/v1/read", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		resp, got := f.ours(t, req)
		if rec.Code == 500 { // upstream takes a bad matcher for its own fault
			rec.Code = 400
		}
		want := rec.Body.Bytes()
		if resp.Header.Get("Content-Encoding") == "snappy" {
			got, want = decompressed(t, got), decompressed(t, want)
		}
		if resp.StatusCode != rec.Code || !bytes.Equal(got, want) {
			t.Errorf("%s: ours %d %.300q\n their %d %.300q", name, resp.StatusCode, got, rec.Code, want)
		}
		for _, h := range []string{"Content-Type", "Content-Encoding"} {
			if rec.Code == 200 && resp.Header.Get(h) != rec.Header().Get(h) {
				t.Errorf("%s: %s is %q, upstream's %q", name, h, resp.Header.Get(h), rec.Header().Get(h))
			}
		}
	}
	for name, req := range reads() {
		both(name, readBody(t, req))
		if req.AcceptedResponseTypes == nil {
			req.AcceptedResponseTypes = []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS, prompb.ReadRequest_SAMPLES}
			both(name+" chunked", readBody(t, req))
		}
	}
	both("no snappy", []byte("\x05abc"))
	both("no message", snappy.Encode(nil, []byte("xyz")))
}
