package otlp

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/otlphttp"
)

// maxDepth is the maximum nesting of messages, as in the C++ and Java protobuf libraries. The decoder
// recurses without a limit, and a stack overflow cannot be recovered from.
const maxDepth = 100

// The memory of decoded values in bytes, including their place in a growing slice.
const (
	sizeNumber    = 12
	sizeValue     = 32
	sizeAttribute = 56
	sizeMessage   = 160
	sizeHistogram = 288
)

var errDepth = fmt.Errorf("attribute values are nested too deeply (maximum %d levels of messages)", maxDepth)

// decode reserves the memory for the decoded request and then decodes it. unknown is the first JSON
// field that OTLP does not define, if any. The decoder ignores such fields, as the protocol requires.
func decode(contentType string, body []byte, reserve func(int64) error) (_ pmetric.Metrics, unknown []byte, err error) {
	req := pmetricotlp.NewExportRequest()
	var size int64
	unmarshal := req.UnmarshalProto
	switch contentType {
	case otlphttp.Protobuf:
		size, err = measureProto(body, exportRequest, 1)
	case otlphttp.JSON:
		size, unknown, err = scanJSON(body, func([]byte) error { return nil })
		unmarshal = func(body []byte) error { return unmarshalJSON(req, body) }
	default:
		return pmetric.Metrics{}, nil, fmt.Errorf("%w: content type %q; expected %s or %s", ingest.ErrUnsupported, contentType, otlphttp.Protobuf, otlphttp.JSON)
	}
	if err == nil {
		if err := reserve(size); err != nil {
			return pmetric.Metrics{}, nil, err
		}
		err = unmarshal(body)
	}
	if err != nil {
		return pmetric.Metrics{}, nil, fmt.Errorf("%w: %w", ingest.ErrMalformed, err)
	}
	return req.Metrics(), unknown, nil
}

// message is a message type of opentelemetry/proto/metrics/v1, or the type of a field's contents.
type message int

const (
	opaque message = iota // a string, fixed-size numbers or an unknown field
	varints
	exportRequest
	resourceMetrics
	resource
	entityRef
	scopeMetrics
	scope
	metric
	numbers // Gauge and Sum
	numberPoint
	histograms
	histogramPoint
	exponentialHistograms
	exponentialPoint
	buckets
	summaries
	summaryPoint
	exemplar
	keyValue
	anyValue
	arrayValue
	keyValueList
)

// field returns the type of a length-delimited field of m, and the memory of each occurrence without
// its contents.
func (m message) field(number protowire.Number) (message, int64) {
	type at struct {
		message
		protowire.Number
	}
	switch (at{m, number}) {
	case at{exportRequest, 1}:
		return resourceMetrics, sizeMessage
	case at{resourceMetrics, 1}:
		return resource, 0
	case at{resourceMetrics, 2}, at{resourceMetrics, 1000}: // 1000 is deprecated, but still decoded.
		return scopeMetrics, sizeMessage
	case at{resource, 3}:
		return entityRef, sizeMessage
	case at{entityRef, 3}, at{entityRef, 4}, at{summaryPoint, 6}:
		return opaque, sizeValue
	case at{scopeMetrics, 1}:
		return scope, 0
	case at{scopeMetrics, 2}:
		return metric, sizeMessage
	case at{metric, 5}, at{metric, 7}:
		return numbers, sizeAttribute
	case at{metric, 9}:
		return histograms, sizeAttribute
	case at{metric, 10}:
		return exponentialHistograms, sizeAttribute
	case at{metric, 11}:
		return summaries, sizeAttribute
	case at{numbers, 1}:
		return numberPoint, sizeMessage
	case at{histograms, 1}:
		return histogramPoint, sizeHistogram
	case at{exponentialHistograms, 1}:
		return exponentialPoint, sizeHistogram
	case at{summaries, 1}:
		return summaryPoint, sizeMessage
	case at{exponentialPoint, 8}, at{exponentialPoint, 9}:
		return buckets, 0
	case at{buckets, 2}:
		return varints, 0
	case at{numberPoint, 5}, at{histogramPoint, 8}, at{exponentialPoint, 11}:
		return exemplar, sizeHistogram // It is copied twice during translation.
	case at{resource, 1}, at{scope, 3}, at{metric, 12}, at{numberPoint, 7}, at{histogramPoint, 9},
		at{exponentialPoint, 1}, at{summaryPoint, 7}, at{exemplar, 7}, at{keyValueList, 1}:
		return keyValue, sizeAttribute
	case at{keyValue, 2}:
		return anyValue, sizeValue / 2
	case at{arrayValue, 1}:
		return anyValue, sizeValue
	case at{anyValue, 5}:
		return arrayValue, sizeValue
	case at{anyValue, 6}:
		return keyValueList, sizeValue
	}
	return opaque, 0
}

