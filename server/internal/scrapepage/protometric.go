package scrapepage

import (
	"encoding/binary"
	"math"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/starttime"
)

// This file decodes the usual forms of io.prometheus.client.Metric into the samples that Prometheus' parser returns for them,
// in the same order. It ignores the native part of a histogram.

// The suffixes of the series of histograms and summaries.
const suffixCount, suffixSum, suffixBucket = "_count", "_sum", "_bucket"

// metricDecoder has the last metric, which refers to its message.
type metricDecoder struct {
	labels  []labelPair
	samples []metricSample
	time    int64 // in Unix milliseconds; 0 if there is none
	start   int64 // as stored
}

type labelPair struct{ name, value []byte }

// metricSample is the sample of one series of a metric.
type metricSample struct {
	suffix   string
	value    float64
	bound    float64 // the value of le or quantile
	hasBound bool
	exemplar []byte // a valid message, or nil
	position int    // of its line; set by scan.findMetric
}

// decode decodes a metric whose value is in the field with valueTag.
func (d *metricDecoder) decode(metric []byte, valueTag byte) (ok bool) {
	*d = metricDecoder{labels: d.labels[:0], samples: d.samples[:0]}
	for len(metric) > 0 {
		var tag byte
		var data []byte
		tag, data, metric = nextField(metric)
		switch tag {
		case tagMetricLabel:
			ok = len(d.labels) < maxSimpleLabels && d.addLabel(data)
		case valueTag:
			ok = len(d.samples) == 0 && d.decodeValue(data, tag) // Protobuf merges a repeated message.
		case tagMetricTimestamp:
			d.time = int64(varintOf(data))
			ok = true
		default:
			ok = false
		}
		if !ok {
			return false
		}
	}
	return len(d.samples) > 0
}

func (d *metricDecoder) addLabel(message []byte) (ok bool) {
	pair, ok := decodeLabel(message)
	d.labels = append(d.labels, pair)
	return ok
}

func decodeLabel(message []byte) (pair labelPair, ok bool) {
	if len(message) == 0 {
		return pair, false
	}

	tag, name, rest := nextField(message)
	ok = tag == tagLabelName
	var value []byte
	if len(rest) > 0 {
		tag, value, rest = nextField(rest)
		ok = ok && tag == tagLabelValue && len(rest) == 0
	}
	return labelPair{name, value}, ok
}

func (d *metricDecoder) decodeValue(message []byte, tag byte) (ok bool) {
	switch tag {
	case tagMetricSummary:
		return d.decodeSummary(message)
	case tagMetricHistogram:
		return d.decodeHistogram(message)
	}
	return d.decodeScalar(message, tag == tagMetricCounter)
}

// decodeScalar decodes a Counter, a Gauge or an Untyped.
func (d *metricDecoder) decodeScalar(message []byte, isCounter bool) (ok bool) {
	var x metricSample
	var created timestamp
	for ok = true; ok && len(message) > 0; {
		var tag byte
		var data []byte
		tag, data, message = nextField(message)
		switch tag {
		case tagValue:
			x.value = floatOf(data)
		case tagCounterExemplar:
			ok = isCounter && x.setExemplar(data)
		case tagCounterCreated:
			ok = isCounter && created.decode(data)
		default:
			ok = false
		}
	}

	d.samples = append(d.samples, x)
	d.start = starttime.FromMilliseconds(created.milliseconds())
	return ok
}

func (d *metricDecoder) decodeSummary(message []byte) (ok bool) {
	d.samples = append(d.samples, metricSample{suffix: suffixCount}, metricSample{suffix: suffixSum})
	var created timestamp
	for ok = true; ok && len(message) > 0; {
		var tag byte
		var data []byte
		tag, data, message = nextField(message)
		switch tag {
		case tagCount:
			d.samples[0].value = float64(varintOf(data))
		case tagSum:
			d.samples[1].value = floatOf(data)
		case tagSummaryQuantile:
			ok = len(d.samples) < maxSimpleSamples && d.addQuantile(data)
		case tagSummaryCreated:
			ok = created.decode(data)
		default:
			ok = false
		}
	}

	d.start = starttime.FromMilliseconds(created.milliseconds())
	return ok
}

func (d *metricDecoder) addQuantile(message []byte) (ok bool) {
	x := metricSample{hasBound: true}
	for len(message) > 0 {
		var tag byte
		var data []byte
		tag, data, message = nextField(message)
		switch tag {
		case tagQuantile:
			x.bound = floatOf(data)
		case tagQuantileValue:
			x.value = floatOf(data)
		default:
			return false
		}
	}

	d.samples = append(d.samples, x)
	return true
}

