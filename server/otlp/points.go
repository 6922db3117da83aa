package otlp

import (
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const (
	// sampleOverhead is the approximate size of a sample and its le or quantile label, in bytes.
	sampleOverhead = 64
	// invalidPointWork is the cost of reporting an invalid data point, in bytes that take as long to store.
	invalidPointWork = 96
	// flagNoRecordedValue marks a data point as stale.
	flagNoRecordedValue = 1
)

// point is a valid data point. Its indexes and spans refer to the slices of the decoder.
type point struct {
	start, t              int64   // milliseconds
	value                 float64 // for a histogram or summary, its sum
	attributes, exemplars span
	metric, distribution  int32
	hasValue, stale       bool
	temporality           temporality.Kind

	rejected bool // at least one of its samples was not stored
	checked  bool // its series was checked for other senders
	// delta is 0 unless the point is a delta. Deltas can be added if it is equal, which for explicit-bucket
	// histograms means that they have the same buckets.
	delta  uint64
	origin uint64 // a hash of its resource, scope and start timestamp, and for a delta also of its timestamp and labels
	into   *point // the earlier point whose samples include this one, if any
}

// storedStart returns the start timestamp of the point's samples, with their temporality.
func (p *point) storedStart() int64 { return temporality.Record(p.temporality, p.t, p.start) }

// distribution has the additional fields of a histogram or summary.
type distribution struct {
	count, zeroCount   uint64
	zeroThreshold      float64
	scale              int32
	bounds             span
	positive, negative buckets // only exponential histograms have negative ones

	native *histogram.Histogram      // set by the translator
	total  *histogram.FloatHistogram // the sum of native and of later deltas, if there are any
}

type buckets struct {
	offset int32
	counts span
}

// rawPoint is a data point while it is decoded.
type rawPoint struct {
	point
	dist             distribution
	startNano, tNano uint64
	flags            uint64
	invalidJSON      string // see fieldInvalidJSON
}

func milliseconds(nanoseconds uint64) int64 { return int64(nanoseconds) / int64(time.Millisecond) }

// addPoint decodes a data point of m. If the point is invalid, it returns the reason.
func (d *decoder) addPoint(b []byte, m *metric, in inherited) error {
	var p rawPoint
	d.readPoint(b, m.kind, &p)
	labelSize := in.labelSize + attributesSize(within(d.attributes, p.attributes))
	if err := d.checkPoint(&p, m.kind, labelSize); err != nil {
		return err
	}

	p.start, p.t = milliseconds(p.startNano), d.defaultTS
	if p.tNano != 0 {
		p.t = milliseconds(p.tNano)
	}
	origin := [3]uint64{in.sender, p.startNano}
	p.temporality = temporality.Cumulative
	if m.delta {
		p.temporality = temporality.Delta
	}
	if m.delta && !p.stale {
		p.delta = d.deltaKind(within(d.bounds, p.dist.bounds))
		origin[2] = p.tNano
		if p.start <= 0 || p.start >= p.t { // as temporality.Record does, but before deltas are added up
			p.start = p.t - 1
		}
	}
	p.origin = maphash.Comparable(d.seed, origin)
	p.metric = int32(len(d.metrics))

	samples := int64(1)
	if m.kind == kindSummary || m.kind == kindHistogram && !d.settings.ConvertHistogramsToNHCB {
		samples = int64(3 + p.dist.bounds.to - p.dist.bounds.from)
	}
	d.maxSamples += int(samples)
	d.expansion += samples * (sampleOverhead + labelSize)
	if m.kind != kindGauge && m.kind != kindSum {
		p.distribution = int32(len(d.distributions))
		d.distributions = push(d.meter, d.distributions, p.dist)
	}
	d.points = push(d.meter, d.points, p.point)
	return nil
}

func (d *decoder) readPoint(b []byte, kind metricKind, p *rawPoint) {
	p.exemplars.from = len(d.exemplars)
	p.dist.bounds.from = len(d.bounds)
	p.dist.positive.counts.from = len(d.counts)
	var signs [2][]byte // the positive and negative buckets of an exponential histogram
	f := d.fields(b)    // As a loop variable, it would be copied in every iteration.
	attributeField := kind.attributeField()
	for rest := b; f.next(); rest = f.rest {
		switch {
		case f.number == attributeField:
			p.attributes = d.addPointAttributes(p.attributes, &f, rest)
		case f.number == 2:
			p.startNano = f.fixed64()
		case f.number == 3:
			p.tNano = f.fixed64()
		case f.number == fieldInvalidJSON:
			p.invalidJSON = f.string()
		case kind == kindGauge || kind == kindSum:
			d.numberField(&f, p)
		case f.number == 4:
			p.dist.count = f.fixed64()
		case f.number == 5:
			p.value, p.hasValue = f.double(), true
		case kind == kindHistogram:
			d.histogramField(&f, p)
		case kind == kindSummary:
			d.summaryField(&f, p)
		case f.number == 8 || f.number == 9:
			signs[f.number-8] = f.bytes()
		default:
			d.exponentialField(&f, p)
		}
	}
	p.exemplars.to = len(d.exemplars)
	p.dist.bounds.to = len(d.bounds)
	p.dist.positive.counts.to = len(d.counts)
	p.stale = p.flags&flagNoRecordedValue != 0
	if kind == kindExponential {
		p.dist.positive = d.buckets(signs[0])
		p.dist.negative = d.buckets(signs[1])
	}
}

func (d *decoder) numberField(f *fields, p *rawPoint) {
	switch f.number {
	case 4:
		p.value, p.hasValue = f.double(), true
	case 5:
		d.addExemplar(f.bytes())
	case 6:
		p.value, p.hasValue = float64(int64(f.fixed64())), true
	case 8:
		p.flags = f.varint()
	}
}

func (d *decoder) histogramField(f *fields, p *rawPoint) {
	switch f.number {
	case 6:
		d.counts = f.appendNumbers(d.counts, protowire.Fixed64Type)
	case 7:
		d.bounds = f.appendNumbers(d.bounds, protowire.Fixed64Type)
	case 8:
		d.addExemplar(f.bytes())
	case 10:
		p.flags = f.varint()
	}
}

func (d *decoder) exponentialField(f *fields, p *rawPoint) {
	switch f.number {
	case 6:
		p.dist.scale = f.sint32()
	case 7:
		p.dist.zeroCount = f.fixed64()
	case 10:
		p.flags = f.varint()
	case 11:
		d.addExemplar(f.bytes())
	case 14:
		p.dist.zeroThreshold = f.double()
	}
}

func (d *decoder) summaryField(f *fields, p *rawPoint) {
	switch f.number {
	case 6:
		d.addQuantile(f.bytes())
	case 8:
		p.flags = f.varint()
	}
}

func (d *decoder) addQuantile(b []byte) {
	var quantile, value uint64
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 1:
			quantile = f.fixed64()
		case 2:
			value = f.fixed64()
		}
	}
	d.bounds = push(d.meter, d.bounds, quantile)
	d.counts = push(d.meter, d.counts, value)
}

