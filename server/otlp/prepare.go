package otlp

import (
	"errors"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// labelOverhead is the approximate size of a label without its name and value, in bytes.
	labelOverhead = 8
	// sampleOverhead is the approximate size of a sample and its le or quantile label, in bytes.
	sampleOverhead = 64
	// maxExemplarAttributes is a size in bytes above which attributes certainly exceed the 128
	// characters that the translator keeps of an exemplar's labels.
	maxExemplarAttributes = 4 << 10
)

// point is a data point that is passed to the translator.
type point struct {
	start, t int64 // milliseconds
	appended bool  // the translator has produced a sample of it
	rejected bool  // at least one of its samples was not stored
	metric   string
	// delta is 0 unless the point is a delta. Deltas can be added if it is equal, which for classic
	// histograms means that they have the same buckets.
	delta  uint64
	origin uint64 // a hash of its resource and start timestamp, and for a delta also of its timestamp and labels
	probe  bool   // its series is checked for other senders, which is done for one point per metric
	into   *point // the earlier point whose samples include this one, if any
}

// plan lists the data points of a request.
//
// The translator does not report which point a sample comes from, and it generates a target_info
// sample every 150 seconds between a resource's first and last timestamp, even if they are decades
// apart. prepare therefore moves the timestamps into the plan and puts indexes in their place: the
// start timestamp is 1 + the index in points, and the timestamp is the index in resources. The
// translator then generates one target_info sample per resource, with a start timestamp of 0.
type plan struct {
	defaultTS int64 // milliseconds, for points without a timestamp; they are invalid unless it is positive
	seed      maphash.Seed
	resource  uint64 // hash of the attributes of the current resource
	points    []point
	resources []int // per resource, the index of its first point; then len(points)
	removed   int   // invalid points, which are not in points
	firstErr  error // why the first of them is invalid
	expansion int64 // the approximate size of all samples with their labels
}

// dataPoint is what all kinds of data points have in common.
type dataPoint interface {
	Attributes() pcommon.Map
	Flags() pmetric.DataPointFlags
	StartTimestamp() pcommon.Timestamp
	SetStartTimestamp(pcommon.Timestamp)
	Timestamp() pcommon.Timestamp
	SetTimestamp(pcommon.Timestamp)
}

var (
	errNoTimestamp  = errors.New("the data point has no timestamp (time_unix_nano)")
	errTemporality  = errors.New("invalid temporality: aggregation_temporality must be cumulative or delta")
	errNoValue      = errors.New("the data point has no value (as_double or as_int)")
	errNoType       = errors.New("the metric has no gauge, sum, histogram, exponential_histogram or summary")
	errUntranslated = errors.New("the data point cannot be translated to a sample")
	errLabelSize    = fmt.Errorf("the name and the attributes are longer than %d bytes", model.MaxLabels)
	errEmptyKey     = errors.New("an attribute has an empty key")
	errScale        = fmt.Errorf("the scale of an exponential histogram must be at least %d", histogram.ExponentialSchemaMin)
)

// prepare removes the invalid data points from md and returns the plan of the others. The resource
// attributes in shared become labels of every series of their resource.
func prepare(md pmetric.Metrics, shared map[string]bool, seed maphash.Seed, defaultTS int64) *plan {
	p := &plan{defaultTS: defaultTS, seed: seed}
	md.ResourceMetrics().RemoveIf(func(rm pmetric.ResourceMetrics) bool {
		attributes := rm.Resource().Attributes()
		size, sharedSize := mapSize(attributes), int64(0)
		p.resource = 0
		for key, v := range attributes.All() {
			if size <= model.MaxLabels {
				p.resource += maphash.Comparable(seed, [2]string{key, v.AsString()})
			}
			if shared[key] {
				sharedSize += labelOverhead + int64(len(key)) + valueSize(v)
			}
		}
		if size > model.MaxLabels { // target_info cannot be built, so reject the points.
			sharedSize = size
		}
		first := len(p.points)
		for _, sm := range rm.ScopeMetrics().All() {
			sm.Metrics().RemoveIf(func(m pmetric.Metric) bool { return !p.addMetric(m, sharedSize) })
		}
		if len(p.points) == first {
			return true
		}
		p.resources = append(p.resources, first)
		p.expansion += labelWork(attributes.Len(), size)
		return false
	})
	p.resources = append(p.resources, len(p.points))
	return p
}

