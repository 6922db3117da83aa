package scrapepage

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	dto "github.com/prometheus/prometheus/prompb/io/prometheus/client"
)

// This file decodes the usual forms of counters, gauges and untyped metrics in io.prometheus.client.MetricFamily. It rejects
// everything else, which Prometheus' parser then decides.

// The tags of fields: the field number times 8, plus the wire type.
const (
	tagInvalid = 0

	wireVarint, wireFixed64, wireBytes = 0, 1, 2

	tagFamilyName, tagFamilyHelp, tagFamilyType = 1<<3 | wireBytes, 2<<3 | wireBytes, 3<<3 | wireVarint
	tagFamilyMetric, tagFamilyUnit              = 4<<3 | wireBytes, 5<<3 | wireBytes

	tagMetricLabel, tagMetricGauge, tagMetricCounter = 1<<3 | wireBytes, 2<<3 | wireBytes, 3<<3 | wireBytes
	tagMetricUntyped, tagMetricTimestamp             = 5<<3 | wireBytes, 6<<3 | wireVarint

	tagLabelName, tagLabelValue = 1<<3 | wireBytes, 2<<3 | wireBytes
	tagValue, tagCounterCreated = 1<<3 | wireFixed64, 3<<3 | wireBytes
	tagSeconds, tagNanos        = 1<<3 | wireVarint, 2<<3 | wireVarint
)

// These limit the work per metric, and keep the texts far below the limits that only parsed families are checked against.
const maxSimpleName, maxSimpleLabels, maxSimpleText = 256, 128, 64 << 10

// nextField splits the first field from a message that is not empty. data is the encoded number or the contents. The tag is
// tagInvalid if the field is truncated or unusual.
func nextField(message []byte) (tag byte, data, rest []byte) {
	tag = message[0]
	if tag&0x87 == wireBytes && len(message) > 1 && message[1] < 0x80 && int(message[1])+2 <= len(message) { // the most common case
		end := int(message[1]) + 2
		return tag, message[2:end], message[end:]
	}
	rest = message[1:]
	if tag&0x87 == wireFixed64 && len(rest) >= 8 {
		return tag, rest[:8], rest[8:]
	}
	number, size := binary.Uvarint(rest)
	switch {
	case size <= 0:
	case tag&0x87 == wireVarint:
		return tag, rest[:size], rest[size:]
	case tag&0x87 == wireBytes && number <= uint64(len(rest)-size):
		end := size + int(number)
		return tag, rest[size:end], rest[end:]
	}
	return tagInvalid, nil, nil
}

// simpleFamily is a valid family whose metrics have one series each. It refers to the message.
type simpleFamily struct {
	name, help, unit []byte
	encodedType      dto.MetricType
	metricType       commonmodel.MetricType
	valueTag         byte
	metrics          []byte // consecutive fields, at least one
}

func decodeSimpleFamily(message []byte) (f simpleFamily, ok bool) {
	var from, to int // of the metrics
	for rest := message; len(rest) > 0; {
		offset := len(message) - len(rest)
		var tag byte
		var data []byte
		tag, data, rest = nextField(rest)
		switch {
		case tag == tagFamilyMetric && (to == 0 || to == offset):
			if to == 0 {
				from = offset
			}
			to = len(message) - len(rest)
		case tag == tagFamilyName:
			f.name = data
		case tag == tagFamilyHelp:
			f.help = data
		case tag == tagFamilyUnit:
			f.unit = data
		case tag == tagFamilyType && len(data) == 1:
			f.encodedType = dto.MetricType(data[0])
		default:
			return f, false
		}
	}
	f.metrics = message[from:to]
	fits := len(f.name) <= maxSimpleName && len(f.help)+len(f.unit) <= maxSimpleText
	valid := len(f.name) > 0 && utf8.Valid(f.name) && utf8.Valid(f.help)
	return f, to > 0 && fits && valid && f.resolveType()
}

