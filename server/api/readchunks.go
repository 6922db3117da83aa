package api

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"iter"
	"log/slog"

	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
)

// maxFrame is about the most bytes of a frame of chunks, as in Prometheus.
const maxFrame = 1 << 20

// stream answers with pieces that are made while they are sent, however long that goes on after
// this returns. It calls release when the response has ended.
func (a *API) stream(request context.Context, release func(), rc *fasthttp.RequestCtx, kind string, pieces func(context.Context) iter.Seq2[[]byte, error]) (*answer, error) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(request))
	unbind := context.AfterFunc(a.base, func() { cancel(model.ErrClosed) })
	next, stop := iter.Pull2(pieces(ctx))
	s := &stream{ctx: ctx, next: next, log: a.opts.Logger, sent: func() {}, end: func() {
		stop()
		unbind()
		cancel(nil)
		release()
	}}
	var err error
	// Until the first piece, nothing is written, so only the request's context detects a disconnect.
	detach := context.AfterFunc(request, func() { cancel(context.Cause(request)) })
	s.rest, err, _ = next()
	detach()
	if err != nil { // The status can still be set.
		return nil, errors.Join(err, s.Close())
	}
	s.sent = quota.Streams(rc)
	rc.SetBodyStream(s, -1)
	return &answer{kind: kind}, nil
}

// stream hands on pieces as they are made.
type stream struct {
	ctx       context.Context // of the request
	next      func() ([]byte, error, bool)
	log       *slog.Logger
	end, sent func() // called once
	rest      []byte // of the piece that is read
}

// Read implements io.Reader. After an error the client sees that the answer is not whole.
func (s *stream) Read(p []byte) (int, error) {
	for len(s.rest) == 0 {
		piece, err, more := s.next()
		if !more {
			_ = s.Close() // it does not fail. Who sees the end may ask again at once.
			return 0, io.EOF
		}
		if err != nil {
			s.log.ErrorContext(s.ctx, "remote read response ended early", "err", err)
			return 0, err
		}
		s.rest = piece
	}
	n := copy(p, s.rest)
	s.rest = s.rest[n:]
	return n, nil
}

// Close implements io.Closer. It may be called more than once.
func (s *stream) Close() error {
	if s.end != nil {
		s.end()
		s.sent()
		s.end = nil
	}
	return nil
}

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
