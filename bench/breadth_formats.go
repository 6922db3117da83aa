package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/gzip"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
)

// sampleGrid is the content of a write request: a sample of each series at each time.
type sampleGrid struct {
	series []labels.Labels
	times  []int64 // milliseconds
}

// gridEncoder returns the body of a write request.
type gridEncoder func(sampleGrid) ([]byte, error)

// serviceMetrics is the number of metrics of each pod in serviceSeries.
const serviceMetrics = 5

// serviceSeries returns count series of a web service, starting with the one numbered first. Consecutive series differ only
// in their metric name, which is the prefix and a number.
func serviceSeries(prefix string, first, count int) []labels.Labels {
	series := make([]labels.Labels, count)
	for i := range series {
		n := (first + i) / serviceMetrics
		pod := n / 40
		series[i] = labels.FromStrings(
			commonmodel.MetricNameLabel, fmt.Sprintf("%s_m%d", prefix, (first+i)%serviceMetrics),
			"namespace", fmt.Sprint("team-", pod%7),
			"pod", fmt.Sprintf("checkout-7d9f8b6c5d-%05x", pod),
			"method", []string{"GET", "POST"}[n%2],
			"status", []string{"200", "500"}[n/2%2],
			"path", fmt.Sprint("/api/v1/resource", n/4%10),
		)
	}
	return series
}

// gridValue returns a sample's value, which increases with time.
func gridValue(series int, t int64) float64 {
	return float64(t%1e9/50*int64(1+series%13)) / 4
}

func formatValue(series int, t int64) string {
	return strconv.FormatFloat(gridValue(series, t), 'f', -1, 64)
}

// joinLabels formats each label except the metric name, and joins them with commas.
func joinLabels(ls labels.Labels, format string) string {
	var parts []string
	ls.Range(func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel {
			parts = append(parts, fmt.Sprintf(format, l.Name, l.Value))
		}
	})
	return strings.Join(parts, ",")
}

// remoteWriteOf returns an encoder of remote write 1.0, in which add appends one sample to a series.
func remoteWriteOf(add func(ts *prompb.TimeSeries, series int, t int64)) gridEncoder {
	return func(g sampleGrid) ([]byte, error) {
		req := prompb.WriteRequest{Timeseries: make([]prompb.TimeSeries, len(g.series))}
		for i, ls := range g.series {
			req.Timeseries[i].Labels = prompb.FromLabels(ls, nil)
			for _, t := range g.times {
				add(&req.Timeseries[i], i, t)
			}
		}

		raw, err := req.Marshal()
		return snappy.Encode(nil, raw), err
	}
}

func addFloat(ts *prompb.TimeSeries, series int, t int64) {
	ts.Samples = append(ts.Samples, prompb.Sample{Timestamp: t, Value: gridValue(series, t)})
}

func addFloatWithExemplar(ts *prompb.TimeSeries, series int, t int64) {
	addFloat(ts, series, t)
	trace := prompb.Label{Name: "trace_id", Value: fmt.Sprintf("%016x%016x", t, series)}
	ts.Exemplars = append(ts.Exemplars, prompb.Exemplar{Labels: []prompb.Label{trace}, Timestamp: t, Value: 0.25})
}

func addHistogram(ts *prompb.TimeSeries, series int, t int64) {
	const buckets = 20

	perBucket := int64(gridValue(series, t))
	h := &histogram.Histogram{
		Schema:          3,
		Count:           uint64(buckets * perBucket),
		Sum:             gridValue(series, t),
		PositiveSpans:   []histogram.Span{{Offset: -10, Length: buckets}},
		PositiveBuckets: make([]int64, buckets),
	}
	h.PositiveBuckets[0] = perBucket
	ts.Histograms = append(ts.Histograms, prompb.FromIntHistogram(t, h))
}

func encodeRemoteWrite2(g sampleGrid) ([]byte, error) {
	symbols := writev2.NewSymbolTable()
	req := writev2.Request{Timeseries: make([]writev2.TimeSeries, len(g.series))}
	for i, ls := range g.series {
		ts := &req.Timeseries[i]
		ts.LabelsRefs = symbols.SymbolizeLabels(ls, nil)
		for _, t := range g.times {
			ts.Samples = append(ts.Samples, writev2.Sample{Timestamp: t, Value: gridValue(i, t)})
		}
	}
	req.Symbols = symbols.Symbols()

	raw, err := req.Marshal()
	return snappy.Encode(nil, raw), err
}

