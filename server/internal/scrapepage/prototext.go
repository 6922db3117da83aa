package scrapepage

import (
	"bytes"
	"math"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// seriesText builds the texts by which Prometheus' parser identifies the series of a metric: the name, and then each label
// name and value after a separator, sorted by name. Invalid labels give a text that the parser has never returned.
type seriesText struct {
	labels     []byte // of the current metric, with the name of its bound label
	nameOffset int    // where in labels the metric name belongs; only label names that sort before __name__ precede it
	// boundFrom and boundTo are the part of labels that only the series with a bound have. The bound follows it.
	boundFrom, boundTo int

	bounds [1 << boundBits]formattedBound // a cache, because formatting costs more than the rest of a sample
}

const boundBits = 10

type formattedBound struct {
	bits uint64
	text string
}

// setLabels sets the labels of a metric, which it sorts. boundLabel is le, quantile or empty. It returns false if a name or a
// value contains the separator, which is not valid UTF-8.
func (t *seriesText) setLabels(pairs []labelPair, boundLabel string) (ok bool) {
	byName := func(x, y labelPair) int { return bytes.Compare(x.name, y.name) }
	if !slices.IsSortedFunc(pairs, byName) {
		slices.SortFunc(pairs, byName)
	}

	t.labels = t.labels[:0]
	rest := t.addLabelsBefore(pairs, commonmodel.MetricNameLabel)
	t.nameOffset = len(t.labels)

	rest = t.addLabelsBefore(rest, boundLabel)
	t.boundFrom = len(t.labels)
	t.addLabel([]byte(boundLabel), nil)
	t.boundTo = len(t.labels)

	for _, pair := range rest {
		t.addLabel(pair.name, pair.value)
	}
	return bytes.Count(t.labels, []byte{commonmodel.SeparatorByte}) == 2*(len(pairs)+1)
}

// addLabelsBefore adds the sorted labels that precede a name, and returns the others.
func (t *seriesText) addLabelsBefore(pairs []labelPair, name string) (rest []labelPair) {
	for len(pairs) > 0 && string(pairs[0].name) < name {
		t.addLabel(pairs[0].name, pairs[0].value)
		pairs = pairs[1:]
	}
	return pairs
}

func (t *seriesText) addLabel(name, value []byte) {
	text := append(t.labels, commonmodel.SeparatorByte)
	text = append(text, name...)
	text = append(text, commonmodel.SeparatorByte)
	t.labels = append(text, value...)
}

// appendSeries appends the text of one series of the metric.
func (t *seriesText) appendSeries(dst, family []byte, x *metricSample) []byte {
	dst = append(dst, t.labels[:t.nameOffset]...)
	dst = append(dst, family...)
	dst = append(dst, x.suffix...)
	if x.hasBound {
		dst = append(dst, t.labels[t.nameOffset:t.boundTo]...)
		dst = append(dst, t.formatBound(x.bound)...)
	} else {
		dst = append(dst, t.labels[t.nameOffset:t.boundFrom]...)
	}
	return append(dst, t.labels[t.boundTo:]...)
}

func (t *seriesText) formatBound(bound float64) string {
	const fibonacci = 0x9e3779b97f4a7c15 // spreads the bits, as in Fibonacci hashing

	bits := math.Float64bits(bound)
	cached := &t.bounds[(bits^bits>>32)*fibonacci>>(64-boundBits)]
	if cached.bits != bits || cached.text == "" {
		*cached = formattedBound{bits, labels.FormatOpenMetricsFloat(bound)}
	}
	return cached.text
}
