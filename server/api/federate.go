package api

import (
	"bytes"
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

// expose encodes samples that are in order of metric. A large family is encoded in several parts.
func (a *API) expose(e *encoder, list []latest, format expfmt.Format) error {
	enc := expfmt.NewEncoder(e, format)
	var previous family
	for len(list) > 0 {
		n, current, start := 1, list[0].family(), len(e.buf)
		for n < min(len(list), maxFamilySeries) && list[n].family() == current {
			n++
		}
		if part := a.familyOf(list[:n], format); len(part.Metric) > 0 {
			if err := enc.Encode(part); err != nil {
				return err
			}
			if current == previous && format.FormatType() == expfmt.TypeTextPlain { // A family has only one TYPE line.
				e.buf = slices.Delete(e.buf, start, start+bytes.IndexByte(e.buf[start:], '\n')+1)
			}
			previous = current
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
		if !ok || !ls.Has(commonmodel.MetricNameLabel) {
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
		return cmp.Or(cmp.Compare(x.labels.Get(commonmodel.MetricNameLabel), y.labels.Get(commonmodel.MetricNameLabel)), labels.Compare(x.labels, y.labels))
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
	name := x.labels.Get(commonmodel.MetricNameLabel)
	switch {
	case x.h == nil:
		return family{name, dto.MetricType_UNTYPED}
	case x.h.CounterResetHint == histogram.GaugeType:
		return family{name, dto.MetricType_GAUGE_HISTOGRAM}
	}
	return family{name, dto.MetricType_HISTOGRAM}
}

// familyOf returns samples of one family, without those that the format can't carry.
func (a *API) familyOf(list []latest, format expfmt.Format) *dto.MetricFamily {
	of := list[0].family()
	out := &dto.MetricFamily{Name: &of.name, Type: &of.kind}
	for i := range list {
		x := &list[i]
		m := &dto.Metric{Label: a.exposedLabels(x.labels), TimestampMs: &x.t}
		switch {
		case x.h == nil:
			m.Untyped = &dto.Untyped{Value: &x.v}
		case x.h.UsesCustomBuckets():
			m.Histogram = classicHistogram(x.h)
		case format.FormatType() == expfmt.TypeTextPlain:
			continue
		default:
			m.Histogram = nativeHistogram(x.h)
		}
		out.Metric = append(out.Metric, m)
	}
	return out
}

// exposedLabels adds the external labels, and an empty instance where there is none: the scraper
// would put its target's.
func (a *API) exposedLabels(ls labels.Labels) []*dto.LabelPair {
	var out []*dto.LabelPair
	add := func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel {
			out = append(out, &dto.LabelPair{Name: &l.Name, Value: &l.Value})
		}
	}
	ls.Range(add)
	external := []labels.Label{}
	a.opts.ExternalLabels().Range(func(l labels.Label) { external = append(external, l) })
	if !a.opts.ExternalLabels().Has(commonmodel.InstanceLabel) {
		external = append(external, labels.Label{Name: commonmodel.InstanceLabel})
	}
	slices.SortFunc(external, func(x, y labels.Label) int { return cmp.Compare(x.Name, y.Name) })
	for _, l := range external {
		if !ls.Has(l.Name) {
			add(l)
		}
	}
	return out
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
