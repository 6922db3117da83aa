package otlp

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unicode/utf8"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/storage/remote/otlptranslator/prometheusremotewrite"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// recording has one line for each sample, each series' exemplars and each metric's metadata.
type recording struct {
	storage.AppenderTransaction
	lines     []string
	described map[description]bool
}

func (r *recording) sample(key []byte, start, t int64, v float64, h *histogram.Histogram) {
	line := fmt.Sprintf("%q %d %d %x", key, temporality.Start(start), t, math.Float64bits(v))
	if h != nil {
		line += fmt.Sprint(*h, math.Float64bits(h.Sum))
	}
	r.lines = append(r.lines, line)
}

func (r *recording) exemplars(key []byte, all []model.Exemplar) {
	if len(all) > 0 {
		r.lines = append(r.lines, fmt.Sprintf("%q exemplars %v", key, all))
	}
}

func (r *recording) metadata(m model.Metadata) { r.lines = append(r.lines, fmt.Sprintf("%q", m)) }

// take returns the sorted lines, and starts a new recording.
func (r *recording) take() []string {
	lines := r.lines
	r.lines = nil
	slices.Sort(lines)
	return slices.Compact(lines)
}

// Append records the output of Prometheus' translator.
func (r *recording) Append(_ storage.SeriesRef, ls labels.Labels, start, t int64, v float64,
	h *histogram.Histogram, _ *histogram.FloatHistogram, o storage.AppendV2Options,
) (storage.SeriesRef, error) {
	key := model.AppendKey(nil, ls)
	r.sample(key, start, t, v, h)
	var exemplars []model.Exemplar
	for _, e := range o.Exemplars {
		exemplars = append(exemplars, model.Exemplar{T: e.Ts, Value: e.Value, Labels: model.AppendKey(nil, e.Labels)})
	}
	r.exemplars(key, exemplars)
	name := o.MetricFamilyName
	if key := (description{name, o.Metadata.Type == temporality.UnknownType}); !r.described[key] {
		r.described[key] = true
		kind := string(o.Metadata.Type)
		if key.delta {
			kind = temporality.DeltaType
		}
		r.metadata(model.Metadata{Metric: name, Type: kind, Help: o.Metadata.Help, Unit: o.Metadata.Unit})
	}
	return 0, nil
}

// batch records the output of a Handler.
func (r *recording) batch(b *model.Batch) error {
	for _, s := range b.Series {
		for i := s.From; i < s.To; i++ {
			r.sample(s.Key, b.ST[i], b.T[i], b.V[i], nil)
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			r.sample(s.Key, h.ST, h.T, 0, h.H)
		}
		r.exemplars(s.Key, b.Exemplars[s.EFrom:s.ETo])
	}
	for _, m := range b.Metadata {
		r.metadata(m)
	}
	return nil
}

func translateAsPrometheus(t *testing.T, md pmetric.Metrics, c config.OTLPConfig) []string {
	r := &recording{described: map[description]bool{}}
	_, err := prometheusremotewrite.NewPrometheusConverter(r).FromMetrics(t.Context(), md, prometheusremotewrite.Settings{
		AddMetricSuffixes:                    c.TranslationStrategy.ShouldAddSuffixes(),
		AllowUTF8:                            !c.TranslationStrategy.ShouldEscape(),
		PromoteResourceAttributes:            prometheusremotewrite.NewPromoteResourceAttributes(c),
		KeepIdentifyingResourceAttributes:    c.KeepIdentifyingResourceAttributes,
		ConvertHistogramsToNHCB:              c.ConvertHistogramsToNHCB,
		PromoteScopeMetadata:                 c.PromoteScopeMetadata,
		AllowDeltaTemporality:                true,
		LabelNameUnderscoreSanitization:      c.LabelNameUnderscoreSanitization,
		LabelNamePreserveMultipleUnderscores: c.LabelNamePreserveMultipleUnderscores,
	})
	require.NoError(t, err)
	return r.take()
}

// comparison sends requests to one Handler, so that any state that a request leaves behind affects the next.
type comparison struct {
	handler *Handler
	got     recording
}

func newComparison(t testing.TB) *comparison {
	c := &comparison{}
	in, err := ingest.New(appendFunc(c.got.batch), nil)
	require.NoError(t, err)
	c.handler = New(in, nil)
	return c
}

// send returns what the Handler stores of a request, and whether it has accepted all data points.
func (c *comparison) send(t *testing.T, kind string, body []byte) (lines []string, complete bool) {
	ctx := jsonRequest("", body)
	ctx.Request.Header.SetContentType(kind)
	routingtest.Serve(ctx, c.handler)
	require.Contains(t, []int{200, 400, 413}, ctx.Response.StatusCode())
	complete = ctx.Response.StatusCode() == 200 && !bytes.Contains(ctx.Response.Body(), []byte("data points were rejected"))
	return c.got.take(), complete
}

