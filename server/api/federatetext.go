package api

import (
	"math"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/decimal"
	"github.com/strandline-db/strandline/server/internal/openmetrics"
)

// textExposer writes the Prometheus text format. Its output is that of package expfmt, which requires several allocations per label.
type textExposer struct {
	escaping commonmodel.EscapingScheme
	external []labels.Label

	labels []byte // of the current series, each after a comma
}

// expose encodes samples that are in order of metric. It omits native histograms with exponential buckets, which the format
// cannot represent.
func (t *textExposer) expose(e *encoder, list []latest) error {
	var current family
	var name string
	for i := range list {
		x := &list[i]
		if x.h != nil && !x.h.UsesCustomBuckets() {
			continue
		}

		if next := x.family(); next != current {
			current = next
			name = t.escape(x.name)
			e.buf = appendTypeLine(e.buf, name, x.h != nil)
		}

		t.setLabels(x.labels)
		if x.h == nil {
			e.buf = t.appendSample(e.buf, name, x.v, x.t)
		} else {
			e.buf = t.appendHistogram(e.buf, name, x)
		}
		if err := e.check(); err != nil {
			return err
		}
	}
	return nil
}

func (t *textExposer) escape(name string) string {
	if openmetrics.IsMetricName(name) {
		return name
	}
	return commonmodel.EscapeName(name, t.escaping)
}

func appendTypeLine(b []byte, name string, isHistogram bool) []byte {
	b = append(b, "# TYPE "...)
	if openmetrics.IsMetricName(name) {
		b = append(b, name...)
	} else {
		b = openmetrics.AppendQuoted(b, name)
	}

	if isHistogram {
		return append(b, " histogram\n"...)
	}
	return append(b, " untyped\n"...)
}

func (t *textExposer) setLabels(ls labels.Labels) {
	t.labels = t.labels[:0]
	eachExposedLabel(ls, t.external, t.addLabel)
}

func (t *textExposer) addLabel(l labels.Label) {
	isLegacy := openmetrics.IsLabelName(l.Name)
	if !isLegacy {
		l.Name = t.escape(l.Name)
		isLegacy = openmetrics.IsLabelName(l.Name)
	}

	b := append(t.labels, ',')
	if isLegacy {
		b = append(b, l.Name...)
	} else {
		b = openmetrics.AppendQuoted(b, l.Name)
	}
	t.labels = openmetrics.AppendQuoted(append(b, '='), l.Value)
}

// appendSample appends a line with the current labels. There is always one, because every series is exposed with an instance.
func (t *textExposer) appendSample(b []byte, name string, v float64, ms int64) []byte {
	if openmetrics.IsMetricName(name) {
		b = append(b, name...)
		b = append(b, '{')
		b = append(b, t.labels[1:]...)
	} else {
		b = openmetrics.AppendQuoted(append(b, '{'), name)
		b = append(b, t.labels...)
	}

	b = appendExposedFloat(append(b, "} "...), v)
	b = decimal.AppendInt(append(b, ' '), ms)
	return append(b, '\n')
}

// appendHistogram appends the classic series of a histogram with custom buckets.
func (t *textExposer) appendHistogram(b []byte, name string, x *latest) []byte {
	seriesLabels := len(t.labels)
	appendBucket := func(bound, count float64) {
		t.addLabel(labels.Label{Name: labels.BucketLabel, Value: string(appendExposedFloat(nil, bound))})
		b = t.appendSample(b, name+"_bucket", count, x.t)
		t.labels = t.labels[:seriesLabels]
	}

	for _, bucket := range classicHistogram(x.h).Bucket {
		appendBucket(bucket.GetUpperBound(), bucket.GetCumulativeCountFloat())
	}
	appendBucket(math.Inf(1), x.h.Count) // No custom bound is +Inf.

	b = t.appendSample(b, name+"_sum", x.h.Sum, x.t)
	return t.appendSample(b, name+"_count", x.h.Count, x.t)
}

func appendExposedFloat(b []byte, v float64) []byte {
	if v == 0 { // Prometheus omits the sign.
		return append(b, '0')
	}
	return decimal.AppendGeneral(b, v)
}
