package otlp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/storage/remote/otlptranslator/prometheusremotewrite"
	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// Path is where metrics are taken, as in Prometheus.
const Path = "/api/v1/otlp/v1/metrics"

const (
	typeProtobuf = "application/x-protobuf"
	typeJSON     = "application/json"
	batchSamples = 20000
)

// Handler answers export requests.
type Handler struct {
	in       *ingest.Handler
	settings prometheusremotewrite.Settings
}

// New returns a Handler that stores through in. The attributes of a resource that are named become
// labels of all its series; the others are those of target_info.
func New(in *ingest.Handler, attributes []string) *Handler {
	promoted := prometheusremotewrite.NewPromoteResourceAttributes(config.OTLPConfig{PromoteResourceAttributes: attributes})
	return &Handler{in, prometheusremotewrite.Settings{
		AddMetricSuffixes:                    true,
		PromoteResourceAttributes:            promoted,
		LabelNameUnderscoreSanitization:      config.DefaultOTLPConfig.LabelNameUnderscoreSanitization,
		LabelNamePreserveMultipleUnderscores: config.DefaultOTLPConfig.LabelNamePreserveMultipleUnderscores,
	}}
}

// Handle answers the request if its path is Path; false: it is not.
func (h *Handler) Handle(ctx *fasthttp.RequestCtx) bool {
	if string(ctx.Path()) != Path {
		return false
	}
	kind, _, _ := strings.Cut(strings.ToLower(string(ctx.Request.Header.ContentType())), ";")
	kind = strings.TrimSpace(kind)
	h.in.Take(ctx, func(body []byte, emit func(*model.Batch) error) error {
		return h.read(kind, body, emit)
	})
	if kind == typeProtobuf || kind == typeJSON {
		restate(&ctx.Response, kind)
	}
	return true
}

// restate makes an answer one of OTLP, in the request's encoding: 200 and an empty message, or the text
// of an error in a google.rpc.Status. Of any other body a collector logs nothing.
func restate(res *fasthttp.Response, kind string) {
	const messageField = 2
	if res.StatusCode() == fasthttp.StatusNoContent {
		res.SetStatusCode(fasthttp.StatusOK)
	}
	text := strings.ToValidUTF8(strings.TrimSpace(string(res.Body())), "?")
	var body []byte
	if kind == typeJSON {
		body, _ = json.Marshal(struct { // a string can't fail
			Message string `json:"message,omitempty"`
		}{text})
	} else if text != "" {
		body = protowire.AppendString(protowire.AppendTag(nil, messageField, protowire.BytesType), text)
	}
	res.Header.SetContentType(kind)
	res.SetBody(body)
}

func (h *Handler) read(kind string, body []byte, emit func(*model.Batch) error) error {
	req := pmetricotlp.NewExportRequest()
	var err error
	switch kind {
	case typeProtobuf:
		err = req.UnmarshalProto(body)
	case typeJSON:
		err = req.UnmarshalJSON(body)
	default:
		return fmt.Errorf("%w: content type %q; want %s or %s", ingest.ErrUnsupported, kind, typeProtobuf, typeJSON)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ingest.ErrMalformed, err)
	}
	a := &appender{emit: emit, described: map[string]bool{}}
	_, err = prometheusremotewrite.NewPrometheusConverter(a).FromMetrics(context.Background(), req.Metrics(), h.settings)
	if err != nil && a.failed == nil { // what is translated is stored all the same
		err = fmt.Errorf("%w: %w", ingest.ErrMalformed, err)
	}
	return errors.Join(err, a.flush())
}

// appender gathers what the translation gives.
type appender struct {
	storage.AppenderTransaction
	emit      func(*model.Batch) error
	b         model.Batch
	described map[string]bool
	failed    error // of emit
}

var _ storage.AppenderV2 = (*appender)(nil)

// Append implements storage.AppenderV2.
func (a *appender) Append(_ storage.SeriesRef, ls labels.Labels, st, t int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AppendV2Options) (storage.SeriesRef, error) {
	b := &a.b
	s := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T), HFrom: len(b.Hist), EFrom: len(b.Exemplars)}
	if h == nil && fh == nil {
		b.T, b.V, b.ST = append(b.T, t), append(b.V, v), append(b.ST, st)
	} else {
		b.Hist = append(b.Hist, model.HistogramSample{T: t, ST: st, H: h, FH: fh})
	}
	for _, e := range o.Exemplars {
		b.Exemplars = append(b.Exemplars, model.Exemplar{T: e.Ts, Value: e.Value, Labels: model.AppendKey(nil, e.Labels)})
	}
	s.To, s.HTo, s.ETo = len(b.T), len(b.Hist), len(b.Exemplars)
	b.Series = append(b.Series, s)
	if name := o.MetricFamilyName; name != "" && !a.described[name] {
		a.described[name] = true
		b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: string(o.Metadata.Type), Help: o.Metadata.Help, Unit: o.Metadata.Unit})
	}
	if len(b.T)+len(b.Hist) < batchSamples {
		return 0, nil
	}
	return 0, a.flush()
}

// flush hands on what there is, unless that has failed before.
func (a *appender) flush() error {
	if a.failed == nil && len(a.b.Series) > 0 {
		a.failed = a.emit(&a.b)
		a.b = model.Batch{}
	}
	return a.failed
}
