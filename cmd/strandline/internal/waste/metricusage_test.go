package waste

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// serveGet returns a function that sends a GET request to the query API or to a Service, which both read r.
func serveGet(t testing.TB, r model.Reader, c clock.Clock) func(target string) *fasthttp.Response {
	e, err := query.New(r, &query.Options{Clock: c, MaxSamples: 10_000})
	require.NoError(t, err)
	a := api.New(r, e, &api.Options{Clock: c})
	s := Open(Options{Node: topology.Standalone{}, Query: e, QueryReader: r, Clock: c, Drops: &DropWatcher{}, FS: vfs.OS{},
		File: filepath.Join(t.TempDir(), "usage.json"), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(s.Close)

	routes := append(a.Routes(), s.Routes()...)
	return func(target string) *fasthttp.Response {
		var req fasthttp.Request
		req.SetRequestURI(api.Prefix + target)
		rc := &fasthttp.RequestCtx{}
		req.CopyTo(&rc.Request)
		rc.SetUserValue(scope.Key{}, (*scope.Scope)(nil))

		for _, route := range routes {
			if route.Path == string(rc.Path()) {
				a.Respond(rc, &route)
				break
			}
		}
		return &rc.Response
	}
}

func TestMetricUsageListsUnreadMetricsFirst(t *testing.T) {
	store := querytest.New()
	b := &model.Batch{}
	for _, name := range []string{"ancient", "up", "volume"} {
		b.Add(labels.FromStrings("__name__", name), time.Unix(-5, 0), 1)
	}
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	get := serveGet(t, store, clock.Real{})

	get("query?query=up")
	var response struct{ Data metricUsageList }
	require.NoError(t, json.Unmarshal(get("status/metric_usage").Body(), &response))
	list := response.Data.Metrics
	require.Len(t, list, 3)
	require.Equal(t, metricUsage{Metric: "ancient"}, list[0])
	require.NotNil(t, list[2].LastQueried)
	require.Equal(t, metricUsage{Metric: "up", reads: reads{Queries: 1, LastQueried: list[2].LastQueried}}, list[2])

	require.Contains(t, string(get("status/metric_usage?limit=1").Body()),
		`"metrics":[{"metric":"ancient","queries":0,"lastQueried":null,"rules":0,"lastByRules":null}]},"warnings":["results truncated`)
}

// slowIndex is a storage in which each search for label values takes a minute.
type slowIndex struct {
	*querytest.Store
	clock *clock.Manual
}

func (s slowIndex) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	s.clock.Advance(time.Minute)
	return s.Store.LabelValues(ctx, name, req)
}

func TestMetricUsageReportsSkippedSelectors(t *testing.T) {
	s := slowIndex{querytest.New(), clock.NewManual(time.Unix(0, 0))}
	get := serveGet(t, s, s.clock)

	var body string
	for _, target := range []string{`query?query={job="a"}`, `query?query={job="b"}`, `query?query={job="c"}`, "status/metric_usage"} {
		s.clock.Advance(time.Hour)
		body = string(get(target).Body())
	}
	require.Contains(t, body, `"since":"1970-01-01T02:00:00Z"`, "only the newest selector was resolved, so the usage is complete since the one before it")
}

// FuzzParameters checks that no parameter makes a handler panic or respond with 500.
func FuzzParameters(f *testing.F) {
	f.Add(`series[]=up{job="node"}&series[]={`)
	f.Add("limit=99999999999999999999")
	get := serveGet(f, querytest.New(), clock.Real{})
	f.Fuzz(func(t *testing.T, params string) {
		for _, path := range []string{"relabel/dry_run", "status/metric_usage"} {
			response := get(path + "?" + params)
			require.NotEqual(t, http.StatusInternalServerError, response.StatusCode(), "%s", response.Body())
		}
	})
}
