package otlp

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/storage/remote"
	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

// export has a series of each kind.
const export = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}},{"key":"host.name","value":{"stringValue":"h1"}}]},
"scopeMetrics":[{"scope":{"name":"s"},"metrics":[
{"name":"queue.length","unit":"1","description":"waiting","gauge":{"dataPoints":[{"timeUnixNano":"1700000000000000000","asDouble":2.5,"attributes":[{"key":"_a","value":{"intValue":"1"}},{"key":"b..c","value":{"intValue":"2"}},{"key":"q.name","value":{"stringValue":"a"}}]}]}},
{"name":"requests","unit":"By","sum":{"aggregationTemporality":2,"isMonotonic":true,"dataPoints":[{"startTimeUnixNano":"1690000000000000000","timeUnixNano":"1700000000000000000","asInt":"7",
 "exemplars":[{"timeUnixNano":"1700000000000000000","asInt":"1","traceId":"5b8efff798038103d269b633813fc60c"}]}]}},
{"name":"latency","unit":"s","histogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1700000000000000000","count":"3","sum":4,"bucketCounts":["1","2"],"explicitBounds":[1]}]}},
{"name":"sizes","exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1700000000000000000","count":"3","sum":4,"scale":1,"zeroCount":"1","positive":{"offset":0,"bucketCounts":["1","1"]}}]}}]}]}]}`

// dump writes all that is in a store.
func dump(t *testing.T, s *querytest.Store) string {
	t.Helper()
	all := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	sel, err := model.Select(context.Background(), s, all)
	if err != nil {
		t.Fatal(err)
	}
	defer sel.Close()
	var out bytes.Buffer
	for _, x := range sel.Series {
		var c model.Columns
		if err := errors.Join(x.Read(&c), ingest.WriteJSONLines(&out, x.Labels(), &c)); err != nil {
			t.Fatal(err)
		}
	}
	exemplars, err := s.Exemplars(context.Background(), all)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range exemplars {
		out.WriteString(e.Labels.String() + model.KeyLabels(e.Exemplars[0].Labels).String() + "\n")
	}
	return out.String()
}

func ours(t *testing.T, kind string, body []byte, packed bool) (*fasthttp.RequestCtx, *querytest.Store) {
	t.Helper()
	s := querytest.New()
	in, err := ingest.New(s, nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.Header.SetMethod("POST")
	ctx.Request.SetRequestURI(Path)
	ctx.Request.Header.SetContentType(kind)
	if packed {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		if _, err := z.Write(body); errors.Join(err, z.Close()) != nil {
			t.Fatal(err)
		}
		ctx.Request.Header.SetContentEncoding("gzip")
		body = b.Bytes()
	}
	ctx.Request.SetBody(body)
	if !routingtest.Serve(ctx, New(in, []string{"service.name"})) {
		t.Fatal("the path is not known")
	}
	return ctx, s
}

// TestSameAsUpstream: what is stored is what Prometheus would store, whatever the form of a request.
func TestSameAsUpstream(t *testing.T) {
	req := pmetricotlp.NewExportRequest()
	if err := req.UnmarshalJSON([]byte(export)); err != nil {
		t.Fatal(err)
	}
	binary, err := req.MarshalProto()
	if err != nil {
		t.Fatal(err)
	}
	theirs := querytest.New()
	h := remote.NewOTLPWriteHandler(slog.New(slog.DiscardHandler), nil, &querytest.Storage{W: theirs}, func() config.Config {
		c := config.DefaultOTLPConfig
		c.PromoteResourceAttributes = []string{"service.name"}
		return config.Config{OTLPConfig: c}
	}, remote.OTLPOptions{})
	r := httptest.NewRequest("POST", Path, bytes.NewReader(binary))
	r.Header.Set("Content-Type", typeProtobuf)
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, r)
	want := strings.Replace(dump(t, theirs), `[1690000000000]`, `[1690000000000],"sample_temporality":"cumulative"`, 1)
	if rec.Code != 200 || strings.Count(want, "\n") != 9 {
		t.Fatalf("void: %d %s", rec.Code, want)
	}
	for _, c := range []struct {
		kind   string
		body   []byte
		packed bool
		answer string
	}{{typeProtobuf, binary, false, ""}, {typeProtobuf, binary, true, ""}, {"application/JSON; charset=utf-8", []byte(export), false, "{}"}} {
		ctx, s := ours(t, c.kind, c.body, c.packed)
		if got := dump(t, s); got != want || ctx.Response.StatusCode() != 200 || string(ctx.Response.Body()) != c.answer {
			t.Errorf("%s: %d %s\nours\n%s\nupstream's\n%s", c.kind, ctx.Response.StatusCode(), ctx.Response.Body(), got, want)
		}
		if md, err := s.Metadata(context.Background(), "queue_length_ratio"); err != nil || !slices.Equal(md, []model.Metadata{{Metric: "queue_length_ratio", Type: "gauge", Help: "waiting", Unit: md[0].Unit}}) {
			t.Errorf("%v %v", md, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		kind, body string
		code       int
	}{
		{"text/plain", "", 415}, {typeJSON, "{", 400}, {typeProtobuf, "x", 400},
		{typeJSON, request(`{"name":"s","sum":{"aggregationTemporality":0,"dataPoints":[` + validPoint + `]}}`), 400},
	} {
		if ctx, _ := ours(t, c.kind, []byte(c.body), false); ctx.Response.StatusCode() != c.code {
			t.Errorf("%s %.60s: %d %s", c.kind, c.body, ctx.Response.StatusCode(), ctx.Response.Body())
		}
	}
}

// TestReasonIsStatus: a sender can read why it was refused, and is not asked to send again what is cut.
func TestReasonIsStatus(t *testing.T) {
	in, err := ingest.New(querytest.New(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for kind, unmarshal := range map[string]func([]byte, proto.Message) error{typeProtobuf: proto.Unmarshal, typeJSON: protojson.Unmarshal} {
		var ctx fasthttp.RequestCtx
		ctx.Request.Header.SetMethod("POST")
		ctx.Request.SetRequestURI(Path)
		ctx.Request.Header.SetContentType(kind)
		ctx.Request.Header.SetContentEncoding("gzip")
		ctx.Request.SetBody(fasthttp.AppendGzipBytes(nil, []byte(export))[:100])
		routingtest.Serve(&ctx, New(in, nil))
		var s status.Status
		if err := unmarshal(ctx.Response.Body(), &s); err != nil || ctx.Response.StatusCode() != 400 || s.Message != "malformed request: gzip: unexpected EOF" {
			t.Errorf("%s: %d %q %v", kind, ctx.Response.StatusCode(), ctx.Response.Body(), err)
		}
	}
}
