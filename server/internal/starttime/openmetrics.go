package starttime

import (
	"bytes"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// Role is the meaning of a line of OpenMetrics for start timestamps.
type Role uint8

const (
	// Unrelated lines are samples that cannot have a start. That includes a gauge whose name ends in _created.
	Unrelated Role = iota
	// Sample lines belong to a counter, a histogram or a summary.
	Sample
	// Created lines declare the start of such a metric. They are not samples.
	Created
)

// Family is the metric family of the last TYPE line. In the zero value, all lines are Unrelated.
type Family struct{ name string }

// NewFamily returns the family of a TYPE line. name is escaped as in that line.
func NewFamily(name string, metricType commonmodel.MetricType) Family {
	switch metricType {
	case commonmodel.MetricTypeCounter, commonmodel.MetricTypeHistogram, commonmodel.MetricTypeSummary:
		return Family{name}
	}
	return Family{}
}

// Role returns the role of a line that is not a comment. The line may end after its labels.
func (f Family) Role(line []byte) Role {
	if f.name == "" {
		return Unrelated
	}

	line, quoted := bytes.CutPrefix(line, []byte(`{"`))
	if len(line) < len(f.name) || string(line[:len(f.name)]) != f.name {
		return Unrelated
	}

	rest := line[len(f.name):]
	length := 0
	for length < len(rest) && (rest[length] == '_' || 'a' <= rest[length] && rest[length] <= 'z') {
		length++
	}
	if !endsName(rest[length:], quoted) {
		return Unrelated
	}

	switch string(rest[:length]) {
	case "", "_total", "_bucket", "_count", "_sum":
		return Sample
	case "_created":
		return Created
	}
	return Unrelated
}

// endsName reports whether a text can follow a metric name.
func endsName(text []byte, quoted bool) bool {
	if quoted {
		return bytes.HasPrefix(text, []byte(`",`)) || bytes.HasPrefix(text, []byte(`"}`))
	}
	return len(text) == 0 || text[0] == '{' || text[0] == ' '
}

// MetricHash returns a hash that is the same for all lines of one metric in a family. buf is scratch memory, which it also returns.
func MetricHash(buf []byte, ls labels.Labels, metricType commonmodel.MetricType) (uint64, []byte) {
	switch metricType {
	case commonmodel.MetricTypeHistogram:
		return ls.HashWithoutLabels(buf, commonmodel.BucketLabel)
	case commonmodel.MetricTypeSummary:
		return ls.HashWithoutLabels(buf, commonmodel.QuantileLabel)
	}
	return ls.HashWithoutLabels(buf)
}

// Point tracks a MetricPoint of OpenMetrics: the consecutive lines of one metric that have the same timestamp. Its Created
// line can be anywhere among them. The zero value precedes the first point of a family.
type Point struct {
	open    bool
	metric  uint64
	time    int64
	hasTime bool
}

// Add adds a line with the MetricHash of its labels and an optional timestamp, and reports whether it begins a new point.
// A line without a timestamp fits any point of its metric, because clients omit the timestamp of a Created line.
func (p *Point) Add(metric uint64, time int64, hasTime bool) (isNew bool) {
	timeDiffers := hasTime && p.hasTime && time != p.time
	isNew = !p.open || metric != p.metric || timeDiffers
	if isNew || hasTime {
		*p = Point{open: true, metric: metric, time: time, hasTime: hasTime}
	}
	return isNew
}
