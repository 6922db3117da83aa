package server

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// nowhere takes all samples and keeps none.
type nowhere struct{}

func (nowhere) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	return model.AppendResult{Samples: len(b.T)}, nil
}

// writeOf is a remote-write request of n samples, as it goes over the wire.
func writeOf(b *testing.B, n int) []byte {
	b.Helper()
	w := prompb.WriteRequest{Timeseries: make([]prompb.TimeSeries, n)}
	for i := range w.Timeseries {
		w.Timeseries[i] = prompb.TimeSeries{
			Labels:  []prompb.Label{{Name: "__name__", Value: fmt.Sprintf("requests_%d", i%40)}, {Name: "instance", Value: fmt.Sprintf("10.0.0.%d:9090", i)}, {Name: "job", Value: "web"}},
			Samples: []prompb.Sample{{Timestamp: 1764000000000, Value: float64(i) * 1.37}},
		}
	}
	raw, err := w.Marshal()
	if err != nil {
		b.Fatal(err)
	}
	body := snappy.Encode(nil, raw)
	head := fmt.Sprintf("POST /api/v1/write HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-protobuf\r\nContent-Encoding: snappy\r\nContent-Length: %d\r\n\r\n", len(body))
	return append([]byte(head), body...)
}

// BenchmarkWrite is remote-write over loopback into no storage: what the server adds to it.
func BenchmarkWrite(b *testing.B) {
	for _, n := range []int{500, 2000, 200_000} {
		request := writeOf(b, n)
		b.Run(fmt.Sprintf("%dKiB", len(request)>>10), func(b *testing.B) {
			h, err := ingest.New(nowhere{}, nil)
			if err != nil {
				b.Fatal(err)
			}
			s, err := New(&Options{Features: []Feature{h}})
			if err != nil {
				b.Fatal(err)
			}
			if err := s.MountFeatures(nil); err != nil {
				b.Fatal(err)
			}

			addr := listening(b, s)
			b.ReportAllocs()
			b.SetBytes(int64(len(request)))
			b.RunParallel(func(pb *testing.PB) {
				conn, err := net.Dial("tcp", addr)
				if err != nil {
					b.Error(err)
					return
				}
				defer conn.Close()
				in := bufio.NewReader(conn)
				for pb.Next() {
					if _, err := conn.Write(request); err != nil {
						b.Error(err)
						return
					}
					if res, err := http.ReadResponse(in, nil); err != nil || res.StatusCode != 204 {
						b.Errorf("got %v %v", res, err)
						return
					}
				}
			})
		})
	}
}