func (d *metricDecoder) decodeHistogram(message []byte) (ok bool) {
	d.samples = append(d.samples, metricSample{suffix: suffixCount}, metricSample{suffix: suffixSum})
	var created timestamp
	for ok = true; ok && len(message) > 0; {
		tag, data, rest := nextField(message)
		switch tag {
		case tagCount:
			d.samples[0].value = float64(varintOf(data))
		case tagSum:
			d.samples[1].value = floatOf(data)
		case tagHistogramBucket:
			// Prometheus ignores the buckets after +Inf.
			ok = len(d.samples) < maxSimpleSamples && !d.endsWithInfinity() && d.addBucket(data)
		case tagHistogramCreated:
			ok = created.decode(data)
		default:
			rest, ok = skipNativeField(message)
		}
		message = rest
	}

	if !d.endsWithInfinity() {
		d.samples = append(d.samples, metricSample{suffix: suffixBucket, value: d.samples[0].value, bound: math.Inf(1), hasBound: true})
	}
	d.start = starttime.FromMilliseconds(created.milliseconds())
	return ok
}

func (d *metricDecoder) endsWithInfinity() bool {
	return math.IsInf(d.samples[len(d.samples)-1].bound, 1)
}

func (d *metricDecoder) addBucket(message []byte) (ok bool) {
	x := metricSample{suffix: suffixBucket, hasBound: true}
	for ok = true; ok && len(message) > 0; {
		var tag byte
		var data []byte
		tag, data, message = nextField(message)
		switch tag {
		case tagCount:
			x.value = float64(varintOf(data))
		case tagBucketBound:
			x.bound = floatOf(data)
		case tagBucketExemplar:
			ok = x.setExemplar(data)
		default:
			ok = false
		}
	}

	d.samples = append(d.samples, x)
	return ok
}

// skipNativeField returns the rest of a Histogram after its first field, if that is a valid part of an integer native histogram.
func skipNativeField(message []byte) (rest []byte, ok bool) {
	// The tag of the exemplars has two bytes, which nextField does not support.
	if len(message) > 2 && message[0] == tagHistogramExemplars&0x7f|0x80 && message[1] == tagHistogramExemplars>>7 {
		length, size := binary.Uvarint(message[2:])
		if size <= 0 || length > uint64(len(message)-2-size) {
			return nil, false
		}
		rest = message[2+size:]
		_, ok = decodeExemplar(rest[:length], nil)
		return rest[length:], ok
	}

	tag, data, rest := nextField(message)
	switch tag {
	case tagNativeSchema, tagNativeZeroThreshold, tagNativeZeroCount, tagNegativeDelta, tagPositiveDelta:
		return rest, true
	case tagNegativeSpan, tagPositiveSpan:
		return rest, new(timestamp).decode(data) // A span has the same two varints.
	case tagNegativeDeltas, tagPositiveDeltas:
		return rest, areVarints(data)
	}
	return nil, false
}

func areVarints(packed []byte) bool {
	for len(packed) > 0 {
		_, size := binary.Uvarint(packed)
		if size <= 0 {
			return false
		}
		packed = packed[size:]
	}
	return true
}

func (x *metricSample) setExemplar(message []byte) (ok bool) {
	if x.exemplar != nil { // Protobuf merges a repeated message.
		return false
	}

	x.exemplar = message
	_, ok = decodeExemplar(message, nil)
	return ok
}

// decodeExemplar returns an exemplar without its labels, which it adds to b unless that is nil.
func decodeExemplar(message []byte, b *labels.ScratchBuilder) (e exemplar.Exemplar, ok bool) {
	if len(message) > maxSimpleText {
		return e, false
	}

	var time timestamp
	for ok = true; ok && len(message) > 0; {
		var tag byte
		var data []byte
		tag, data, message = nextField(message)
		switch tag {
		case tagExemplarLabel:
			var pair labelPair
			pair, ok = decodeLabel(data)
			if b != nil {
				b.Add(string(pair.name), string(pair.value))
			}
		case tagExemplarValue:
			e.Value = floatOf(data)
		case tagExemplarTimestamp:
			e.HasTs = true
			ok = time.decode(data)
		default:
			ok = false
		}
	}

	e.Ts = time.milliseconds()
	return e, ok
}

// timestamp is a google.protobuf.Timestamp.
type timestamp struct {
	seconds int64
	nanos   int32
}

func (t *timestamp) decode(message []byte) (ok bool) {
	for len(message) > 0 {
		var tag byte
		var data []byte
		tag, data, message = nextField(message)
		switch tag {
		case tagSeconds:
			t.seconds = int64(varintOf(data))
		case tagNanos:
			t.nanos = int32(varintOf(data))
		default:
			return false
		}
	}
	return true
}

func (t *timestamp) milliseconds() int64 { return t.seconds*1000 + int64(t.nanos/1e6) }
