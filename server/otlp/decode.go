package otlp

import (
	"fmt"
	"hash/maphash"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/shard/model"
)

// The field numbers in this package are those of opentelemetry/proto/metrics/v1/metrics.proto.

// metricKind is the number of the field of a Metric that has its data points.
type metricKind protowire.Number

const (
	kindGauge       metricKind = 5
	kindSum         metricKind = 7
	kindHistogram   metricKind = 9
	kindExponential metricKind = 10
	kindSummary     metricKind = 11
)

// attributeField returns the number of the field of a data point that has its attributes.
func (k metricKind) attributeField() protowire.Number {
	switch k {
	case kindHistogram:
		return 9
	case kindExponential:
		return 1
	}
	return 7
}

// The values of AggregationTemporality.
const (
	temporalityDelta      = 1
	temporalityCumulative = 2
)

type resource struct {
	attributes, scopes span
	hash               uint64 // of the attributes
}

// scope is an instrumentation scope.
type scope struct {
	name, version, schemaURL string
	attributes, metrics      span
	hash                     uint64 // of the fields that can become labels
	resource                 int    // index
}

// instrument has the fields of a metric that determine its translated name and type.
type instrument struct {
	name, unit       string
	kind             metricKind
	monotonic, delta bool
}

type metric struct {
	instrument
	description string
	scope       int
	points      span
}

// decoder scans a protobuf request. Its slices have the valid data points and their parents, in the order
// of the request. Their strings refer to the body.
type decoder struct {
	*meter
	settings  *settings
	seed      maphash.Seed
	defaultTS int64 // milliseconds, for points without a timestamp; they are invalid unless it is positive

	resources     []resource
	scopes        []scope
	metrics       []metric
	points        []point
	distributions []distribution
	attributes    []attribute
	exemplars     []model.Exemplar
	counts        []uint64 // of buckets, or the bits of the values of quantiles
	bounds        []uint64 // the bits of bucket bounds or quantiles
	text          arena    // formatted attribute values and the labels of exemplars
	scratch       []byte
	attributeSets attributeSets

	invalid    int   // data points that are not in points
	firstErr   error // why the first data point was rejected
	maxSamples int   // that the points are translated to
	expansion  int64 // the approximate size of all samples with their labels, in bytes
}

// reset keeps only the capacity of the slices.
func (d *decoder) reset() {
	d.text.reset()
	*d = decoder{
		resources:     d.resources[:0],
		scopes:        emptied(d.scopes),
		metrics:       emptied(d.metrics),
		points:        emptied(d.points),
		distributions: emptied(d.distributions),
		attributes:    emptied(d.attributes),
		exemplars:     emptied(d.exemplars),
		counts:        d.counts[:0],
		bounds:        d.bounds[:0],
		text:          d.text,
		scratch:       d.scratch,
	}
}

// inherited is what a data point inherits from its resource, scope and metric.
type inherited struct {
	sender    uint64 // hash of the resource and the scope
	labelSize int64  // bytes
}

// decode decodes an ExportMetricsServiceRequest.
func (d *decoder) decode(body []byte) error {
	for f := d.fields(body); f.next(); {
		if f.number == 1 {
			d.resourceMetrics(f.bytes())
		}
	}
	return d.err
}

// resourceMetrics, like the methods for the nested messages, reads the message twice, because the fields
// that data points inherit may follow them.
func (d *decoder) resourceMetrics(b []byte) {
	prefetch(b)
	r := resource{attributes: span{from: len(d.attributes)}, scopes: span{from: len(d.scopes)}}
	scopeField := protowire.Number(1000) // deprecated, and only used if there is no field 2
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 1:
			for f := d.fields(f.bytes()); f.next(); {
				if f.number == 1 {
					d.addAttribute(f.bytes())
				}
			}
		case 2:
			scopeField = 2
		}
	}
	r.attributes.to = len(d.attributes)

	attributes := within(d.attributes, r.attributes)
	r.hash = d.hashAttributes(attributes)
	in := inherited{sender: r.hash}
	hasInstance := hasInstanceID(attributes)
	for _, a := range attributes {
		if isIdentifying(a.key) || d.settings.promotes(a.key, hasInstance) {
			in.labelSize += a.size()
		}
	}
	size := attributesSize(attributes)
	if size > model.MaxLabels { // target_info cannot be stored, so reject the points.
		in.labelSize = size
	}
	for f := d.fields(b); f.next(); {
		if f.number == scopeField {
			d.scopeMetrics(f.bytes(), in)
		}
	}
	r.scopes.to = len(d.scopes)
	if r.scopes.to > r.scopes.from {
		d.resources = push(d.meter, d.resources, r)
		d.expansion += sampleOverhead + size
	}
}

