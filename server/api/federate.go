package api

import (
	"cmp"
	"context"
	"slices"
	"unsafe"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"google.golang.org/protobuf/proto"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxFamilySeries is the number of series that are converted for the encoder at a time.
const maxFamilySeries = 1000

// latest is the newest sample of a series: a float, or a histogram if there is one.
type latest struct {
	labels labels.Labels
	name   string // of the metric
	t      int64
	v      float64
	h      *histogram.FloatHistogram
}

// federate exposes the newest sample of each series that match[] selects, in the format of a scrape target.
func (a *API) federate(ctx context.Context, f *form) (*answer, error) {
	sets, err := a.q.Parser().ParseMetricSelectors(f.All("match[]"))
	if err != nil {
		return nil, badData(err)
	}
	a.q.UsedSelectors(sets...)
	format := federationFormat(f.header("Accept"))
	list, err := a.newestOf(ctx, sets)
	if err != nil {
		return nil, err
	}
	ans := &answer{kind: string(format), data: func(e *encoder) error { return a.expose(e, list, format) }}
	external := labelsSize(a.opts.ExternalLabels())
	for i := range list {
		ans.size += labelsSize(list[i].labels) + external + pointBytes + histogramSize(list[i].h)
	}
	return ans, nil
}

// expose encodes samples that are in order of metric.
func (a *API) expose(e *encoder, list []latest, format expfmt.Format) error {
	external := a.exposedExternalLabels()
	if format.FormatType() == expfmt.TypeTextPlain {
		text := textExposer{escaping: format.ToEscapingScheme(), external: external}
		return text.expose(e, list)
	}

	// A large family is encoded in several parts.
	protobuf := expfmt.NewEncoder(e, format)
	for len(list) > 0 {
		n, current := 1, list[0].family()
		for n < min(len(list), maxFamilySeries) && list[n].family() == current {
			n++
		}
		if err := protobuf.Encode(familyOf(list[:n], external)); err != nil {
			return err
		}
		if err := e.check(); err != nil {
			return err
		}
		list = list[n:]
	}
	return nil
}

// Write implements io.Writer.
func (e *encoder) Write(b []byte) (int, error) {
	e.buf = append(e.buf, b...)
	return len(b), nil
}

// newestOf returns the newest samples, in order of metric. Stale series have none.
func (a *API) newestOf(ctx context.Context, sets [][]*labels.Matcher) ([]latest, error) {
	now := a.opts.Clock.Now()
	reqs := make([]*model.SelectRequest, len(sets))
	for i, ms := range sets {
		reqs[i] = &model.SelectRequest{MinT: millis(now.Add(-a.q.Options().LookbackDelta)), MaxT: millis(now), Matchers: ms, MaxSeries: a.q.Options().MaxSeries}
	}
	filter := newSeriesFilter(ctx, len(reqs))
	defer filter.close()
	var list []latest
	cols, memory := model.Columns{Context: ctx}, budget.Meter{Read: budget.Of(ctx)}
	err := eachSeries(ctx, query.Metered(unionReader(a.r)), reqs, filter, func(_ int, s model.Series, ls labels.Labels) error {
		cols.Reset()
		if err := cmp.Or(context.Cause(ctx), s.Read(&cols)); err != nil {
			return err
		}
		x, ok := newest(&cols)
		x.name = ls.Get(commonmodel.MetricNameLabel)
		if !ok || x.name == "" {
			return nil
		}
		x.labels = ls
		list = append(list, x)
		size := int(unsafe.Sizeof(x)) + int(ls.ByteSize())
		if x.h != nil {
			size += x.h.Size()
		}
		return memory.Add(size)
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(x, y latest) int {
		if x.name != y.name {
			return cmp.Compare(x.name, y.name)
		}
		return labels.Compare(x.labels, y.labels)
	})
	return list, nil
}

func newest(c *model.Columns) (x latest, ok bool) {
	if n := len(c.T); n > 0 {
		x.t, x.v, ok = c.T[n-1], c.V[n-1], !value.IsStaleNaN(c.V[n-1])
	}
	if n := len(c.Hist); n > 0 && (len(c.T) == 0 || c.Hist[n-1].T > x.t) {
		x.t, x.h = c.Hist[n-1].T, c.Hist[n-1].Float().Copy()
		ok = !value.IsStaleNaN(x.h.Sum)
	}
	return x, ok
}

// family is what the samples of one family have in common.
type family struct {
	name string
	kind dto.MetricType
}

func (x *latest) family() family {
	switch {
	case x.h == nil:
		return family{x.name, dto.MetricType_UNTYPED}
	case x.h.CounterResetHint == histogram.GaugeType:
		return family{x.name, dto.MetricType_GAUGE_HISTOGRAM}
	}
	return family{x.name, dto.MetricType_HISTOGRAM}
}

// familyOf converts samples of one family.
func familyOf(list []latest, external []labels.Label) *dto.MetricFamily {
	of := list[0].family()
	out := &dto.MetricFamily{Name: &of.name, Type: &of.kind}
	for i := range list {
		x := &list[i]
		m := &dto.Metric{TimestampMs: &x.t}
		eachExposedLabel(x.labels, external, func(l labels.Label) {
			m.Label = append(m.Label, &dto.LabelPair{Name: &l.Name, Value: &l.Value})
		})

		switch {
		case x.h == nil:
			m.Untyped = &dto.Untyped{Value: &x.v}
		case x.h.UsesCustomBuckets():
			m.Histogram = classicHistogram(x.h)
		default:
			m.Histogram = nativeHistogram(x.h)
		}
		out.Metric = append(out.Metric, m)
	}
	return out
}

// exposedExternalLabels returns the external labels in order of name. They include an empty instance if there is none, because
// the scraper would add that of its target.
func (a *API) exposedExternalLabels() (external []labels.Label) {
	ls := a.opts.ExternalLabels()
	ls.Range(func(l labels.Label) { external = append(external, l) })
	if !ls.Has(commonmodel.InstanceLabel) {
		external = append(external, labels.Label{Name: commonmodel.InstanceLabel})
	}

	slices.SortFunc(external, func(x, y labels.Label) int { return cmp.Compare(x.Name, y.Name) })
	return external
}

// eachExposedLabel visits the labels of a series except its name, and then the external labels that it lacks.
func eachExposedLabel(ls labels.Labels, external []labels.Label, visit func(labels.Label)) {
	ls.Range(func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel {
			visit(l)
		}
	})
	for _, l := range external {
		if !ls.Has(l.Name) {
			visit(l)
		}
	}
}

func nativeHistogram(h *histogram.FloatHistogram) *dto.Histogram {
	return &dto.Histogram{
		SampleCountFloat: &h.Count, SampleSum: &h.Sum, Schema: &h.Schema, ZeroThreshold: &h.ZeroThreshold, ZeroCountFloat: &h.ZeroCount,
		PositiveSpan: spans(h.PositiveSpans), PositiveCount: h.PositiveBuckets, NegativeSpan: spans(h.NegativeSpans), NegativeCount: h.NegativeBuckets,
	}
}

func spans(list []histogram.Span) []*dto.BucketSpan {
	out := make([]*dto.BucketSpan, len(list))
	for i := range list {
		out[i] = &dto.BucketSpan{Offset: &list[i].Offset, Length: &list[i].Length}
	}
	return out
}

// classicHistogram makes cumulative buckets of custom ones.
func classicHistogram(h *histogram.FloatHistogram) *dto.Histogram {
	out := &dto.Histogram{SampleCountFloat: &h.Count, SampleSum: &h.Sum}
	it := h.PositiveBucketIterator()
	more, sum := it.Next(), 0.0
	for i := range h.CustomValues {
		for more && int(it.At().Index) <= i {
			sum += it.At().Count
			more = it.Next()
		}
		out.Bucket = append(out.Bucket, &dto.Bucket{UpperBound: &h.CustomValues[i], CumulativeCountFloat: proto.Float64(sum)})
	}
	return out
}
