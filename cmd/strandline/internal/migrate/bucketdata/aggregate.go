package bucketdata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// aggregateEncoding identifies a downsampled chunk of Thanos. It contains one entry per aggregate:
//
//	| length <uvarint> | encoding <1 byte> | Prometheus chunk <length bytes> |
//
// An absent aggregate has only the length 0. Each chunk has one sample per window that had data, at the
// window's last millisecond, or for the last window at the time of the last raw sample.
//
// The counter aggregate starts at the first raw value and adds every increase, so it has no resets. For
// floats, it has two more samples: the first raw sample before the windows, and the last raw value after
// them. Early releases of Thanos wrote only the latter.
const aggregateEncoding chunkenc.Encoding = 0xff

// The aggregates, in the order in which they are stored.
const (
	aggregateCount = iota
	aggregateSum
	aggregateMin
	aggregateMax
	aggregateCounter
	aggregateKinds
)

const (
	// A window is limited to one sample per minSpacing milliseconds, plus extraSamples, because a server
	// rejects denser summaries.
	minSpacing   = 100
	extraSamples = 10
	// maxTimestamp prevents overflows in the arithmetic on timestamps.
	maxTimestamp = 1 << 60
	// counterPrecision bounds the relative rounding error that a counter aggregate accumulates in one window.
	counterPrecision = 1e-11
)

var errInvalidAggregates = errors.New("invalid downsampled chunk")

// aggregatePool makes a chunks.Reader return downsampled chunks instead of rejecting their encoding.
type aggregatePool struct{ chunkenc.Pool }

func (p aggregatePool) Get(encoding chunkenc.Encoding, data []byte) (chunkenc.Chunk, error) {
	if encoding == aggregateEncoding {
		return aggregateChunk{data: data}, nil
	}
	return p.Pool.Get(encoding, data)
}

// aggregateChunk carries the bytes of a downsampled chunk. Only Bytes and Encoding may be called.
type aggregateChunk struct {
	chunkenc.Chunk
	data []byte
}

func (c aggregateChunk) Bytes() []byte { return c.data }

func (aggregateChunk) Encoding() chunkenc.Encoding { return aggregateEncoding }

// aggregates is a decoded chunk.
type aggregates struct {
	windows     []window
	first, last float64           // the first and the last raw value, or NaN if unknown
	histograms  []histogramWindow // one per window, or nil for floats
	isGauge     bool              // the histograms are gauges
	thorough    bool              // connect allows more resets, and searches further
}

// window describes the samples of 5 minutes or of an hour. For histograms, it has only the times and the count.
type window struct {
	chunk *aggregates
	index int // in chunk.windows

	minT, maxT    int64 // the times that its first and last sample get
	count         int
	sum, min, max float64
	// increase is the increase as a counter since the previous window, or since the first sample of the chunk.
	// It is NaN if unknown.
	increase  float64
	tolerance float64 // the rounding error of increase

	// previous is the value before the window, or its own first value if startsChunk is set. last is NaN if the
	// increase cannot be reproduced. aggregates.connect sets both.
	previous, last float64
	startsChunk    bool
}

// point is a sample of one aggregate.
type point struct {
	t int64
	v float64
	h *histogram.FloatHistogram // nil for a float
}

// splitAggregates returns the chunk of each aggregate, or nil for those that are absent or empty.
func splitAggregates(data []byte) (list [aggregateKinds]chunkenc.Chunk, err error) {
	const headerSize = 2 // the number of samples
	for kind := range list {
		length, n := binary.Uvarint(data)
		if n <= 0 {
			return list, errors.New("a length is truncated")
		}
		data = data[n:]
		if length == 0 {
			continue
		}
		if length < headerSize || length >= uint64(len(data)) {
			return list, fmt.Errorf("an aggregate has the length %d, with %d bytes remaining", length, len(data))
		}
		if length > headerSize {
			if list[kind], err = chunkenc.FromData(chunkenc.Encoding(data[0]), data[1:1+length]); err != nil {
				return list, err
			}
		}
		data = data[1+length:]
	}
	return list, nil
}

func readPoints(chunk chunkenc.Chunk) ([]point, error) {
	if chunk == nil {
		return nil, nil
	}
	points := make([]point, 0, chunk.NumSamples())
	it := chunk.Iterator(nil)
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		var p point
		if kind == chunkenc.ValFloat {
			p.t, p.v = it.At()
		} else {
			p.t, p.h = it.AtFloatHistogram(nil)
		}
		points = append(points, p)
	}
	return points, it.Err()
}

