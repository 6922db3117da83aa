package ingest

import (
	"bytes"
	"compress/gzip"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

// FuzzLineProtocol asks that whatever can be read and stored comes back from JSON lines the same.
func FuzzLineProtocol(f *testing.F) {
	f.Add([]byte("cpu,host=a\\ b idle=3i,value=2,up=t,os=\"x\" 1700000000\n# x\nm value="))
	f.Fuzz(func(t *testing.T, text []byte) {
		_ = ParseInflux(bytes.NewReader(text), TextOptions{Precision: time.Second, DefaultTimestamp: 7}, InfluxNaming{}, func(b *model.Batch) error {
			sameThroughJSON(t, copyBatch(b))
			return nil
		})
	})
}

// TestTexts: what is posted as text is stored whatever its format, and what is wrong with it is told.
func TestTexts(t *testing.T) {
	var long bytes.Buffer // gzip without its end
	z := gzip.NewWriter(&long)
	if _, err := z.Write(bytes.Repeat([]byte("# a comment\n"), 20_000)); errors.Join(err, z.Flush()) != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		path, body string
		encoding   string
		rejected   []model.Rejection
		code       int
		want, says string // the labels of the series; a part of the answer
		at         int64
	}{
		{path: "/api/v1/import", body: `{"metric":{"__name__":"a"},"values":[1],"timestamps":[5000]}`, code: 204, want: `{__name__="a"}`, at: 5000},
		{path: "/api/v1/import/prometheus?extra_label=job%3Dx&extra_label=b=&timestamp=7000", body: "a{b=\"c\",job=\"y\"} 1\n", code: 204, want: `{__name__="a", job="x"}`, at: 7000},
		{path: "/api/v1/import/prometheus", body: "a 1 1700000000\n# EOF\n", code: 204, want: `{__name__="a"}`, at: 1700000000000},
		{path: "/api/v1/import", body: `{"metric":{"__name__":"a"},"values":[1],"timestamps":[1700000000]}`, code: 400, says: "look like seconds"},
		{path: "/api/v1/import?format=jsonl", body: `{"metric":{"__name__":"a"},"values":[1],"timestamps":[1700000000]}`, code: 204, want: `{__name__="a"}`, at: 1700000000},
		{path: "/api/v1/import?format=csv", body: "a 1\n", code: 400, says: "expected influx, jsonl, openmetrics or prometheus, got \"csv\"; to import CSV, run `strandline import FILE`"},
		{path: "/api/v1/import", body: "time,room,temp\n1700000000,a,1\n", code: 400, says: "looks like CSV"},
		{path: "/api/v1/import", body: "Date Time;Temp\r\n14.03.2024 10:00;1,5\r\n", code: 400, says: "looks like CSV"},
		{path: "/api/v1/import", body: "a 1,5\n", code: 400, says: "line 1: malformed"},
		{path: "/api/v1/import/prometheus", body: "a 1\nb c d\n", code: 400, says: "line 2: malformed"},
		{path: "/api/v1/import?extra_labels=a", body: "a 1\n", code: 400, says: `unknown parameter "extra_labels"`},
		{path: "/write?db=d&precision=s", body: "cpu,host=a\\ b idle=3i,value=2,up=t,os=\"x\" 1700000000\n", code: 204,
			want: `{__name__="cpu_idle", db="d", host="a b"}{__name__="cpu", db="d", host="a b"}{__name__="cpu_up", db="d", host="a b"}`, at: 1700000000000},
		{path: "/api/v2/write?org=o&bucket=b", body: "m value=2 1700000000123456789\n", code: 204, want: `{__name__="m"}`, at: 1700000000123},
		{path: "/api/v2/write", body: "m value=1 1000000\nm value=\nm value=3 2000000\n", code: 400, want: `{__name__="m"}`, at: 1, says: "failed to parse and skipped 1 line; first error: at line 2"},
		{path: "/api/v1/import/prometheus", body: "# HELP a x\ra 1 1700000000000\r", code: 204, want: `{__name__="a"}`, at: 1700000000000},
		{path: "/write?precision=ms", body: "m value=2 1700000000123456789\n", code: 400, says: "expected ms, but it looks like ns"},
		{path: "/write?precision=y", body: "m value=2\n", code: 400, says: `{"error":"malformed request: precision: expected`},
		{path: "/api/v2/write", body: long.String(), code: 400, says: `{"code":"invalid","message":"the compressed input is truncated`},
		{path: "/query?q=CREATE+DATABASE+%22telegraf%22", code: 200, says: `{"results":[{"statement_id":0}]}`},
		{path: "/query?q=create+database+a%3Bdrop+database+b", code: 400, says: `{"error":"malformed request: the only supported InfluxQL statements are`},
		{path: "/api/v1/import?format=Prometheus&_=1", body: "a 1 5\n", code: 204, want: `{__name__="a"}`, at: 5},
		{path: "/api/v1/import", encoding: "Snappy", body: "\x00", code: 415, says: "expected gzip or zstd"},
		{path: "/api/v1/import", body: `{"metric":{"__name__":"a"},"values":[1],"timestamps":[1700000000000000]}`, code: 400, says: "look like microseconds"},
		{path: "/api/v1/import", body: `{"metric":{"__name__":"a"},"values":[NaN],"timestamps":[1.5]}`, code: 400, says: "unexpected number 1.5 in timestamps"},
		{path: "/api/v1/import", body: `{"metric":{"__name__":"a"},"value":[1700000000,"1"]}`, code: 400, says: "line 1: malformed request: timestamps are missing"},
		{path: "/api/v1/import", body: `[{"metric":{}}]`, code: 400, says: "jq -c"},
		{path: "/api/v1/import", body: "a 1\n", rejected: []model.Rejection{{Err: model.ErrTooOld}}, code: 400, want: `{__name__="a"}`, says: "sample is older than the retention; rejected: 1 series (fully or partially), starting with {__name__=\"a\"}"},
	} {
		s := &store{rejected: c.rejected}
		h, err := New(s, nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx := &fasthttp.RequestCtx{}
		ctx.Request.Header.SetMethod("POST")
		ctx.Request.SetRequestURI(c.path)
		ctx.Request.Header.SetContentEncoding(c.encoding)
		ctx.Request.SetBodyString(c.body)
		if !routingtest.Serve(ctx, h) {
			t.Fatalf("%s is not known", c.path)
		}
		got := ""
		for _, x := range s.got.Series {
			got += model.KeyLabels(x.Key).String()
		}
		if code := ctx.Response.StatusCode(); code != c.code || got != c.want || !strings.Contains(string(ctx.Response.Body()), c.says) || c.at != 0 && s.got.T[0] != c.at {
			t.Errorf("%s %s: got %d %s, stored %s at %v", c.path, c.body, code, ctx.Response.Body(), got, s.got.T)
		}
	}
}

// TestExemplarWithEmptyLabel: one label without a value does not take the others with it.
func TestExemplarWithEmptyLabel(t *testing.T) {
	raw, err := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{Labels: []prompb.Label{{Name: "__name__", Value: "a"}}, Samples: []prompb.Sample{{Value: 1, Timestamp: 1}},
		Exemplars: []prompb.Exemplar{{Labels: []prompb.Label{{Name: "x"}, {Name: "trace", Value: "1"}}, Value: 1, Timestamp: 1}}}}}).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	d := newDecoder()
	if err := decodeBody(d, protocolV1, raw); err != nil {
		t.Fatal(err)
	}
	if got := model.KeyLabels(d.batch.Exemplars[0].Labels).String(); got != `{trace="1"}` {
		t.Errorf("got %s", got)
	}
}
