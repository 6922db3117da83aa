package delegated

import (
	"encoding/binary"
	"fmt"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
)

// The types of results.
const (
	scalarType byte = iota + 1
	vectorType
	matrixType
)

// AppendResult encodes a value bit for bit, with its annotations. It fails for a string.
func AppendResult(dst []byte, value parser.Value, notes []partial.Note) ([]byte, error) {
	dst = putUvarints(dst, uint64(len(notes)))
	for _, n := range notes {
		dst = putString(putString(putFlag(dst, n.Info), n.Raw), n.Full)
	}
	e := encoder{dst: dst}
	switch v := value.(type) {
	case promql.Scalar:
		e.header(scalarType, 1)
		e.sample(promql.Sample{T: v.T, F: v.V})
	case promql.Vector:
		e.header(vectorType, len(v))
		for _, s := range v {
			e.sample(s)
		}
	case promql.Matrix:
		e.header(matrixType, len(v))
		for _, s := range v {
			e.series(s.Metric, s.Floats, s.Histograms)
		}
	default:
		return nil, fmt.Errorf("cannot encode a result of type %T", value)
	}
	return e.dst, nil
}

type encoder struct {
	dst []byte
	key []byte // scratch
}

func (e *encoder) header(resultType byte, series int) {
	e.dst = putUvarints(append(e.dst, resultType), uint64(series))
}

func (e *encoder) sample(s promql.Sample) {
	if s.H != nil {
		e.series(s.Metric, nil, []promql.HPoint{{T: s.T, H: s.H}})
	} else {
		e.series(s.Metric, []promql.FPoint{{T: s.T, F: s.F}}, nil)
	}
}

func (e *encoder) series(ls labels.Labels, floats []promql.FPoint, histograms []promql.HPoint) {
	e.key = model.AppendKey(e.key[:0], ls)
	dst := putUvarints(putString(e.dst, e.key), uint64(len(floats)))
	previous := int64(0)
	for _, p := range floats {
		dst = putFloat(binary.AppendVarint(dst, p.T-previous), p.F)
		previous = p.T
	}
	dst = putUvarints(dst, uint64(len(histograms)))
	previous = 0
	for _, p := range histograms {
		dst = putHistogram(binary.AppendVarint(dst, p.T-previous), p.H)
		previous = p.T
	}
	e.dst = dst
}

func putHistogram(dst []byte, h *histogram.FloatHistogram) []byte {
	dst = binary.AppendVarint(append(dst, byte(h.CounterResetHint)), int64(h.Schema))
	for _, v := range []float64{h.ZeroThreshold, h.ZeroCount, h.Count, h.Sum} {
		dst = putFloat(dst, v)
	}
	dst = putFloats(dst, h.CustomValues)
	dst = putSide(dst, h.PositiveSpans, h.PositiveBuckets)
	return putSide(dst, h.NegativeSpans, h.NegativeBuckets)
}

func putSide(dst []byte, spans []histogram.Span, buckets []float64) []byte {
	dst = putUvarints(dst, uint64(len(spans)))
	for _, s := range spans {
		dst = putUvarints(binary.AppendVarint(dst, int64(s.Offset)), uint64(s.Length))
	}
	return putFloats(dst, buckets)
}

func putFloats(dst []byte, values []float64) []byte {
	dst = putUvarints(dst, uint64(len(values)))
	for _, v := range values {
		dst = putFloat(dst, v)
	}
	return dst
}

// ParseResult decodes the output of AppendResult.
func ParseResult(b []byte) (parser.Value, []partial.Note, error) {
	d := newDecoder(b)
	var notes []partial.Note
	for range d.count(3) {
		notes = append(notes, partial.Note{Info: d.flag(), Raw: d.string(), Full: d.string()})
	}
	resultType := d.Byte()
	matrix := make(promql.Matrix, d.count(3))
	for i := range matrix {
		matrix[i] = d.series()
	}
	if d.Bad || len(d.B) > 0 {
		return nil, nil, ErrMalformed
	}
	if resultType == matrixType {
		return matrix, notes, nil
	}
	vector, ok := asVector(matrix)
	switch {
	case ok && resultType == vectorType:
		return vector, notes, nil
	case ok && resultType == scalarType && len(vector) == 1:
		return promql.Scalar{T: vector[0].T, V: vector[0].F}, notes, nil
	}
	return nil, nil, ErrMalformed
}

// asVector returns false unless each series has exactly one point.
func asVector(matrix promql.Matrix) (promql.Vector, bool) {
	vector := make(promql.Vector, len(matrix))
	for i, s := range matrix {
		switch {
		case len(s.Floats)+len(s.Histograms) != 1:
			return nil, false
		case len(s.Floats) == 1:
			vector[i] = promql.Sample{Metric: s.Metric, T: s.Floats[0].T, F: s.Floats[0].F}
		default:
			vector[i] = promql.Sample{Metric: s.Metric, T: s.Histograms[0].T, H: s.Histograms[0].H}
		}
	}
	return vector, true
}

// minPointBytes is the size of a float with a timestamp of one byte.
const minPointBytes = 9

func (d *decoder) series() (s promql.Series) {
	if key := d.Bytes(); len(key) > 0 {
		if model.CheckKey(key) != nil {
			d.Fail()
			return s
		}
		s.Metric = model.KeyLabels(key)
	}
	if n := d.count(minPointBytes); n > 0 {
		s.Floats = make([]promql.FPoint, n)
	}
	t := int64(0)
	for i := range s.Floats {
		t += d.Varint()
		s.Floats[i] = promql.FPoint{T: t, F: d.Float()}
	}
	t = 0
	for n := d.count(minPointBytes); n > 0 && !d.Bad; n-- {
		t += d.Varint()
		s.Histograms = append(s.Histograms, promql.HPoint{T: t, H: d.histogram()})
	}
	return s
}

func (d *decoder) histogram() *histogram.FloatHistogram {
	h := &histogram.FloatHistogram{
		CounterResetHint: histogram.CounterResetHint(d.Byte()), Schema: int32(d.Varint()),
		ZeroThreshold: d.Float(), ZeroCount: d.Float(), Count: d.Float(), Sum: d.Float(), CustomValues: d.floats(),
	}
	h.PositiveSpans, h.PositiveBuckets = d.side()
	h.NegativeSpans, h.NegativeBuckets = d.side()
	return h
}

func (d *decoder) side() (spans []histogram.Span, buckets []float64) {
	expected := 0
	for range d.count(2) {
		span := histogram.Span{Offset: int32(d.Varint()), Length: uint32(d.Uvarint())}
		spans = append(spans, span)
		expected += int(span.Length)
	}
	buckets = d.floats()
	if len(buckets) != expected {
		d.Fail()
	}
	return spans, buckets
}

func (d *decoder) floats() (values []float64) {
	for range d.count(8) {
		values = append(values, d.Float())
	}
	return values
}