func (d *decoder) scopeMetrics(b []byte, in inherited) {
	s := scope{attributes: span{from: len(d.attributes)}, metrics: span{from: len(d.metrics)}, resource: len(d.resources)}
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 1:
			d.instrumentationScope(f.bytes(), &s)
		case 3:
			s.schemaURL = f.string()
		}
	}
	s.attributes.to = len(d.attributes)

	attributes := within(d.attributes, s.attributes)
	s.hash = maphash.Comparable(d.seed, [3]string{s.name, s.version, s.schemaURL}) + d.hashAttributes(attributes)
	in.sender += s.hash
	if d.settings.promotesScope(&s) {
		prefixes := (3 + len(attributes)) * (len(scopePrefix) + labelOverhead)
		in.labelSize += int64(prefixes+len(s.name)+len(s.version)+len(s.schemaURL)) + attributesSize(attributes)
	}
	for f := d.fields(b); f.next(); {
		if f.number == 2 {
			d.metric(f.bytes(), in)
		}
	}
	s.metrics.to = len(d.metrics)
	if s.metrics.to > s.metrics.from {
		d.scopes = push(d.meter, d.scopes, s)
	}
}

func (d *decoder) instrumentationScope(b []byte, s *scope) {
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 1:
			s.name = f.string()
		case 2:
			s.version = f.string()
		case 3:
			d.addAttribute(f.bytes())
		}
	}
}

func (d *decoder) metric(b []byte, in inherited) {
	m := metric{scope: len(d.scopes), points: span{from: len(d.points)}}
	var data []byte
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 1:
			m.name = f.string()
		case 2:
			m.description = f.string()
		case 3:
			m.unit = f.string()
		case 5, 7, 9, 10, 11:
			m.kind, data = metricKind(f.number), f.bytes()
		}
	}
	if m.kind == 0 {
		d.skipPoint(&m, errNoType)
		return
	}
	in.labelSize += int64(len(m.name) + len(m.unit))
	invalid := d.aggregation(data, &m)
	f := d.fields(data) // As a loop variable, it would be copied in every iteration.
	for f.next() {
		switch {
		case f.number != 1:
		case invalid != nil:
			d.skipPoint(&m, invalid)
		default:
			if err := d.addPoint(f.bytes(), &m, in); err != nil {
				d.skipPoint(&m, err)
			}
		}
	}
	m.points.to = len(d.points)
	if m.points.to > m.points.from {
		d.metrics = push(d.meter, d.metrics, m)
	}
}

// aggregation reads the temporality and monotonicity of m from its data. It returns an error if they are invalid.
func (d *decoder) aggregation(data []byte, m *metric) error {
	if m.kind == kindGauge || m.kind == kindSummary {
		return nil
	}
	var temporality int32
	f := d.fields(data)
	for f.next() {
		if f.number == 2 {
			temporality = int32(f.varint())
		} else if f.number == 3 && m.kind == kindSum {
			m.monotonic = f.varint() != 0
		}
	}
	m.delta = temporality == temporalityDelta
	if !m.delta && temporality != temporalityCumulative {
		return errTemporality
	}
	return nil
}

// skipPoint counts an invalid data point.
func (d *decoder) skipPoint(m *metric, reason error) {
	d.invalid++
	d.expansion += invalidPointWork
	d.noteError(m, reason)
}

func (d *decoder) noteError(m *metric, reason error) {
	if d.firstErr == nil {
		d.firstErr = fmt.Errorf("metric %.200q: %w", m.name, reason)
	}
}
