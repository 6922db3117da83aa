//go:build !basic

package api_test

import (
	"context"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/web"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
)

type localStorage struct {
	web.LocalStorage
	*query.Queryable
}

func (s localStorage) Querier(mint, maxt int64) (storage.Querier, error) {
	return s.Queryable.Querier(mint, maxt)
}

// federating is upstream's own server over the same series; it returns its URL.
func federating(t *testing.T, f *fixture, external labels.Labels) string {
	t.Helper()
	h := web.New(nil, &web.Options{LocalStorage: localStorage{Queryable: f.engine.Queryable()}, ScrapeManager: &scrape.Manager{}, RuleManager: &rules.Manager{},
		RoutePrefix: "/", ListenAddresses: []string{""}, ExternalURL: &url.URL{Scheme: "http", Host: "localhost", Path: "/"}, Version: &web.PrometheusVersion{}, Gatherer: prometheus.NewRegistry(),
		Registerer: prometheus.NewRegistry(), LookbackDelta: f.engine.Options().LookbackDelta, Parser: f.engine.Parser(), Flags: map[string]string{}})
	if err := h.ApplyConfig(&config.Config{GlobalConfig: config.GlobalConfig{ExternalLabels: external}}); err != nil {
		t.Fatal(err)
	}
	h.SetReady(web.Ready)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx, []net.Listener{ln}, "") }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return "http://" + ln.Addr().String()
}

// fillNow adds series of all kinds with samples of this minute.
func fillNow(t *testing.T, s *querytest.Store) {
	t.Helper()
	app := (&querytest.Storage{W: s}).AppenderV2(context.Background())
	now := time.Now().UnixMilli()
	add := func(age int64, v float64, h *histogram.Histogram, ls ...string) {
		if _, err := app.Append(0, labels.FromStrings(ls...), 0, now-age, v, h, nil, storage.AppendV2Options{}); err != nil {
			t.Fatal(err)
		}
	}
	h := &histogram.Histogram{Count: 12, ZeroCount: 2, ZeroThreshold: 0.001, Sum: 18.4, Schema: 1,
		PositiveSpans: []histogram.Span{{Offset: 0, Length: 2}, {Offset: 1, Length: 2}}, PositiveBuckets: []int64{1, 1, -1, 0}}
	gauge := h.Copy()
	gauge.CounterResetHint = histogram.GaugeType
	custom := &histogram.Histogram{Count: 5, Sum: 9, Schema: histogram.CustomBucketsSchema, CustomValues: []float64{1, 2.5, 7, 9},
		PositiveSpans: []histogram.Span{{Offset: 0, Length: 1}, {Offset: 1, Length: 2}}, PositiveBuckets: []int64{1, 1, -1}}
	for _, inst := range []string{"b", "a"} {
		add(20_000, 1, nil, "__name__", "fresh", "instance", inst, "job", "x")
		add(10_000, 2.5, nil, "__name__", "fresh", "instance", inst, "job", "x")
	}
	add(10_000, 3, nil, "__name__", "alone", "cluster", "mine")
	add(400_000, 3, nil, "__name__", "old")
	add(20_000, 3, nil, "__name__", "gone")
	add(10_000, math.Float64frombits(value.StaleNaN), nil, "__name__", "gone")
	add(10_000, 3, nil, "job", "nameless")
	add(10_000, 1, nil, "__name__", "utf8 métrique", "a b", "c\n\"")
	add(10_000, math.Copysign(0, -1), nil, "__name__", "odd:name", "a:b", `\`)
	add(10_000, math.Inf(1), nil, "__name__", "odd:digit", "1", "é")
	add(10_000, math.NaN(), nil, "__name__", "odd:name")
	add(10_000, 0, custom, "__name__", "custom.dotted")
	add(10_000, 0, h, "__name__", "mixed", "k", "1")
	add(10_000, 5, nil, "__name__", "mixed", "k", "2")
	add(10_000, 0, gauge, "__name__", "gauge_hist")
	add(10_000, 0, custom, "__name__", "custom")
	if err := app.Commit(); err != nil {
		t.Fatal(err)
	}
}

// TestFederate compares with upstream's server, to the byte.
//
//tier:long
func TestFederate(t *testing.T) {
	ls := external()
	f := newFixture(t, &api.Options{ExternalLabels: func() labels.Labels { return ls }})
	fillNow(t, f.store)
	for _, ls = range []labels.Labels{external(), labels.EmptyLabels(), labels.FromStrings("instance", "i")} {
		their := federating(t, f, ls)
		for _, accept := range []string{"", "text/plain;version=0.0.4", "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited", "application/openmetrics-text", "text/plain;escaping=allow-utf-8"} {
			for _, q := range []string{"match[]={__name__=~'.%2B'}", "match[]=fresh&match[]={job='x'}", "match[]=nosuch", "", "match[]=up{", "match[]={job=~'.*'}"} {
				theirs, want := get(t, http.DefaultClient, their+"/federate?"+q, accept)
				ours, got := get(t, f.client, "http://x/federate?"+q, accept)
				if ours.StatusCode != theirs.StatusCode || got != want || ours.Header.Get("Content-Type") != theirs.Header.Get("Content-Type") {
					t.Errorf("%s as %q with %v:\n%s %s %s\nupstream:\n%s %s %s", q, accept, ls, ours.Status, ours.Header.Get("Content-Type"), got, theirs.Status, theirs.Header.Get("Content-Type"), want)
				}
			}
		}
	}
}

func get(t *testing.T, c *http.Client, url, accept string) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequest("GET", strings.ReplaceAll(url, "'", "%22"), nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", accept)
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(b)
}
