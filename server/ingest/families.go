package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/strandline-db/strandline/server/internal/protohistogram"
	"github.com/strandline-db/strandline/server/internal/starttime"
	"github.com/strandline-db/strandline/shard/model"
)

// Decoding a Metric message of empty buckets or exemplars takes this much memory per byte, and is
// charged as this much expansion per byte.
const (
	metricMemoryPerByte = 96
	metricCostPerByte   = 16
)

// Field numbers of io.prometheus.client.MetricFamily.
const (
	familyName = iota + 1
	familyHelp
	familyType
	familyMetric
	familyUnit
)

var errInvalidProtobuf = fmt.Errorf("%w: invalid or truncated protobuf; expected length-delimited MetricFamily messages", ErrMalformed)

// parseFamilies parses the protobuf exposition format. It produces the series that Prometheus scrapes
// if both native and classic histograms are enabled.
//
// The parser in Prometheus' textparse package cannot be used on untrusted input: it recurses once per
// empty family, and it compacts histograms in quadratic time.
func parseFamilies(body []byte, defaultTS int64, out *textBatch) error {
	if err := out.budget.reserve(min(textMemoryPerByte*int64(len(body)), maxTextMemory)); err != nil {
		return err
	}
	p := familyParser{out: out, defaultTS: defaultTS}
	for i := 0; i < len(body); {
		from, to := span(body, i)
		if to < 0 {
			return errInvalidProtobuf
		}
		if err := p.parseFamily(body[from:to]); err != nil {
			return err
		}
		i = to
	}
	return out.finish()
}

// familyParser decodes one Metric message at a time, so its memory does not depend on a family's size.
type familyParser struct {
	out       *textBatch
	defaultTS int64
	reserved  int64 // for decoding the largest metric

	name       string // of the current family
	seriesName []byte // the metric name of the current series

	// The current metric.
	labels []labels.Label
	size   int // of labels
	t      int64
}

func (p *familyParser) parseFamily(b []byte) error {
	var m model.Metadata
	var typ dto.MetricType
	f := fields{b: b}
	for f.next() {
		switch {
		case f.num == familyName && f.is(typeBytes):
			m.Metric = view(f.data)
		case f.num == familyHelp && f.is(typeBytes):
			m.Help = view(f.data)
		case f.num == familyType && f.is(typeVarint):
			typ = dto.MetricType(f.v)
		case f.num == familyUnit && f.is(typeBytes):
			m.Unit = view(f.data)
		}
	}
	if m.Type = familyTypeName(typ); f.bad || m.Type == "" || m.Metric == "" {
		return errInvalidProtobuf
	}
	if p.name = m.Metric; len(p.name) > model.MaxLabels {
		return fmt.Errorf("%w: a metric name is longer than %d bytes", ErrTooLarge, model.MaxLabels)
	}
	if err := p.out.addMetadata(m); err != nil {
		return err
	}
	for f := (fields{b: b}); f.next(); {
		if f.num != familyMetric {
			continue
		}
		if !f.is(typeBytes) {
			return errInvalidProtobuf
		}
		if err := p.parseMetric(f.data, typ); err != nil {
			return err
		}
	}
	return nil
}

// familyTypeName returns the type in metric metadata, or "" if typ is invalid.
func familyTypeName(typ dto.MetricType) string {
	switch typ {
	case dto.MetricType_COUNTER:
		return "counter"
	case dto.MetricType_GAUGE:
		return "gauge"
	case dto.MetricType_SUMMARY:
		return "summary"
	case dto.MetricType_UNTYPED:
		return "unknown"
	case dto.MetricType_HISTOGRAM:
		return "histogram"
	case dto.MetricType_GAUGE_HISTOGRAM:
		return "gaugehistogram"
	}
	return ""
}

func (p *familyParser) parseMetric(b []byte, typ dto.MetricType) error {
	if err := p.out.budget.grow(&p.reserved, metricMemoryPerByte*int64(len(b))); err != nil {
		return err
	}
	if err := p.out.budget.expand(costRecord + metricCostPerByte*int64(len(b))); err != nil {
		return err
	}
	var m dto.Metric
	if err := proto.Unmarshal(b, &m); err != nil {
		return p.malformed(err)
	}
	if p.labels, p.size = labelPairs(p.labels[:0], m.Label); p.size > model.MaxLabels {
		return fmt.Errorf("%w: metric %.100q: the labels are longer than %d bytes", ErrTooLarge, p.name, model.MaxLabels)
	}
	if p.t = cmp.Or(m.GetTimestampMs(), p.defaultTS); p.t >= farthest || p.t <= -farthest {
		return p.malformed(fmt.Errorf("timestamp %d is out of range: expected milliseconds", p.t))
	}
	switch {
	case typ == dto.MetricType_COUNTER && m.Counter != nil:
		return p.addFloat("", m.Counter.GetValue(), m.Counter.CreatedTimestamp, m.Counter.Exemplar)
	case typ == dto.MetricType_GAUGE && m.Gauge != nil:
		return p.addFloat("", m.Gauge.GetValue(), nil, nil)
	case typ == dto.MetricType_UNTYPED && m.Untyped != nil:
		return p.addFloat("", m.Untyped.GetValue(), nil, nil)
	case typ == dto.MetricType_SUMMARY && m.Summary != nil:
		return p.addSummary(m.Summary)
	case typ == dto.MetricType_HISTOGRAM && m.Histogram != nil:
		return p.addHistogram(m.Histogram, histogram.UnknownCounterReset)
	case typ == dto.MetricType_GAUGE_HISTOGRAM && m.Histogram != nil:
		return p.addHistogram(m.Histogram, histogram.GaugeType)
	}
	return p.malformed(errors.New("a metric has no value of the family's type, " + familyTypeName(typ)))
}

