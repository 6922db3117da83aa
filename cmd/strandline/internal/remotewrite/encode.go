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
	"github.com/strandline-db/strandline/shard/model/temporality"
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

// Encoder builds one remote write message at a time, and reuses its buffers. It copies all arguments. The zero value
// is an empty 2.0 message. An Encoder is not safe for concurrent use.
type Encoder struct {
	protocol  Protocol
	message   []byte            // in 2.0, only the symbols
	allSeries []byte            // in 2.0, the completed series
	series    []byte            // the current one; empty if there is none
	symbols   map[string]uint64 // of a 2.0 message

	describe func(name string) (model.Metadata, bool) // see Options.Describe
	metadata map[string][]byte                        // the encoded fields of a 2.0 message, by series name

	item, refs, compressed []byte // scratch
}

// Reset begins an empty message.
func (e *Encoder) Reset(p Protocol) {
	e.protocol = p
	e.message = e.message[:0]
	e.allSeries = e.allSeries[:0]
	e.series = e.series[:0]
	clear(e.symbols)
	clear(e.metadata)
}

// BeginSeries begins a TimeSeries. It must precede AddSample, AddHistogram and AddExemplar.
func (e *Encoder) BeginSeries(key []byte) {
	e.endSeries()
	if e.protocol == V1 {
		e.series = append(e.series, key...)
		return
	}
	if e.symbols == nil {
		e.symbols = map[string]uint64{}
	}
	e.symbol(nil) // the first symbol must be empty
	e.series = e.appendLabelRefs(e.series, key)
}

func (e *Encoder) endSeries() {
	if len(e.series) == 0 {
		return
	}
	if e.protocol == V1 {
		e.message = appendField(e.message, fieldSeriesV1, e.series)
	} else {
		e.allSeries = appendField(e.allSeries, fieldSeriesV2, e.series)
	}
	e.series = e.series[:0]
}

// AddSample adds a float with its stored start timestamp, which is 0 if it has none.
func (e *Encoder) AddSample(t, start int64, v float64) {
	if start == 0 || e.protocol == V1 && !temporality.IsDelta(start) {
		e.series = remote.AppendSample(e.series, t, v) // it is the same in both versions
		return
	}
	e.item = appendPoint(e.item[:0], fieldValueV2, t, v)
	if e.protocol == V2 {
		e.item = appendTimestamp(e.item, fieldStartV2, temporality.Start(start))
	}
	e.item = e.appendTemporality(e.item, start)
	e.series = appendField(e.series, fieldSamplesV2, e.item)
}

// AddHistogram adds a native histogram.
func (e *Encoder) AddHistogram(h model.HistogramSample) (err error) {
	if e.protocol == V1 {
		message := histogramV1(h)
		message.XXX_unrecognized = e.appendTemporality(nil, h.ST)
		e.series, err = remote.AppendHistogram(e.series, message)
		return err
	}
	item, err := histogramV2(h).Marshal()
	if err != nil {
		return err
	}
	e.series = appendField(e.series, fieldHistogramsV2, e.appendTemporality(item, h.ST))
	return nil
}

// appendTemporality appends the field from which Strandline reads a start timestamp with its temporality. In 1.0, only
// deltas need it, because samples without a start timestamp are cumulative.
func (e *Encoder) appendTemporality(dst []byte, start int64) []byte {
	kind := temporality.Of(start)
	if kind == temporality.Unrecorded || e.protocol == V1 && kind != temporality.Delta {
		return dst
	}
	return appendTimestamp(dst, temporality.RemoteWriteField, start)
}

// AddExemplar adds an exemplar, or a summary of downsampled data, which only Strandline accepts.
func (e *Encoder) AddExemplar(x *model.Exemplar) {
	if e.protocol == V1 {
		e.series = remote.AppendExemplar(e.series, x)
		return
	}
	e.item = e.appendLabelRefs(e.item[:0], x.Labels)
	e.item = appendPoint(e.item, fieldExemplarV2, x.T, x.Value)
	e.series = appendField(e.series, fieldExemplarsV2, e.item)
}

// AddMetadata adds the metadata of a metric to a 1.0 message.
func (e *Encoder) AddMetadata(m *model.Metadata) (err error) {
	e.message, err = remote.AppendMetadata(e.message, m)
	return err
}

// Finish returns the uncompressed message. It is valid until Reset, which must be the next call.
func (e *Encoder) Finish() []byte {
	e.endSeries()
	e.message = append(e.message, e.allSeries...)
	return e.message
}

// encode returns the compressed body of a request.
func (e *Encoder) encode(r *request, p Protocol) ([]byte, error) {
	e.Reset(p)
	b := r.batch
	for _, s := range r.series {
		e.BeginSeries(s.Key)
		for i := s.From; i < s.To; i++ {
			e.AddSample(b.T[i], b.StartAt(i), b.V[i])
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			if err := e.AddHistogram(h); err != nil {
				return nil, err
			}
		}
		for i := s.EFrom; i < s.ETo; i++ {
			e.AddExemplar(&b.Exemplars[i])
		}
		e.addSeriesMetadata(s.Key)
	}
	return e.compress(), nil
}

// encodeMetadata returns the compressed body of a 1.0 request that has only metadata.
func (e *Encoder) encodeMetadata(list []model.Metadata) ([]byte, error) {
	e.Reset(V1)
	for i := range list {
		if err := e.AddMetadata(&list[i]); err != nil {
			return nil, err
		}
	}
	return e.compress(), nil
}

// compress returns a copy, because an HTTP transport may still read a request body after the response has arrived.
func (e *Encoder) compress() []byte {
	e.compressed = snappy.Encode(e.compressed[:cap(e.compressed)], e.Finish())
	return bytes.Clone(e.compressed)
}

func (e *Encoder) appendLabelRefs(dst, key []byte) []byte {
	e.refs = e.refs[:0]
	for name, value, rest, ok := model.NextKeyLabel(key); ok; name, value, rest, ok = model.NextKeyLabel(rest) {
		e.refs = protowire.AppendVarint(e.refs, e.symbol(name))
		e.refs = protowire.AppendVarint(e.refs, e.symbol(value))
	}
	return appendField(dst, fieldLabelRefsV2, e.refs)
}

// symbol returns the reference of a string, and adds it to the message if it is new.
func (e *Encoder) symbol(s []byte) uint64 {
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
		return new(writev2.FromIntHistogram(temporality.Start(h.ST), h.T, h.H))
	}
	return new(writev2.FromFloatHistogram(temporality.Start(h.ST), h.T, h.FH))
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