// decodeAggregates decodes a downsampled chunk. Its errors wrap errInvalidAggregates.
func decodeAggregates(data []byte, resolution int64) (*aggregates, error) {
	list, err := splitAggregates(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalidAggregates, err)
	}
	var points [aggregateKinds][]point
	for kind, chunk := range list {
		if points[kind], err = readPoints(chunk); err != nil {
			return nil, fmt.Errorf("%w: %w", errInvalidAggregates, err)
		}
	}
	counts, sums := points[aggregateCount], points[aggregateSum]
	for i, p := range counts {
		if !(p.v >= 1) || math.IsInf(p.v, 0) || p.t < -maxTimestamp || p.t > maxTimestamp || i > 0 && p.t <= counts[i-1].t {
			return nil, fmt.Errorf("%w: the window at %d has the count %v or is out of order", errInvalidAggregates, p.t, p.v)
		}
	}
	isHistogram := len(sums) > 0 && sums[0].h != nil
	required := []int{aggregateSum, aggregateMin, aggregateMax}
	if isHistogram {
		required = []int{aggregateSum, aggregateCounter}
	}
	for _, kind := range required {
		if !sameWindows(counts, points[kind], isHistogram) {
			return nil, fmt.Errorf("%w: its aggregates have different windows", errInvalidAggregates)
		}
	}
	if !isHistogram {
		return floatAggregates(&points, resolution), nil
	}
	a, err := histogramAggregates(counts, sums, points[aggregateCounter], resolution)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalidAggregates, err)
	}
	return a, nil
}

// sameWindows reports whether an aggregate has one sample of the expected type for each count.
func sameWindows(counts, points []point, isHistogram bool) bool {
	if len(points) != len(counts) {
		return false
	}
	for i, p := range points {
		if p.t != counts[i].t || (p.h != nil) != isHistogram {
			return false
		}
	}
	return true
}

func floatAggregates(points *[aggregateKinds][]point, resolution int64) *aggregates {
	a := &aggregates{first: math.NaN(), last: math.NaN()}
	counts, counters := points[aggregateCount], points[aggregateCounter]
	n := len(counts)
	if n == 0 {
		return a
	}
	a.windows = make([]window, 0, n)
	firstT := int64(math.MinInt64)
	switch {
	case len(counters) == n+2 && sameWindows(counts, counters[1:n+1], false):
		firstT = counters[0].t
		a.first = counters[0].v
		a.last = counters[n+1].v
		counters = counters[1:]
	case len(counters) == n+1 && sameWindows(counts, counters[:n], false):
		a.first = points[aggregateMin][0].v
		a.last = counters[n].v
	default: // Thanos omits counter samples after an infinite value, and mixes them when it merges overlapping blocks.
		counters = nil
	}
	previousT, previousCounter := int64(math.MinInt64), a.first
	for i, count := range counts {
		w := window{
			chunk: a, index: i, startsChunk: i == 0, maxT: count.t,
			sum: points[aggregateSum][i].v, min: points[aggregateMin][i].v, max: points[aggregateMax][i].v, increase: math.NaN(),
		}
		w.place(count.v, max(floor(count.t, resolution), previousT+1), firstT)
		magnitude := max(math.Abs(w.min), math.Abs(w.max))
		if counters != nil {
			if increase := counters[i].v - previousCounter; !math.IsNaN(increase) && !math.IsInf(increase, 0) {
				w.increase = increase
				magnitude = max(magnitude, math.Abs(counters[i].v))
			}
			previousCounter = counters[i].v
		}
		w.tolerance = magnitude * counterPrecision
		previousT = count.t
		a.windows = append(a.windows, w)
	}
	return a
}

// place sets the count and minT of a window whose samples are not before start. firstT is the time of the
// chunk's first raw sample. For later windows, minT continues the spacing of the samples.
func (w *window) place(count float64, start, firstT int64) {
	startsChunk := start < firstT && firstT <= w.maxT
	if startsChunk {
		start = firstT
	}
	span := w.maxT - start + 1
	w.count = int(min(count, float64(min(span, span/minSpacing+extraSamples))))
	w.sum *= float64(w.count) / count
	w.minT = start - 1 + span/int64(w.count)
	if startsChunk {
		w.minT = start
	}
}
