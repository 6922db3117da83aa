package remotedata

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// maxFrame bounds a frame of a stream. Prometheus sends about 1 MiB.
const maxFrame = 256 << 20

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errFrame   = errors.New("corrupt frame in the remote read response")
)

// remoteRead asks for a stream of chunks, and takes samples too.
func (s *Server) remoteRead(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
	q := &prompb.Query{StartTimestampMs: minT, EndTimestampMs: maxT}
	for _, m := range match {
		q.Matchers = append(q.Matchers, &prompb.LabelMatcher{Type: prompb.LabelMatcher_Type(m.Type), Name: m.Name, Value: m.Value})
	}
	raw, err := (&prompb.ReadRequest{
		Queries:               []*prompb.Query{q},
		AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS, prompb.ReadRequest_SAMPLES},
	}).Marshal()
	if err != nil {
		return err
	}
	req := client.Request{Method: http.MethodPost, Path: "/api/v1/read", Header: http.Header{}, Body: snappy.Encode(nil, raw)}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("Content-Encoding", "snappy")
	req.Header.Set("X-Prometheus-Remote-Read-Version", "0.1.0")
	req.Header.Set("X-Strandline-Accept-JSON-Lines", "2")
	return s.o.Client.Read(ctx, req, func(res *http.Response) error {
		if strings.HasPrefix(res.Header.Get("Content-Type"), "application/stream+json") {
			s.strandline = true // Its configuration may be hidden.
			return ingest.ParseJSONLines(res.Body, emit)
		}
		s.lossy = s.lossy || s.estimated
		s.withoutStarts = s.strandline
		if strings.HasPrefix(res.Header.Get("Content-Type"), "application/x-streamed-protobuf") {
			return readStream(res.Body, minT, maxT, emit)
		}
		return readSamples(res.Body, emit)
	})
}

// readStream reads frames: a length as a uvarint, a CRC32C, and a message of that length.
func readStream(body io.Reader, minT, maxT int64, emit func(*model.Batch) error) error {
	in := bufio.NewReaderSize(body, 1<<20)
	var series transfer.Series
	var it chunkenc.Iterator
	var frame bytes.Buffer
	for {
		n, err := binary.ReadUvarint(in)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if n > maxFrame {
			return errFrame
		}
		frame.Reset()
		if _, err := io.CopyN(&frame, in, int64(n)+crc32.Size); err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		sum, data := frame.Bytes()[:crc32.Size], frame.Bytes()[crc32.Size:]
		if crc32.Checksum(data, castagnoli) != binary.BigEndian.Uint32(sum) {
			return errFrame
		}
		var m prompb.ChunkedReadResponse
		if err := m.Unmarshal(data); err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		for _, x := range m.ChunkedSeries {
			series.Key = keyOf(series.Key[:0], x.Labels)
			for _, raw := range x.Chunks {
				if len(raw.Data) < 3 { // a count of samples, and more
					return errFrame
				}
				c, err := chunkenc.FromData(chunkenc.Encoding(raw.Type), raw.Data)
				if err != nil {
					return err
				}
				if it, err = series.AddChunk(c, it, minT, maxT, nil); err != nil {
					return err
				}
			}
			if err := series.Emit(emit); err != nil {
				return err
			}
		}
	}
}

// readSamples reads an answer that comes whole.
func readSamples(body io.Reader, emit func(*model.Batch) error) error {
	packed, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	raw, err := snappy.Decode(nil, packed)
	if err != nil {
		return err
	}
	var m prompb.ReadResponse
	if err := m.Unmarshal(raw); err != nil {
		return err
	}
	var series transfer.Series
	for _, r := range m.Results {
		for _, x := range r.Timeseries {
			series.Key = keyOf(series.Key[:0], x.Labels)
			for _, p := range x.Samples {
				series.Add(p.Timestamp, p.Value)
			}
			for _, h := range x.Histograms {
				if h.IsFloatHistogram() {
					series.AddHistogram(h.Timestamp, nil, h.ToFloatHistogram())
				} else {
					series.AddHistogram(h.Timestamp, h.ToIntHistogram(), nil)
				}
			}
			if err := series.Emit(emit); err != nil {
				return err
			}
		}
	}
	return nil
}

func keyOf(dst []byte, ls []prompb.Label) []byte {
	b := labels.NewScratchBuilder(len(ls))
	for _, l := range ls {
		b.Add(l.Name, l.Value)
	}
	b.Sort()
	return model.AppendKey(dst, b.Labels())
}

// export reads the JSON lines of VictoriaMetrics. Its only NaN is the stale marker, written as null.
// The request must not set reduce_mem_usage, which bypasses deduplication.
func (s *Server) export(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
	emit = trimmed(minT, maxT, emit)
	return s.get(ctx, "/api/v1/export", exportForm(selector.Format(match), minT, maxT), func(r io.Reader) error {
		return ingest.ParseJSONLinesLimit(r, math.MaxInt32, func(b *model.Batch) error {
			for k, v := range b.V {
				if math.IsNaN(v) {
					b.V[k] = math.Float64frombits(value.StaleNaN)
				}
			}
			return emit(b)
		})
	})
}

// trimmed returns a function that passes the samples from minT to maxT to emit, one series at a time.
func trimmed(minT, maxT int64, emit func(*model.Batch) error) func(*model.Batch) error {
	var series transfer.Series
	return func(b *model.Batch) error {
		for _, x := range b.Series {
			series.Key = x.Key
			for k := x.From; k < x.To; k++ {
				if minT <= b.T[k] && b.T[k] <= maxT {
					series.AddWithStart(b.StartAt(k), b.T[k], b.V[k])
				}
			}
			for _, h := range b.Hist[x.HFrom:x.HTo] {
				if minT <= h.T && h.T <= maxT {
					series.AddHistogramSample(h)
				}
			}
			if err := series.Emit(emit); err != nil {
				return err
			}
		}
		return nil
	}
}

// toWholeSecond extends the range of a reader to the end that an export uses. VictoriaMetrics deduplicates only
// within the requested range, so a count and an export agree only if they end at the same time.
func toWholeSecond(read reader) reader {
	return func(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
		return read(ctx, match, minT, exportEnd(maxT)*1000, trimmed(minT, maxT, emit))
	}
}

// exportEnd rounds a time in milliseconds up to a positive number of seconds.
func exportEnd(maxT int64) int64 { return max(1, (maxT+999)/1000) }

// exportForm widens a range to whole seconds, because VictoriaMetrics may truncate a fraction to the
// millisecond before it.
func exportForm(selector string, minT, maxT int64) url.Values {
	return url.Values{"match[]": {selector}, "start": {strconv.FormatInt(minT/1000, 10)}, "end": {strconv.FormatInt(exportEnd(maxT), 10)}}
}
