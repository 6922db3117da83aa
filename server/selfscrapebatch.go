package server

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	dto "github.com/prometheus/client_model/go"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/protohistogram"
	"github.com/strandline-db/strandline/server/internal/starttime"
	"github.com/strandline-db/strandline/shard/model"
)

// familyBatch converts metric families to the series that Prometheus scrapes if both native and classic histograms
// are enabled.
type familyBatch struct {
	model.Batch
	t       int64         // of the metrics that have no timestamp
	target  labels.Labels // added to each series
	builder *labels.Builder
	// tracked has the series that get a stale marker when they end. As in Prometheus, those with their own
	// timestamps do not.
	tracked seriesKeys
	err     error // of the omitted histograms
}

func newFamilyBatch(t int64, target labels.Labels) *familyBatch {
	return &familyBatch{t: t, target: target, builder: labels.NewBuilder(labels.EmptyLabels()), tracked: seriesKeys{}}
}

func (b *familyBatch) addFamily(f *dto.MetricFamily) {
	name := f.GetName()
	b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: metadataType(f.GetType()), Help: f.GetHelp(), Unit: f.GetUnit()})
	for _, m := range f.GetMetric() {
		switch {
		case m.Counter != nil:
			b.addFloat(name, m, m.Counter.GetValue())
		case m.Gauge != nil:
			b.addFloat(name, m, m.Gauge.GetValue())
		case m.Untyped != nil:
			b.addFloat(name, m, m.Untyped.GetValue())
		case m.Summary != nil:
			b.addSummary(name, m)
		case m.Histogram != nil:
			b.addNativeHistogram(f, m)
			b.addClassicHistogram(name, m)
		}
	}
}

func metadataType(t dto.MetricType) string {
	if t == dto.MetricType_UNTYPED {
		return "unknown"
	}
	return strings.ToLower(strings.ReplaceAll(t.String(), "_", ""))
}

func (b *familyBatch) addSummary(name string, m *dto.Metric) {
	for _, q := range m.Summary.GetQuantile() {
		b.addFloat(name, m, q.GetValue(), labels.Label{Name: "quantile", Value: labels.FormatOpenMetricsFloat(q.GetQuantile())})
	}
	b.addFloat(name+"_sum", m, m.Summary.GetSampleSum())
	b.addFloat(name+"_count", m, float64(m.Summary.GetSampleCount()))
}

func (b *familyBatch) addClassicHistogram(name string, m *dto.Metric) {
	buckets := protohistogram.ClassicBuckets(m.Histogram)
	if buckets == nil {
		return
	}
	for _, bucket := range buckets {
		le := labels.Label{Name: labels.BucketLabel, Value: labels.FormatOpenMetricsFloat(bucket.GetUpperBound())}
		b.addFloat(name+"_bucket", m, protohistogram.BucketCount(bucket), le)
	}
	b.addFloat(name+"_sum", m, m.Histogram.GetSampleSum())
	b.addFloat(name+"_count", m, protohistogram.Count(m.Histogram))
}

func (b *familyBatch) addNativeHistogram(f *dto.MetricFamily, m *dto.Metric) {
	if !protohistogram.IsNative(m.Histogram) {
		return
	}
	hint := histogram.UnknownCounterReset
	if f.GetType() == dto.MetricType_GAUGE_HISTOGRAM {
		hint = histogram.GaugeType
	}
	sample := protohistogram.Native(m.Histogram, hint)
	if err := validateHistogram(sample); err != nil {
		b.err = errors.Join(b.err, fmt.Errorf("native histogram %s: %w", f.GetName(), err))
		return
	}
	sample.T = b.timestamp(m)
	sample.ST = storedStart(m)
	n := len(b.Hist)
	b.Hist = append(b.Hist, sample)
	b.addSeries(m, model.BatchSeries{Key: b.key(f.GetName(), m), From: len(b.T), To: len(b.T), HFrom: n, HTo: n + 1})
}

func validateHistogram(s model.HistogramSample) error {
	if s.H != nil {
		return s.H.Validate()
	}
	return s.FH.Validate()
}

// addFloat adds one sample. m supplies its labels and timestamps, and may be nil.
func (b *familyBatch) addFloat(name string, m *dto.Metric, v float64, extra ...labels.Label) {
	n := len(b.T)
	b.T = append(b.T, b.timestamp(m))
	b.V = append(b.V, v)
	b.ST = append(b.ST, storedStart(m))
	b.addSeries(m, model.BatchSeries{Key: b.key(name, m, extra...), From: n, To: n + 1})
}

func (b *familyBatch) addSeries(m *dto.Metric, s model.BatchSeries) {
	b.Series = append(b.Series, s)
	if m.GetTimestampMs() == 0 {
		b.tracked[string(s.Key)] = true
	}
}

func (b *familyBatch) timestamp(m *dto.Metric) int64 {
	if t := m.GetTimestampMs(); t != 0 {
		return t
	}
	return b.t
}

// storedStart returns the start timestamp that a metric declares, as it is stored, or 0. m may be nil.
func storedStart(m *dto.Metric) int64 {
	created := cmp.Or(m.GetCounter().GetCreatedTimestamp(), m.GetSummary().GetCreatedTimestamp(), m.GetHistogram().GetCreatedTimestamp())
	return starttime.FromProtobuf(created)
}

// key returns the key of a series. As in Prometheus, a label of m that the target also has gets the prefix "exported_".
func (b *familyBatch) key(name string, m *dto.Metric, extra ...labels.Label) []byte {
	b.builder.Reset(labels.EmptyLabels())
	for _, l := range m.GetLabel() {
		b.builder.Set(l.GetName(), l.GetValue())
	}
	b.target.Range(func(l labels.Label) {
		if value := b.builder.Get(l.Name); value != "" {
			renamed := l.Name
			for b.builder.Get(renamed) != "" {
				renamed = commonmodel.ExportedLabelPrefix + renamed
			}
			b.builder.Set(renamed, value)
		}
		b.builder.Set(l.Name, l.Value)
	})
	for _, l := range extra {
		b.builder.Set(l.Name, l.Value)
	}
	b.builder.Set(commonmodel.MetricNameLabel, name)
	return model.AppendKey(nil, b.builder.Labels())
}