// addMetric adds the valid data points of m and removes the others. It reports whether any are left.
func (p *plan) addMetric(m pmetric.Metric, sharedSize int64) bool {
	first := len(p.points)
	sharedSize += int64(len(m.Name()) + len(m.Unit()))
	var temporality pmetric.AggregationTemporality
	remove := func(dp dataPoint, samples int, invalid error) bool {
		if n, ok := dp.(pmetric.NumberDataPoint); ok && invalid == nil && n.ValueType() == pmetric.NumberDataPointValueTypeEmpty && !n.Flags().NoRecordedValue() {
			invalid = errNoValue // The translator would store 0.
		}
		if invalid == nil {
			invalid = p.addPoint(dp, point{metric: m.Name(), delta: p.deltaKind(temporality, dp), probe: len(p.points) == first}, samples, sharedSize)
		}
		if invalid == nil {
			return false
		}
		if p.removed++; p.firstErr == nil {
			p.firstErr = fmt.Errorf("metric %.200q: %w", m.Name(), invalid)
		}
		return true
	}
	switch m.Type() {
	case pmetric.MetricTypeEmpty:
		remove(nil, 0, errNoType)
	case pmetric.MetricTypeGauge:
		m.Gauge().DataPoints().RemoveIf(func(dp pmetric.NumberDataPoint) bool { return remove(dp, 1, nil) })
	case pmetric.MetricTypeSum:
		temporality = m.Sum().AggregationTemporality()
		invalid := checkTemporality(temporality)
		m.Sum().DataPoints().RemoveIf(func(dp pmetric.NumberDataPoint) bool {
			cleanExemplars(dp.Exemplars())
			return remove(dp, 1, invalid)
		})
	case pmetric.MetricTypeHistogram:
		temporality = m.Histogram().AggregationTemporality()
		invalid := checkTemporality(temporality)
		m.Histogram().DataPoints().RemoveIf(func(dp pmetric.HistogramDataPoint) bool {
			cleanExemplars(dp.Exemplars())
			return remove(dp, 3+dp.ExplicitBounds().Len(), invalid)
		})
	case pmetric.MetricTypeExponentialHistogram:
		temporality = m.ExponentialHistogram().AggregationTemporality()
		invalid := checkTemporality(temporality)
		m.ExponentialHistogram().DataPoints().RemoveIf(func(dp pmetric.ExponentialHistogramDataPoint) bool {
			if dp.Scale() < histogram.ExponentialSchemaMin {
				return remove(dp, 1, errScale)
			}
			cleanExemplars(dp.Exemplars())
			return remove(dp, 1, invalid)
		})
	case pmetric.MetricTypeSummary:
		m.Summary().DataPoints().RemoveIf(func(dp pmetric.SummaryDataPoint) bool { return remove(dp, 2+dp.QuantileValues().Len(), nil) })
	}
	return len(p.points) > first
}

// deltaKind returns the value of point.delta.
func (p *plan) deltaKind(temporality pmetric.AggregationTemporality, dp dataPoint) (kind uint64) {
	if temporality != pmetric.AggregationTemporalityDelta || dp.Flags().NoRecordedValue() {
		return 0
	}
	if h, ok := dp.(pmetric.HistogramDataPoint); ok {
		for _, bound := range h.ExplicitBounds().All() {
			kind += maphash.Comparable(p.seed, bound)
		}
	}
	return kind | 1
}

// addPoint completes x for a data point that is translated to the given number of samples, and adds it.
// If the data point is invalid, it returns the reason.
func (p *plan) addPoint(dp dataPoint, x point, samples int, sharedSize int64) error {
	attributes := dp.Attributes()
	size := mapSize(attributes)
	_, emptyKey := attributes.Get("")
	switch {
	case dp.Timestamp() == 0 && p.defaultTS <= 0:
		return errNoTimestamp
	case sharedSize+size > model.MaxLabels:
		return errLabelSize
	case emptyKey:
		return errEmptyKey
	}
	if err := checkUnit(dp.Timestamp()); err != nil {
		return err
	}
	const ms = pcommon.Timestamp(time.Millisecond)
	p.expansion += int64(samples)*(sampleOverhead+sharedSize+size) + labelWork(attributes.Len(), size)
	if x.start, x.t = int64(dp.StartTimestamp())/int64(ms), p.defaultTS; dp.Timestamp() != 0 {
		x.t = int64(dp.Timestamp()) / int64(ms)
	}
	x.origin = maphash.Comparable(p.seed, [3]uint64{p.resource, uint64(dp.StartTimestamp()), uint64(dp.Timestamp()) * min(x.delta, 1)})
	p.points = append(p.points, x)
	dp.SetStartTimestamp(pcommon.Timestamp(len(p.points)) * ms)
	dp.SetTimestamp(pcommon.Timestamp(len(p.resources)) * ms)
	return nil
}

// checkUnit rejects a timestamp that is plausible only in a unit other than nanoseconds.
func checkUnit(t pcommon.Timestamp) error {
	if t >= 1e18 { // after 2001; this avoids reading the clock for valid points
		return nil
	}
	if unit, ok := ingest.LikelyPrecision(int64(t)); ok {
		name := map[time.Duration]string{time.Second: "seconds", time.Millisecond: "milliseconds", time.Microsecond: "microseconds"}[unit]
		return fmt.Errorf("timestamp %d has the wrong precision: time_unix_nano must be in nanoseconds, but it looks like %s", uint64(t), name)
	}
	return nil
}

func checkTemporality(t pmetric.AggregationTemporality) error {
	if t != pmetric.AggregationTemporalityCumulative && t != pmetric.AggregationTemporalityDelta {
		return errTemporality
	}
	return nil
}

// cleanExemplars removes exemplars without a value, which would make the translator skip the rest of
// the metric, and attributes that it would format only to discard them.
func cleanExemplars(exemplars pmetric.ExemplarSlice) {
	exemplars.RemoveIf(func(e pmetric.Exemplar) bool {
		if mapSize(e.FilteredAttributes()) > maxExemplarAttributes {
			e.FilteredAttributes().Clear()
		}
		return e.ValueType() == pmetric.ExemplarValueTypeEmpty
	})
}

// labelWork is the cost of converting n attributes of the given total size to labels. It is quadratic,
// because the translator compares each name with all earlier ones and concatenates the values of equal names.
func labelWork(n int, size int64) int64 { return int64(n) * size / 16 }

// mapSize returns the approximate size of attributes as labels.
func mapSize(m pcommon.Map) (size int64) {
	for key, v := range m.All() {
		size += labelOverhead + int64(len(key)) + valueSize(v)
	}
	return size
}

func valueSize(v pcommon.Value) (size int64) {
	switch v.Type() {
	case pcommon.ValueTypeStr:
		return int64(len(v.Str()))
	case pcommon.ValueTypeBytes:
		return int64(v.Bytes().Len())
	case pcommon.ValueTypeMap:
		return mapSize(v.Map())
	case pcommon.ValueTypeSlice:
		for _, element := range v.Slice().All() {
			size += labelOverhead + valueSize(element)
		}
		return size
	}
	return labelOverhead
}