func (d *decoder) buckets(b []byte) (out buckets) {
	out.counts.from = len(d.counts)
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 1:
			out.offset = f.sint32()
		case 2:
			d.counts = f.appendNumbers(d.counts, protowire.VarintType)
		}
	}
	out.counts.to = len(d.counts)
	return out
}

// checkPoint returns the reason why a data point is invalid, or nil.
func (d *decoder) checkPoint(p *rawPoint, kind metricKind, labelSize int64) error {
	switch {
	case p.invalidJSON != "":
		return fmt.Errorf("%.200s", p.invalidJSON)
	case (kind == kindGauge || kind == kindSum) && !p.hasValue && !p.stale:
		return errNoValue
	case p.dist.scale < histogram.ExponentialSchemaMin:
		return errScale
	case p.dist.zeroThreshold < 0 || math.IsNaN(p.dist.zeroThreshold) || math.IsInf(p.dist.zeroThreshold, 1):
		return errZeroThreshold
	case p.tNano == 0 && d.defaultTS <= 0:
		return errNoTimestamp
	case labelSize > model.MaxLabels:
		return errLabelSize
	case slices.ContainsFunc(within(d.attributes, p.attributes), func(a attribute) bool { return a.key == "" }):
		return errEmptyKey
	}
	return checkUnit(p.tNano)
}

// checkUnit rejects a timestamp that is plausible only in a unit other than nanoseconds.
func checkUnit(t uint64) error {
	if t >= 1e18 { // after 2001; this avoids reading the clock for valid points
		return nil
	}
	if unit, ok := ingest.LikelyPrecision(int64(t)); ok {
		name := map[time.Duration]string{time.Second: "seconds", time.Millisecond: "milliseconds", time.Microsecond: "microseconds"}[unit]
		return fmt.Errorf("timestamp %d has the wrong precision: time_unix_nano must be in nanoseconds, but it looks like %s", t, name)
	}
	return nil
}

// deltaKind returns the value of point.delta for a delta with the given bucket bounds.
func (d *decoder) deltaKind(bounds []uint64) (kind uint64) {
	for _, bound := range bounds {
		kind += maphash.Comparable(d.seed, bound)
	}
	return kind | 1
}