// check compares the translations of a generated request, as protobuf and as JSON.
func (c *comparison) check(t *testing.T, seed uint64, settings config.OTLPConfig) {
	md := (&generator{Rand: rand.New(rand.NewPCG(seed, 0))}).request()
	removeGaugeExemplars(md)
	if settings.ConvertHistogramsToNHCB {
		removeInfiniteBounds(md)
	}
	c.handler.Configure(settings)
	for kind, marshaler := range map[string]pmetric.Marshaler{typeProtobuf: &pmetric.ProtoMarshaler{}, typeJSON: &pmetric.JSONMarshaler{}} {
		body, err := marshaler.MarshalMetrics(md)
		require.NoError(t, err)
		want := translateAsPrometheus(t, decodeAsCollector(t, kind, body), settings)
		got, complete := c.send(t, kind, body)
		require.Equal(t, want, got, "seed %d, %s, %+v", seed, kind, settings)
		require.True(t, complete, "seed %d: all points are accepted", seed)
	}
}

func decodeAsCollector(t *testing.T, kind string, body []byte) pmetric.Metrics {
	var u pmetric.Unmarshaler = &pmetric.ProtoUnmarshaler{}
	if kind == typeJSON {
		u = &pmetric.JSONUnmarshaler{}
	}
	md, err := u.UnmarshalMetrics(body)
	require.NoError(t, err)
	return md
}

// removeGaugeExemplars removes the exemplars that Prometheus discards. See TestGaugeExemplarsAreStored.
func removeGaugeExemplars(md pmetric.Metrics) {
	for _, r := range md.ResourceMetrics().All() {
		for _, s := range r.ScopeMetrics().All() {
			for _, m := range s.Metrics().All() {
				if m.Type() != pmetric.MetricTypeGauge {
					continue
				}
				for _, p := range m.Gauge().DataPoints().All() {
					p.Exemplars().RemoveIf(func(pmetric.Exemplar) bool { return true })
				}
			}
		}
	}
}

// removeInfiniteBounds replaces the bounds that a native histogram cannot have.
func removeInfiniteBounds(md pmetric.Metrics) {
	for _, r := range md.ResourceMetrics().All() {
		for _, s := range r.ScopeMetrics().All() {
			for _, m := range s.Metrics().All() {
				if m.Type() != pmetric.MetricTypeHistogram {
					continue
				}
				for _, p := range m.Histogram().DataPoints().All() {
					for i, bound := range p.ExplicitBounds().All() {
						p.ExplicitBounds().SetAt(i, min(bound, math.MaxFloat64))
					}
				}
			}
		}
	}
}

//tier:long
func TestEverySettingTranslatesAsPrometheus(t *testing.T) {
	c := newComparison(t)
	for i, settings := range everySetting() {
		c.check(t, uint64(i), settings)
	}
}

func FuzzTranslation(f *testing.F) {
	f.Add(uint64(1000), uint16(24))
	c, all := newComparison(f), everySetting()
	f.Fuzz(func(t *testing.T, seed uint64, settings uint16) { c.check(t, seed, all[int(settings)%len(all)]) })
}

// FuzzJSON checks that a body has the same result as the protobuf that the Collector's library makes of it.
func FuzzJSON(f *testing.F) {
	f.Add([]byte(export))
	f.Add([]byte(request(`{"name":"\u00e9\ud83d\ude00","sum":{"aggregation_temporality":"AGGREGATION_TEMPORALITY_DELTA","is_monotonic":true,
		"data_points":[{"time_unix_nano":1700000000000000000,"as_double":"-Infinity"}]}}`)))
	c := newComparison(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		got, complete := c.send(t, typeJSON, body)
		if !complete || !isPlainJSON(body) {
			return
		}
		md, err := new(pmetric.JSONUnmarshaler).UnmarshalMetrics(body)
		if err != nil { // It accepts null in fewer places.
			return
		}
		wire, err := new(pmetric.ProtoMarshaler).MarshalMetrics(md)
		require.NoError(t, err)
		want, _ := c.send(t, typeProtobuf, wire)
		require.Equal(t, want, got)
	})
}

// isPlainJSON reports whether body is one document of valid UTF-8 without null or repeated names, whose
// meaning is not defined.
func isPlainJSON(body []byte) bool {
	if !utf8.Valid(body) || !json.Valid(body) || bytes.Contains(body, []byte("null")) {
		return false
	}
	var generic map[string]any
	return yaml.Unmarshal(body, &generic) == nil // Unlike the JSON decoder, it rejects repeated names.
}

// The fields of a protobuf message can be in any order, and repeated numbers need not be packed.
func TestFieldOrder(t *testing.T) {
	c := newComparison(t)
	for seed := range uint64(50) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		body, err := new(pmetric.JSONMarshaler).MarshalMetrics(g.request())
		require.NoError(t, err)
		want, _ := c.send(t, typeJSON, body)
		var generic any
		require.NoError(t, json.Unmarshal(body, &generic))
		sorted, err := json.MarshalIndent(generic, "", " ") // The transcoder keeps the alphabetical order.
		require.NoError(t, err)
		got, _ := c.send(t, typeJSON, sorted)
		require.Equal(t, want, got, "seed %d", seed)
	}
}
