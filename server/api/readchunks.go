package api

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"iter"

	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
)

// maxFrame is about the most bytes of a frame of chunks, as in Prometheus.
const maxFrame = 1 << 20

// frames makes the frames of all queries. A piece is valid until the next is asked for.
func (a *API) frames(ctx context.Context, req *prompb.ReadRequest) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for i, q := range req.Queries {
			going := true
			err := a.framesOf(ctx, q, func(series *prompb.ChunkedSeries) (bool, error) {
				msg := prompb.ChunkedReadResponse{ChunkedSeries: []*prompb.ChunkedSeries{series}, QueryIndex: int64(i)}
				raw, err := msg.Marshal()
				if err != nil {
					return false, err
				}
				going = yield(appendFrame(nil, raw), nil)
				return going, nil
			})
			if err != nil {
				yield(nil, err)
				return
			}
			if !going {
				return
			}
		}
	}
}

// framesOf gives each the chunks of one series after the other, of a long one in parts, until it
// wants no more.
func (a *API) framesOf(ctx context.Context, q *prompb.Query, each func(*prompb.ChunkedSeries) (bool, error)) error {
	from, set, err := a.selected(ctx, q)
	if err != nil {
		return err
	}
	defer from.Close()
	samples := &timesAlone{}
	var list chunks.Iterator
	for set.Next() {
		samples.Series = set.At()
		list = storage.NewSeriesToChunkEncoder(samples).Iterator(list)
		out := &prompb.ChunkedSeries{Labels: prompb.FromLabels(a.withExternal(samples.Labels()), nil)}
		size := 0
		for more := list.Next(); more; {
			c := list.At()
			out.Chunks = append(out.Chunks, prompb.Chunk{MinTimeMs: c.MinTime, MaxTimeMs: c.MaxTime, Type: prompb.Chunk_Encoding(c.Chunk.Encoding()), Data: c.Chunk.Bytes()})
			size += len(c.Chunk.Bytes())
			if more = list.Next(); more && size < maxFrame {
				continue
			}
			if going, err := each(out); !going || err != nil {
				return err
			}
			out.Chunks, size = out.Chunks[:0], 0
		}
		if err := list.Err(); err != nil {
			return err
		}
	}
	return set.Err()
}

// appendFrame appends a message behind its length and checksum.
func appendFrame(b, msg []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(msg)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(msg, castagnoli))
	return append(b, msg...)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// timesAlone is a series whose samples come without start timestamps: chunks that have them can't
// be read by most clients. The memory of one series is that of the next.
type timesAlone struct {
	storage.Series
	it chunkenc.Iterator
}

// Iterator implements storage.Series.
func (s *timesAlone) Iterator(chunkenc.Iterator) chunkenc.Iterator {
	s.it = s.Series.Iterator(s.it)
	return startless{s.it}
}

type startless struct{ chunkenc.Iterator }

// AtST implements chunkenc.Iterator.
func (startless) AtST() int64 { return 0 }
