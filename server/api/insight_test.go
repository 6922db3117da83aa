package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
	"github.com/strandline-db/strandline/wal/clock"
)

// TestActiveQueriesAndKill: a query is listed, and ended by its id.
func TestActiveQueriesAndKill(t *testing.T) {
	s := &stuck{querytest.New(), make(chan struct{}, 1), make(chan error, 1)}
	c := clock.NewManual(time.Unix(1000, 0))
	e, err := query.New(s, &query.Options{Clock: c})
	if err != nil {
		t.Fatal(err)
	}
	a := api.New(s, e, &api.Options{Clock: c, Node: topologytest.Node{Name: "n1"}})
	run := func(method, uri string) (int, string) {
		var rc fasthttp.RequestCtx
		rc.Request.Header.SetMethod(method)
		rc.Request.SetRequestURI("/api/v1/" + uri)
		serve(&rc, a)
		return rc.Response.StatusCode(), string(rc.Response.Body())
	}
	ended := make(chan string)
	go func() {
		_, body := run("GET", "query?query=up&time=253402300800")
		ended <- body
	}()
	<-s.entered
	c.Advance(3 * time.Second)
	id := fmt.Sprintf("%016x", e.Active()[0].ID)
	want := `{"status":"success","data":{"node":"n1","queries":[{"id":"` + id + `","query":"up","kind":"query","client":"0.0.0.0",` +
		`"since":"1970-01-01T00:16:40Z","seconds":3,"state":"running","start":"10000-01-01T00:00:00Z","end":"10000-01-01T00:00:00Z","step":0}]}}`
	if code, body := run("GET", "status/active_queries"); code != 200 || body != want {
		t.Errorf("%d %s", code, body)
	}
	for _, x := range []struct {
		method, uri string
		code        int
	}{
		{"GET", "admin/kill_query?id=1", 405}, {"POST", "admin/kill_query", 400}, {"POST", "admin/kill_query?id=-1", 400},
		{"POST", "admin/kill_query?id=1&x=2", 400}, {"POST", "admin/kill_query?id=2", 404}, {"POST", "admin/kill_query?id=" + id, 200},
	} {
		if code, body := run(x.method, x.uri); code != x.code {
			t.Errorf("%s %s: %d %s", x.method, x.uri, code, body)
		}
	}
	if body := <-ended; !strings.Contains(body, query.ErrKilled.Error()) {
		t.Error(body)
	}
	if _, body := run("GET", "status/active_queries"); !strings.Contains(body, `"queries":[]`) {
		t.Error(body)
	}
}

func TestTraceIsBesideTheData(t *testing.T) {
	f := newFixture(t, nil)
	for _, path := range []string{"query?query=sum(up)&time=1030", "query_range?query=sum(up)&start=1000&end=1030&step=15"} {
		_, plain := f.ours(t, call{"GET", path, ""}.request(t))
		resp, body := f.ours(t, call{"GET", path + "&trace=1", ""}.request(t))
		before, trace, found := strings.Cut(string(body), `,"trace":`)
		var root query.Trace
		if err := json.Unmarshal([]byte(strings.TrimSuffix(trace, "}")), &root); err != nil || !found || resp.StatusCode != 200 {
			t.Fatalf("%v: %s", err, body)
		}
		if before+"}" != string(plain) {
			t.Errorf("%s, without a trace %s", body, plain)
		}
		if root.Engine != "columns" || root.SeriesIn != 3 || root.SeriesOut != 1 || len(root.Parts) != 2 {
			t.Errorf("%s", body)
		}
	}
	if resp, body := f.ours(t, call{"GET", "query?query=up&trace=x", ""}.request(t)); resp.StatusCode != 400 {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
}

func TestTopQueries(t *testing.T) {
	f := newFixture(t, nil)
	for _, q := range []string{"up", "up", "up", "sum_over_time(up[5m])"} {
		f.ours(t, call{"GET", "query?time=1300&query=" + q, ""}.request(t))
	}
	for params, want := range map[string]string{
		"by=count&limit=1": "up 3 9 9,", "by=samples": "sum_over_time(up[5m]) 1 3 57,up 3 9 9,",
	} {
		_, body := f.ours(t, call{"GET", "status/top_queries?" + params, ""}.request(t))
		var a struct {
			Data struct {
				Since   time.Time
				Queries []struct {
					Query, Kind            string
					Count, Series, Samples json.Number
				}
			}
		}
		if err := json.Unmarshal(body, &a); err != nil || a.Data.Since.IsZero() {
			t.Fatalf("%v: %s", err, body)
		}
		got := ""
		for _, q := range a.Data.Queries {
			got += strings.Join([]string{q.Query, q.Count.String(), q.Series.String(), q.Samples.String()}, " ") + ","
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", params, got, want)
		}
	}
	for _, params := range []string{"by=x", "limit=-1", "order=time"} {
		if resp, body := f.ours(t, call{"GET", "status/top_queries?" + params, ""}.request(t)); resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: %d %s", params, resp.StatusCode, body)
		}
	}
}

// still is a storage in which nothing changes.
type still struct{ *querytest.Store }

func (still) Changes(context.Context, *model.ChangesRequest) *model.Changes {
	return &model.Changes{Revision: model.Revision{1}}
}

// TestNoCache: an answer is known the second time, unless somebody wants all of it to be computed,
// or to know what that takes.
func TestNoCache(t *testing.T) {
	s := still{querytest.New()}
	e, err := query.New(s, &query.Options{CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	a := api.New(s, e, nil)
	for _, x := range []struct{ params, want string }{
		{"", `"engine":"columns"`}, {"", `"engine":"cache"`}, {"&nocache=0", `"engine":"cache"`}, {"&nocache=1", `"engine":"columns"`},
		{"&stats=true", `"engine":"columns"`}, {"&nocache=x", `invalid parameter \"nocache\"`},
	} {
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI("/api/v1/query_range?query=vector(1)&start=0&end=60&step=15&trace=1" + x.params)
		serve(&rc, a)
		if body := string(rc.Response.Body()); !strings.Contains(body, x.want) {
			t.Errorf("%q: %s, want %s", x.params, body, x.want)
		}
	}
}
