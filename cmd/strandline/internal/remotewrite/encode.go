package remotewrite

import (
	"bytes"
	"math"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/server/remote"
	"github.com/strandline-db/strandline/shard/model"
)

// Field numbers of remote write messages. Samples are encoded by hand, because the generated code omits -0.
const (
	fieldSeriesV1     protowire.Number = 1 // of WriteRequest
	fieldSymbolsV2    protowire.Number = 4 // of Request
	fieldSeriesV2     protowire.Number = 5
	fieldLabelRefsV2  protowire.Number = 1 // of TimeSeries and Exemplar
	fieldSamplesV2    protowire.Number = 2 // of TimeSeries
	fieldHistogramsV2 protowire.Number = 3
	fieldExemplarsV2  protowire.Number = 4
	fieldValueV2      protowire.Number = 1 // of Sample; the timestamp is the next field
	fieldStartV2      protowire.Number = 3
	fieldExemplarV2   protowire.Number = 2 // the value of Exemplar; the timestamp is the next field
)

// encoder has the reusable buffers for encoding a request. The zero value is ready to use.
type encoder struct {
	message, compressed []byte
	series, item, refs  []byte
	allSeries           []byte            // of a 2.0 request, in which they follow the symbols
	symbols             map[string]uint64 // of a 2.0 request
}

// encode returns the compressed body of a request.
func (e *encoder) encode(r *request, p Protocol) ([]byte, error) {
	e.message = e.message[:0]
	encode := e.encodeV2
	if p == V1 {
		encode = e.encodeV1
	}
	if err := encode(r); err != nil {
		return nil, err
	}
	return e.compress(), nil
}

// encodeMetadata returns the compressed body of a 1.0 request that has only metadata.
func (e *encoder) encodeMetadata(list []model.Metadata) (_ []byte, err error) {
	e.message = e.message[:0]
	for i := range list {
		if e.message, err = remote.AppendMetadata(e.message, &list[i]); err != nil {
			return nil, err
		}
	}
	return e.compress(), nil
}

// compress returns a copy, because an HTTP transport may still read a request body after the response has arrived.
func (e *encoder) compress() []byte {
	e.compressed = snappy.Encode(e.compressed[:cap(e.compressed)], e.message)
	return bytes.Clone(e.compressed)
}

func (e *encoder) encodeV1(r *request) (err error) {
	b := r.batch
	for _, s := range r.series {
		e.series = append(e.series[:0], s.Key...)
		for i := s.From; i < s.To; i++ {
			e.series = remote.AppendSample(e.series, b.T[i], b.V[i])
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			if e.series, err = remote.AppendHistogram(e.series, histogramV1(h)); err != nil {
				return err
			}
		}
		for i := s.EFrom; i < s.ETo; i++ {
			e.series = remote.AppendExemplar(e.series, &b.Exemplars[i])
		}
		e.message = appendField(e.message, fieldSeriesV1, e.series)
	}
	return nil
}

func (e *encoder) encodeV2(r *request) error {
	if e.symbols == nil {
		e.symbols = map[string]uint64{}
	}
	defer clear(e.symbols)
	e.symbol(nil) // the first symbol must be empty
	e.allSeries = e.allSeries[:0]
	b := r.batch
	for _, s := range r.series {
		e.series = e.appendLabelRefs(e.series[:0], s.Key)
		for i := s.From; i < s.To; i++ {
			e.item = appendPoint(e.item[:0], fieldValueV2, b.T[i], b.V[i])
			if len(b.ST) > 0 && b.ST[i] != 0 {
				e.item = appendTimestamp(e.item, fieldStartV2, b.ST[i])
			}
			e.series = appendField(e.series, fieldSamplesV2, e.item)
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			item, err := histogramV2(h).Marshal()
			if err != nil {
				return err
			}
			e.series = appendField(e.series, fieldHistogramsV2, item)
		}
		for _, x := range b.Exemplars[s.EFrom:s.ETo] {
			e.item = e.appendLabelRefs(e.item[:0], x.Labels)
			e.item = appendPoint(e.item, fieldExemplarV2, x.T, x.Value)
			e.series = appendField(e.series, fieldExemplarsV2, e.item)
		}
		e.allSeries = appendField(e.allSeries, fieldSeriesV2, e.series)
	}
	e.message = append(e.message, e.allSeries...)
	return nil
}

func (e *encoder) appendLabelRefs(dst, key []byte) []byte {
	e.refs = e.refs[:0]
	for name, value, rest, ok := model.NextKeyLabel(key); ok; name, value, rest, ok = model.NextKeyLabel(rest) {
		e.refs = protowire.AppendVarint(e.refs, e.symbol(name))
		e.refs = protowire.AppendVarint(e.refs, e.symbol(value))
	}
	return appendField(dst, fieldLabelRefsV2, e.refs)
}

// symbol returns the reference of a string, and adds it to the message if it is new.
func (e *encoder) symbol(s []byte) uint64 {
	ref, ok := e.symbols[string(s)]
	if !ok {
		ref = uint64(len(e.symbols))
		e.symbols[string(s)] = ref
		e.message = appendField(e.message, fieldSymbolsV2, s)
	}
	return ref
}

func histogramV1(h model.HistogramSample) *prompb.Histogram {
	if h.H != nil {
		return new(prompb.FromIntHistogram(h.T, h.H))
	}
	return new(prompb.FromFloatHistogram(h.T, h.FH))
}

func histogramV2(h model.HistogramSample) *writev2.Histogram {
	if h.H != nil {
		return new(writev2.FromIntHistogram(h.ST, h.T, h.H))
	}
	return new(writev2.FromFloatHistogram(h.ST, h.T, h.FH))
}

func appendField(dst []byte, field protowire.Number, data []byte) []byte {
	dst = protowire.AppendTag(dst, field, protowire.BytesType)
	return protowire.AppendBytes(dst, data)
}

// appendPoint appends a value and a timestamp, which have consecutive field numbers.
func appendPoint(dst []byte, field protowire.Number, t int64, v float64) []byte {
	dst = protowire.AppendTag(dst, field, protowire.Fixed64Type)
	dst = protowire.AppendFixed64(dst, math.Float64bits(v))
	return appendTimestamp(dst, field+1, t)
}

func appendTimestamp(dst []byte, field protowire.Number, t int64) []byte {
	dst = protowire.AppendTag(dst, field, protowire.VarintType)
	return protowire.AppendVarint(dst, uint64(t))
}