// measureProto returns the approximate memory of b decoded as a message of type m.
func measureProto(b []byte, m message, depth int) (size int64, err error) {
	switch {
	case m == opaque:
		return int64(len(b)), nil
	case m == varints:
		return sizeNumber * int64(len(b)), nil
	case depth > maxDepth:
		return 0, errDepth
	}
	for len(b) > 0 {
		number, typ, tagLen := protowire.ConsumeTag(b)
		if tagLen < 0 {
			return 0, protowire.ParseError(tagLen)
		}
		if typ == protowire.StartGroupType { // The decoder does not skip a group as a whole.
			return 0, errors.New("protobuf groups are not allowed in OTLP")
		}
		n := protowire.ConsumeFieldValue(number, typ, b[tagLen:])
		if n < 0 {
			return 0, protowire.ParseError(n)
		}
		if typ == protowire.BytesType {
			contents, _ := protowire.ConsumeBytes(b[tagLen:])
			child, own := m.field(number)
			inner, err := measureProto(contents, child, depth+1)
			if err != nil {
				return 0, err
			}
			size += own + inner
		} else if m == buckets || m == histogramPoint { // Repeated numbers need not be packed.
			size += sizeNumber
		}
		b = b[tagLen+n:]
	}
	return size, nil
}

// unmarshalJSON decodes all documents in body into req. The collector's file exporter writes one per
// line, and the decoder ignores whatever follows the first.
func unmarshalJSON(req pmetricotlp.ExportRequest, body []byte) error {
	_, _, err := scanJSON(body, func(document []byte) error {
		if !json.Valid(document) { // The decoder accepts some invalid JSON, which can nest without brackets.
			return json.Unmarshal(document, new(struct{}))
		}
		return req.UnmarshalJSON(document)
	})
	return err
}

// scanJSON calls each for every top-level object in body, and returns the approximate memory of all of
// them when decoded and their first unknown field. It checks the nesting depth, but does not validate them.
func scanJSON(body []byte, each func(document []byte) error) (size int64, unknown []byte, err error) {
	var elementSizes []int64 // per open bracket; 0 for an object
	var lastString []byte
	start := -1 // of the last document
	for i := 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == ' ' || c == '\t' || c == '\r' || c == '\n':
		case len(elementSizes) == 0 && c != '{':
			return 0, nil, fmt.Errorf("invalid character %q at offset %d, expected a JSON object", c, i)
		case len(elementSizes) > 2*maxDepth: // A repeated message takes two levels.
			return 0, nil, errDepth
		case c == '"':
			end := stringEnd(body, i+1)
			lastString, i = body[i+1:end], end
			size += int64(len(lastString)) / 2 // About half of the text is field names, which are not kept.
		case c == ':' && unknown == nil && !isField(lastString, len(elementSizes) == 1):
			unknown = lastString
		case c == '{':
			if len(elementSizes) == 0 {
				start = i
			}
			elementSizes = append(elementSizes, 0)
			size += sizeValue / 2
		case c == '[':
			elementSizes = append(elementSizes, elementSize(lastString))
			fallthrough
		case c == ',':
			size += elementSizes[len(elementSizes)-1]
		case c == '}' || c == ']':
			if elementSizes = elementSizes[:len(elementSizes)-1]; len(elementSizes) == 0 {
				if err := each(body[start : i+1]); err != nil {
					return 0, nil, err
				}
			}
		}
	}
	if start < 0 || len(elementSizes) > 0 {
		return 0, nil, errors.New("unexpected end of JSON input")
	}
	return size, unknown, nil
}

// isField reports whether name is a field of the request, or of any nested message if top is false.
func isField(name []byte, top bool) bool {
	if bytes.IndexByte(name, '_') >= 0 { // The names of the protobuf definition are valid too.
		words := bytes.Split(name[:min(len(name), 64)], []byte("_"))
		for name = bytes.Clone(words[0]); len(words) > 1 && len(words[1]) > 0; words = words[1:] {
			name = append(append(name, words[1][0]-'a'+'A'), words[1][1:]...)
		}
	}
	switch string(name) {
	case "resource", "attributes", "droppedAttributesCount", "entityRefs", "type", "idKeys", "descriptionKeys", "schemaUrl",
		"scopeMetrics", "deprecatedScopeMetrics", "scope", "name", "version", "metrics", "description", "unit", "metadata",
		"gauge", "sum", "histogram", "exponentialHistogram", "summary", "dataPoints", "aggregationTemporality", "isMonotonic",
		"startTimeUnixNano", "timeUnixNano", "asDouble", "asInt", "exemplars", "flags", "count", "bucketCounts", "explicitBounds",
		"min", "max", "scale", "zeroCount", "zeroThreshold", "positive", "negative", "offset", "quantileValues", "quantile",
		"filteredAttributes", "spanId", "traceId", "key", "keyStrindex", "value", "values", "stringValue", "stringValueStrindex",
		"boolValue", "intValue", "doubleValue", "arrayValue", "kvlistValue", "bytesValue":
		return !top
	}
	return top && string(name) == "resourceMetrics"
}

// stringEnd returns the offset of the quote that closes the string whose contents start at b[i], or len(b).
func stringEnd(b []byte, i int) int {
	for ; i < len(b) && b[i] != '"'; i++ {
		if b[i] == '\\' {
			i++
		}
	}
	return min(i, len(b))
}

// elementSize returns the memory of an element of the JSON array with the given field name.
func elementSize(name []byte) int64 {
	switch string(name) {
	case "bucketCounts", "bucket_counts", "explicitBounds", "explicit_bounds":
		return sizeNumber
	case "attributes", "values":
		return sizeAttribute
	}
	return sizeHistogram
}
