package pushgroups

import (
	"math"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/shard/model"
)

// TimeMetric is the series with the time of a group's last push, as in the Pushgateway.
const TimeMetric = "push_time_seconds"

// TimeValue returns the value of TimeMetric for a push at t, in Unix milliseconds.
func TimeValue(t int64) float64 { return float64(t) / 1000 }

// series is the current value of a series in a group.
type series struct {
	key       []byte // canonical, before relabeling
	pushedAt  int64  // Unix milliseconds
	start     int64  // as in model.Batch.ST
	value     float64
	histogram []byte // an encoded prompb.Histogram, which replaces value
}

// staleMarker returns the value that ends a series.
func staleMarker() *series { return &series{value: math.Float64frombits(value.StaleNaN)} }

func (x *series) name() []byte { return model.KeyValue(x.key, commonmodel.MetricNameLabel) }

func isPushTime(x series) bool { return string(x.name()) == TimeMetric }

// size returns the bytes that count toward the limits. It does not depend on a float value, so a repeated push needs no check.
func (x *series) size() int { return fixedBytes + len(x.key) + len(x.histogram) }

func encodeHistogram(h *model.HistogramSample) []byte {
	var message prompb.Histogram
	if h.FH != nil {
		message = prompb.FromFloatHistogram(0, h.FH)
	} else {
		message = prompb.FromIntHistogram(0, h.H)
	}

	encoded, _ := message.Marshal() // It cannot fail.
	return encoded
}

func decodeHistogram(encoded []byte) (model.HistogramSample, error) {
	var message prompb.Histogram
	if err := message.Unmarshal(encoded); err != nil {
		return model.HistogramSample{}, err
	}
	if message.IsFloatHistogram() {
		return model.HistogramSample{FH: message.ToFloatHistogram()}, nil
	}
	return model.HistogramSample{H: message.ToIntHistogram()}, nil
}

// addTo adds the value to a batch, under a stored key and with each of some timestamps.
func (x *series) addTo(b *model.Batch, key []byte, timestamps ...int64) {
	added := model.BatchSeries{Key: key, From: len(b.T), HFrom: len(b.Hist)}
	for _, t := range timestamps {
		if len(x.histogram) == 0 {
			b.T = append(b.T, t)
			b.V = append(b.V, x.value)
			b.ST = append(b.ST, x.start)
			continue
		}

		h, _ := decodeHistogram(x.histogram) // decodeSeries has checked it.
		h.T = t
		h.ST = x.start
		b.Hist = append(b.Hist, h)
	}

	added.To = len(b.T)
	added.HTo = len(b.Hist)
	b.Series = append(b.Series, added)
}