func (p *familyParser) malformed(err error) error {
	return fmt.Errorf("%w: metric %.100q: %w", ErrMalformed, p.name, err)
}

// labelPairs appends pairs to dst, and returns their size.
func labelPairs(dst []labels.Label, pairs []*dto.LabelPair) (_ []labels.Label, size int) {
	for _, l := range pairs {
		dst = append(dst, labels.Label{Name: l.GetName(), Value: l.GetValue()})
		size += labelSize(l.GetName(), l.GetValue())
	}
	return dst, size
}

func (p *familyParser) addSummary(s *dto.Summary) error {
	for _, q := range s.Quantile {
		quantile := labels.Label{Name: "quantile", Value: labels.FormatOpenMetricsFloat(q.GetQuantile())}
		if err := p.addFloat("", q.GetValue(), s.CreatedTimestamp, nil, quantile); err != nil {
			return err
		}
	}
	return p.addTotals(s.GetSampleSum(), float64(s.GetSampleCount()), s.CreatedTimestamp)
}

func (p *familyParser) addTotals(sum, count float64, created *timestamppb.Timestamp) error {
	if err := p.addFloat("_sum", sum, created, nil); err != nil {
		return err
	}
	return p.addFloat("_count", count, created, nil)
}

// addHistogram adds a native histogram, the series of a classic one, or both.
func (p *familyParser) addHistogram(h *dto.Histogram, hint histogram.CounterResetHint) error {
	if protohistogram.IsNative(h) {
		if err := p.addNativeHistogram(h, hint); err != nil || len(h.Bucket) == 0 {
			return err
		}
	}
	for _, b := range protohistogram.ClassicBuckets(h) {
		le := labels.Label{Name: labels.BucketLabel, Value: labels.FormatOpenMetricsFloat(b.GetUpperBound())}
		if err := p.addFloat("_bucket", protohistogram.BucketCount(b), h.CreatedTimestamp, b.Exemplar, le); err != nil {
			return err
		}
	}
	return p.addTotals(h.GetSampleSum(), protohistogram.Count(h), h.CreatedTimestamp)
}

func (p *familyParser) addNativeHistogram(h *dto.Histogram, hint histogram.CounterResetHint) error {
	s := protohistogram.Native(h, hint)
	s.T = p.t
	s.ST = starttime.FromProtobuf(h.CreatedTimestamp)
	if err := validate(&s); err != nil {
		p.out.keys.build(&p.out.key, p.series(""))
		p.out.reject(p.out.key.bytes, errHistogram(&s, err))
		return p.out.budget.expand(int64(costRejection + len(p.name)))
	}
	if ok, err := p.begin(""); !ok {
		return err
	}
	p.out.d.batch.Hist = append(p.out.d.batch.Hist, s)
	p.out.size += costHistogram + 8*(len(h.PositiveSpan)+len(h.NegativeSpan)+len(h.PositiveDelta)+len(h.NegativeDelta)+len(h.PositiveCount)+len(h.NegativeCount))
	for _, e := range h.Exemplars {
		p.addExemplar(e)
	}
	return p.out.end()
}

func millisecondsOf(t *timestamppb.Timestamp) int64 {
	return t.GetSeconds()*1000 + int64(t.GetNanos())/1e6
}

// series returns the labels of one series of the current metric. They are valid until the next call.
func (p *familyParser) series(suffix string, extra ...labels.Label) []labels.Label {
	p.seriesName = append(p.seriesName[:0], p.name...)
	p.seriesName = append(p.seriesName, suffix...)

	p.labels = slices.Grow(p.labels, len(extra)+1)
	return append(append(p.labels, extra...), labels.Label{Name: metricName, Value: view(p.seriesName)})
}

func (p *familyParser) begin(suffix string, extra ...labels.Label) (ok bool, err error) {
	if err := p.out.budget.expand(int64(costRecord + len(p.name) + p.size)); err != nil {
		return false, err
	}
	return p.out.begin(p.series(suffix, extra...))
}

func (p *familyParser) addFloat(suffix string, v float64, created *timestamppb.Timestamp, e *dto.Exemplar, extra ...labels.Label) error {
	if ok, err := p.begin(suffix, extra...); !ok {
		return err
	}
	p.out.d.add(p.t, math.Float64bits(v), starttime.FromProtobuf(created))
	if e != nil {
		p.addExemplar(e)
	}
	return p.out.end()
}

func (p *familyParser) addExemplar(e *dto.Exemplar) {
	ls, size := labelPairs(nil, e.Label)
	key := exemplarKey(ls)
	b := &p.out.d.batch
	b.Exemplars = append(b.Exemplars, model.Exemplar{T: cmp.Or(millisecondsOf(e.Timestamp), p.t), Value: e.GetValue(), Labels: key})
	p.out.size += size
}