func (f *simpleFamily) resolveType() (simple bool) {
	switch f.encodedType {
	case dto.MetricType_COUNTER:
		f.metricType = commonmodel.MetricTypeCounter
		f.valueTag = tagMetricCounter
	case dto.MetricType_GAUGE:
		f.metricType = commonmodel.MetricTypeGauge
		f.valueTag = tagMetricGauge
	case dto.MetricType_UNTYPED:
		f.metricType = commonmodel.MetricTypeUnknown
		f.valueTag = tagMetricUntyped
	}
	return f.valueTag != tagInvalid
}

// appendWith appends a message with a length prefix that has the family's name and type, and the given metric fields.
func (f *simpleFamily) appendWith(dst, metrics []byte) []byte {
	header := binary.AppendUvarint([]byte{tagFamilyType, byte(f.encodedType), tagFamilyName}, uint64(len(f.name)))
	dst = binary.AppendUvarint(dst, uint64(len(header)+len(f.name)+len(metrics)))
	dst = append(dst, header...)
	dst = append(dst, f.name...)
	return append(dst, metrics...)
}

// metricDecoder has the labels of the last metric, which refer to its message.
type metricDecoder struct {
	labels []labelPair
	order  []int // sorts the labels; usually the same for all metrics of a family
}

type labelPair struct{ name, value []byte }

// decode returns the sample of a metric whose value is in the field with valueTag.
func (d *metricDecoder) decode(metric []byte, valueTag byte) (p point, ok bool) {
	d.labels = d.labels[:0]
	hasValue := false
	for len(metric) > 0 {
		var tag byte
		var data []byte
		tag, data, metric = nextField(metric)
		switch tag {
		case tagMetricLabel:
			ok = len(d.labels) < maxSimpleLabels && d.addLabel(data)
		case valueTag:
			ok = decodeValue(&p.value, data, tag == tagMetricCounter)
			hasValue = true
		case tagMetricTimestamp:
			time, _ := binary.Uvarint(data) // nextField has checked it
			p.time = int64(time)
			p.hasTime = time != 0
			ok = true
		default:
			ok = false
		}
		if !ok {
			return p, false
		}
	}
	return p, hasValue
}

func (d *metricDecoder) addLabel(pair []byte) (ok bool) {
	if len(pair) == 0 {
		return false
	}
	tag, name, rest := nextField(pair)
	ok = tag == tagLabelName
	var value []byte
	if len(rest) > 0 {
		tag, value, rest = nextField(rest)
		ok = ok && tag == tagLabelValue && len(rest) == 0
	}
	d.labels = append(d.labels, labelPair{name, value})
	return ok
}

// appendLabels appends each name and value after a separator, sorted by name. It returns false if one contains the separator,
// which is not valid UTF-8.
func (d *metricDecoder) appendLabels(text []byte) (_ []byte, ok bool) {
	if len(d.order) != len(d.labels) {
		d.order = d.order[:0]
		for i := range d.labels {
			d.order = append(d.order, i)
		}
	}
	slices.SortFunc(d.order, func(i, j int) int { return bytes.Compare(d.labels[i].name, d.labels[j].name) })
	for _, i := range d.order {
		text = append(text, commonmodel.SeparatorByte)
		text = append(text, d.labels[i].name...)
		text = append(text, commonmodel.SeparatorByte)
		text = append(text, d.labels[i].value...)
	}
	return text, bytes.Count(text, []byte{commonmodel.SeparatorByte}) == 2*len(d.labels)
}

// decodeValue decodes a Counter without an exemplar, a Gauge or an Untyped. It ignores the time of a counter's creation.
func decodeValue(v *float64, message []byte, isCounter bool) (ok bool) {
	for len(message) > 0 {
		var tag byte
		var data []byte
		tag, data, message = nextField(message)
		if tag == tagValue {
			*v = math.Float64frombits(binary.LittleEndian.Uint64(data))
		} else if tag != tagCounterCreated || !isCounter || !isTimestamp(data) {
			return false
		}
	}
	return true
}

func isTimestamp(message []byte) bool {
	for len(message) > 0 {
		var tag byte
		tag, _, message = nextField(message)
		if tag != tagSeconds && tag != tagNanos {
			return false
		}
	}
	return true
}