// expositionOf returns an encoder of the Prometheus text format or OpenMetrics, in which timestamp formats the end of a line.
func expositionOf(timestamp func(t int64) string, trailer string) gridEncoder {
	return func(g sampleGrid) ([]byte, error) {
		var body bytes.Buffer
		for metric := range min(serviceMetrics, len(g.series)) {
			name := g.series[metric].Get(commonmodel.MetricNameLabel)
			fmt.Fprintf(&body, "# HELP %s A measurement of the requests.\n# TYPE %[1]s gauge\n", name)
			for i := metric; i < len(g.series); i += serviceMetrics {
				for _, t := range g.times {
					fmt.Fprintf(&body, "%s{%s} %s%s\n", name, joinLabels(g.series[i], "%s=%q"), formatValue(i, t), timestamp(t))
				}
			}
		}
		body.WriteString(trailer)
		return body.Bytes(), nil
	}
}

func inMilliseconds(t int64) string { return fmt.Sprint(" ", t) }
func inSeconds(t int64) string      { return fmt.Sprintf(" %d.%03d", t/1000, t%1000) }
func withoutTimestamp(int64) string { return "" }

// influxOf returns an encoder of line protocol with the given number of fields per line, which must divide serviceMetrics.
func influxOf(fields int) gridEncoder {
	return func(g sampleGrid) ([]byte, error) {
		var body bytes.Buffer
		for _, t := range g.times {
			for first := 0; first < len(g.series); first += fields {
				var measurement string
				var values []string
				for i := first; i < first+fields; i++ {
					var field string
					measurement, field, _ = strings.Cut(g.series[i].Get(commonmodel.MetricNameLabel), "_")
					values = append(values, field+"="+formatValue(i, t))
				}
				fmt.Fprintf(&body, "%s,%s %s %d\n", measurement, joinLabels(g.series[first], "%s=%s"), strings.Join(values, ","), t*1e6)
			}
		}
		return body.Bytes(), nil
	}
}

func encodeJSONLines(g sampleGrid) ([]byte, error) {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	for i, ls := range g.series {
		line := struct {
			Metric     labels.Labels `json:"metric"`
			Values     []float64     `json:"values"`
			Timestamps []int64       `json:"timestamps"`
		}{Metric: ls, Timestamps: g.times}
		for _, t := range g.times {
			line.Values = append(line.Values, gridValue(i, t))
		}
		if err := encoder.Encode(line); err != nil {
			return nil, err
		}
	}
	return body.Bytes(), nil
}

// encodeCSV returns the rows of a wide table: the time, the values of the labels in order, and one column per metric.
func encodeCSV(g sampleGrid) ([]byte, error) {
	var body bytes.Buffer
	for _, t := range g.times {
		for first := 0; first < len(g.series); first += serviceMetrics {
			fmt.Fprintf(&body, "%d,%s", t, joinLabels(g.series[first], "%[2]s"))
			for i := first; i < first+serviceMetrics; i++ {
				body.WriteString("," + formatValue(i, t))
			}
			body.WriteByte('\n')
		}
	}
	return body.Bytes(), nil
}

// otlpOf returns an encoder of OTLP, with gauges of one resource.
func otlpOf(marshaler pmetric.Marshaler) gridEncoder {
	return func(g sampleGrid) ([]byte, error) {
		metrics := pmetric.NewMetrics()
		resource := metrics.ResourceMetrics().AppendEmpty()
		resource.Resource().Attributes().PutStr("service.name", "checkout")
		resource.Resource().Attributes().PutStr("service.instance.id", "627cc493-f310-47de-96bd-71410b7dec09")
		scope := resource.ScopeMetrics().AppendEmpty()

		for metric := range min(serviceMetrics, len(g.series)) {
			m := scope.Metrics().AppendEmpty()
			m.SetName(g.series[metric].Get(commonmodel.MetricNameLabel))
			points := m.SetEmptyGauge().DataPoints()
			for i := metric; i < len(g.series); i += serviceMetrics {
				for _, t := range g.times {
					setPoint(points.AppendEmpty(), g.series[i], t, gridValue(i, t))
				}
			}
		}
		return marshaler.MarshalMetrics(metrics)
	}
}

func setPoint(point pmetric.NumberDataPoint, ls labels.Labels, t int64, value float64) {
	point.SetTimestamp(pcommon.NewTimestampFromTime(time.UnixMilli(t)))
	point.SetDoubleValue(value)
	ls.Range(func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel {
			point.Attributes().PutStr(l.Name, l.Value)
		}
	})
}

// gzipped returns an encoder that compresses the bodies of another.
func gzipped(encode gridEncoder) gridEncoder {
	return func(g sampleGrid) ([]byte, error) {
		plain, err := encode(g)
		if err != nil {
			return nil, err
		}

		var body bytes.Buffer
		z := gzip.NewWriter(&body)
		_, err = z.Write(plain)
		err = errors.Join(err, z.Close())
		return body.Bytes(), err
	}
}
