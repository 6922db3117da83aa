package scrapepage

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/textparse"
	dto "github.com/prometheus/prometheus/prompb/io/prometheus/client"
)

// This file decodes the usual forms of io.prometheus.client.MetricFamily. Like protometric.go, it rejects everything else,
// which Prometheus' parser then decides.

// The tags of fields: the field number times 8, plus the wire type.
const (
	tagInvalid = 0

	wireVarint, wireFixed64, wireBytes = 0, 1, 2

	tagFamilyName, tagFamilyHelp, tagFamilyType = 1<<3 | wireBytes, 2<<3 | wireBytes, 3<<3 | wireVarint
	tagFamilyMetric, tagFamilyUnit              = 4<<3 | wireBytes, 5<<3 | wireBytes

	tagMetricLabel, tagMetricGauge, tagMetricCounter = 1<<3 | wireBytes, 2<<3 | wireBytes, 3<<3 | wireBytes
	tagMetricUntyped, tagMetricTimestamp             = 5<<3 | wireBytes, 6<<3 | wireVarint

	tagMetricSummary, tagMetricHistogram = 4<<3 | wireBytes, 7<<3 | wireBytes

	tagLabelName, tagLabelValue = 1<<3 | wireBytes, 2<<3 | wireBytes
	tagSeconds, tagNanos        = 1<<3 | wireVarint, 2<<3 | wireVarint

	tagValue, tagCounterExemplar, tagCounterCreated          = 1<<3 | wireFixed64, 2<<3 | wireBytes, 3<<3 | wireBytes
	tagExemplarLabel, tagExemplarValue, tagExemplarTimestamp = 1<<3 | wireBytes, 2<<3 | wireFixed64, 3<<3 | wireBytes

	tagCount, tagSum                        = 1<<3 | wireVarint, 2<<3 | wireFixed64
	tagSummaryQuantile, tagSummaryCreated   = 3<<3 | wireBytes, 4<<3 | wireBytes
	tagQuantile, tagQuantileValue           = 1<<3 | wireFixed64, 2<<3 | wireFixed64
	tagHistogramBucket, tagHistogramCreated = 3<<3 | wireBytes, 15<<3 | wireBytes
	tagBucketBound, tagBucketExemplar       = 2<<3 | wireFixed64, 3<<3 | wireBytes

	tagNativeSchema, tagNativeZeroThreshold, tagNativeZeroCount = 5<<3 | wireVarint, 6<<3 | wireFixed64, 7<<3 | wireVarint
	tagNegativeSpan, tagNegativeDelta, tagNegativeDeltas        = 9<<3 | wireBytes, 10<<3 | wireVarint, 10<<3 | wireBytes
	tagPositiveSpan, tagPositiveDelta, tagPositiveDeltas        = 12<<3 | wireBytes, 13<<3 | wireVarint, 13<<3 | wireBytes
	tagHistogramExemplars                                       = 16<<3 | wireBytes
)

// These limit the work per metric, and keep the texts far below the limits that only parsed families are checked against.
const maxSimpleName, maxSimpleLabels, maxSimpleSamples, maxSimpleText = 256, 128, 512, 64 << 10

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

// varintOf returns the number in the data of a field, which nextField has checked.
func varintOf(data []byte) uint64 {
	number, _ := binary.Uvarint(data)
	return number
}

func floatOf(data []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(data)) }

// simpleFamily is a valid family whose metrics have only float samples. It refers to the message.
type simpleFamily struct {
	name, help, unit []byte
	encodedType      dto.MetricType
	metricType       commonmodel.MetricType
	valueTag         byte
	boundLabel       string // le, quantile or empty
	metrics          []byte // consecutive fields, at least one
}

func decodeSimpleFamily(message []byte, o *textparse.ParserOptions) (f simpleFamily, ok bool) {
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
	return f, to > 0 && fits && valid && f.resolveType(o)
}

func (f *simpleFamily) resolveType(o *textparse.ParserOptions) (simple bool) {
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
	case dto.MetricType_SUMMARY:
		f.metricType = commonmodel.MetricTypeSummary
		f.valueTag = tagMetricSummary
		f.boundLabel = commonmodel.QuantileLabel
	case dto.MetricType_HISTOGRAM:
		f.metricType = commonmodel.MetricTypeHistogram
		f.valueTag = tagMetricHistogram
		f.boundLabel = commonmodel.BucketLabel
		return o.IgnoreNativeHistograms && !o.ConvertClassicHistogramsToNHCB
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
