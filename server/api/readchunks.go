package api

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"

	"github.com/strandline-db/strandline/server/internal/xorchunk"
)

// maxFrame is the size of chunks, in bytes, after which a frame ends, as in Prometheus.
const maxFrame = 1 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frames returns a producer that writes each frame of a streamed remote read as one piece.
func (a *API) frames(ctx context.Context, req *prompb.ReadRequest) producer {
	return func(write func([]byte) error) error {
		w := &frameWriter{write: write}
		w.message.ChunkedSeries = []*prompb.ChunkedSeries{&w.series}

		for i, q := range req.Queries {
			w.message.QueryIndex = int64(i)
			err := a.eachSelected(ctx, q, func(s storage.Series) error {
				w.samples = s.Iterator(w.samples)
				return w.writeSeries(a.withExternal(s.Labels()))
			})
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// frameWriter encodes series as frames of chunks. It reuses its memory for each series.
type frameWriter struct {
	write   func([]byte) error
	samples chunkenc.Iterator // of the current series
	mixed   chunks.Iterator   // see addMixed

	// The frame that has not been written yet.
	message    prompb.ChunkedReadResponse // contains only series
	series     prompb.ChunkedSeries
	chunkBytes int    // total size of the chunks
	xor        []byte // the data of the chunks from addFloats

	frame []byte
}

// floatColumns is implemented by the iterators of query.Queryable.
type floatColumns interface {
	// Floats returns all samples, which are valid until the iterator is reused. ok is false if the series has native
	// histograms or cannot be read.
	Floats() (timestamps []int64, values []float64, ok bool)
}

// writeSeries writes w.samples as one frame, or as several if the series is long.
func (w *frameWriter) writeSeries(ls labels.Labels) error {
	w.series.Labels = prompb.FromLabels(ls, w.series.Labels)
	if err := w.addSamples(); err != nil {
		return err
	}
	return w.flush()
}

func (w *frameWriter) addSamples() error {
	if columns, ok := w.samples.(floatColumns); ok {
		if timestamps, values, ok := columns.Floats(); ok {
			return w.addFloats(timestamps, values)
		}
	}
	return w.addMixed()
}

func (w *frameWriter) addFloats(timestamps []int64, values []float64) error {
	for from := 0; from < len(timestamps); from += xorchunk.MaxSamples {
		to := min(from+xorchunk.MaxSamples, len(timestamps))
		start := len(w.xor)
		w.xor = xorchunk.Append(w.xor, timestamps[from:to], values[from:to])

		chunk := prompb.Chunk{MinTimeMs: timestamps[from], MaxTimeMs: timestamps[to-1], Type: prompb.Chunk_XOR, Data: w.xor[start:]}
		if err := w.add(chunk); err != nil {
			return err
		}
	}
	return nil
}

// addMixed adds samples of any type, with the encoder of Prometheus.
func (w *frameWriter) addMixed() error {
	series := &storage.SeriesEntry{SampleIteratorFn: func(chunkenc.Iterator) chunkenc.Iterator { return startless{w.samples} }}
	w.mixed = storage.NewSeriesToChunkEncoder(series).Iterator(w.mixed)
	for w.mixed.Next() {
		c := w.mixed.At()
		chunk := prompb.Chunk{MinTimeMs: c.MinTime, MaxTimeMs: c.MaxTime, Type: prompb.Chunk_Encoding(c.Chunk.Encoding()), Data: c.Chunk.Bytes()}
		if err := w.add(chunk); err != nil {
			return err
		}
	}
	return w.mixed.Err()
}

// add adds a chunk to the frame, and writes the frame if it is full.
func (w *frameWriter) add(chunk prompb.Chunk) error {
	w.series.Chunks = append(w.series.Chunks, chunk)
	w.chunkBytes += len(chunk.Data)
	if w.chunkBytes < maxFrame {
		return nil
	}
	return w.flush()
}

// flush writes the frame unless it has no chunks. A frame is the length of the message, its checksum, and the message.
func (w *frameWriter) flush() error {
	if len(w.series.Chunks) == 0 {
		return nil
	}

	size := w.message.Size()
	w.frame = binary.AppendUvarint(w.frame[:0], uint64(size))
	checksumAt := len(w.frame)
	w.frame = slices.Grow(w.frame, crc32.Size+size)[:checksumAt+crc32.Size+size]

	message := w.frame[checksumAt+crc32.Size:]
	if _, err := w.message.MarshalToSizedBuffer(message); err != nil {
		return err
	}
	binary.BigEndian.PutUint32(w.frame[checksumAt:], crc32.Checksum(message, castagnoli))

	clear(w.series.Chunks)
	w.series.Chunks = w.series.Chunks[:0]
	w.chunkBytes = 0
	w.xor = w.xor[:0]
	return w.write(w.frame)
}

// startless omits start timestamps, because most clients cannot read chunks that have them.
type startless struct{ chunkenc.Iterator }

// AtST implements chunkenc.Iterator.
func (startless) AtST() int64 { return 0 }
