package ingest

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/golang/snappy"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// transcript is an Appender that describes everything that it receives, regardless of the batches.
type transcript struct {
	series, metadata []string
	batches          int
}

func (s *transcript) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	s.batches++
	for _, x := range b.Series {
		text := fmt.Sprintf("%q %v %x %v", x.Key, b.T[x.From:x.To], b.V[x.From:x.To], b.Exemplars[x.EFrom:x.ETo])
		for k := x.From; k < min(x.To, len(b.ST)); k++ {
			if b.ST[k] != 0 {
				text += fmt.Sprint(" start ", k-x.From, b.ST[k])
			}
		}
		for _, h := range b.Hist[x.HFrom:x.HTo] {
			encoded, _ := marshalHistogram(&h)
			text += fmt.Sprintf(" %x", encoded)
		}
		s.series = append(s.series, text)
	}
	for _, m := range b.Metadata {
		s.metadata = append(s.metadata, fmt.Sprint(m))
	}
	return model.AppendResult{}, nil
}

func TestMergedMessagesEqualRequests(t *testing.T) {
	var merged, separate transcript
	h, err := New(&merged, nil)
	require.NoError(t, err)
	reference, err := New(&separate, nil)
	require.NoError(t, err)
	rng := rand.New(rand.NewPCG(1, 0))
	_, err = h.WriteMessages(t.Context(), func(w *MessageWriter) error {
		for i := range 100 {
			body := encodeV1(t, randomRequest(rng))
			if i%2 == 1 {
				body = encodeV2(t, randomRequest(rng))
			}
			body = snappy.Encode(nil, body)
			want := reference.newRequest(t.Context(), body).StoreRemoteWrite(body)
			invalid, err := w.Write(body, func(r *Request) error { return r.StoreRemoteWrite(body) })
			require.NoError(t, err)
			require.Equal(t, want, invalid)
		}
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, separate.series, merged.series)
	require.Equal(t, separate.metadata, merged.metadata)
	require.Less(t, merged.batches, separate.batches/10)
}

func TestStorageFailureIsNotInvalidMessage(t *testing.T) {
	large := []byte(strings.Repeat("a 1\nb 1\n", batchSamples))
	for name, s := range map[string]*store{
		"error": {err: fmt.Errorf("%w by mistake", ErrMalformed)},
		"panic": {hook: func(context.Context) { panic("storage") }},
	} {
		h, err := New(s, nil)
		require.NoError(t, err)
		_, err = h.WriteMessages(t.Context(), func(w *MessageWriter) error {
			invalid, err := w.Write(nil, func(*Request) error { panic("decoder") })
			require.NoError(t, err)
			require.ErrorContains(t, invalid, "decoder")
			invalid, err = w.Write(large, func(r *Request) error { return r.StoreText(large, TextOptions{Format: Prometheus}) })
			require.NoError(t, invalid, name)
			return err
		})
		require.Error(t, err, name)
		require.True(t, h.o.Memory.TryAcquire(8*int64(h.o.MaxBodyBytes)), "all memory is released")
	}
}

func TestAdapterJSON(t *testing.T) {
	for body, want := range map[string]string{
		`{"timestamp":"2026-01-02T03:04:05.678+01:00","value":"1.5","name":"up","labels":{"__name__":"up","job":"a","empty":""}}`: `{__name__="up", job="a"} 1.5 1767319445678`,
		`{"value":2,"name":"up"}` + "\r\n":                 `{__name__="up"} 2 7`,
		`{"value":"NaN","labels":{"__name__":"up"}}`:       `{__name__="up"} NaN 7`,
		`{"name":"up","value":1,"tags":{"host":"a"}}`:      `unknown field "tags"`,
		`{"name":"a","value":1,"labels":{"__name__":"b"}}`: "send only one of them",
		`{"name":"up"}`:              `"value" must be a number`,
		`{"name":"up","value":null}`: `"value" must be a number`,
		`{"value":"1"}`:              "the metric name is missing",
		`{"name":"up","value":"1","timestamp":1700000000}`: "RFC 3339",
		`{"name":"up","value":"1"}{"name":"b"}`:            "after top-level value",
		"{\"name\":\"\xff\",\"value\":\"1\"}":              "not valid UTF-8",
	} {
		s := &store{}
		h, err := New(s, nil)
		require.NoError(t, err)
		if err := h.newRequest(t.Context(), nil).StoreAdapterJSON([]byte(body), 7); err != nil {
			require.ErrorContains(t, err, want, body)
			require.Empty(t, s.got.Series)
			continue
		}
		require.Equal(t, want, fmt.Sprint(keyText(s.got.Series[0].Key), " ", s.got.V[0], s.got.T[0]))
	}
}

func TestAdapterJSONWithLabelsIsStoredDespiteUnknownField(t *testing.T) {
	s := &store{}
	h, err := New(s, nil)
	require.NoError(t, err)
	err = h.newRequest(t.Context(), nil).StoreAdapterJSON([]byte(`{"name":"up","value":"3","labels":{"job":"a"},"@version":"1"}`), 7)
	require.ErrorContains(t, err, `unknown field "@version"`)
	require.Equal(t, `{__name__="up", job="a"} [3]`, fmt.Sprint(keyText(s.got.Series[0].Key), " ", s.got.V))
}

func FuzzAdapterJSON(f *testing.F) {
	f.Add([]byte(`{"timestamp":"2026-01-02T03:04:05Z","value":"1","name":"up","labels":{"__name__":"up","job":"a"}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		s := &store{}
		h, err := New(s, nil)
		require.NoError(t, err)
		if h.newRequest(t.Context(), body).StoreAdapterJSON(bytes.Clone(body), 0) == nil {
			require.Len(t, s.got.T, 1)
			require.NoError(t, model.CheckKey(s.got.Series[0].Key))
		}
	})
}

// BenchmarkSmallMessages measures messages with one line each, which many Kafka producers send.
func BenchmarkSmallMessages(b *testing.B) {
	for format, text := range map[Format]string{
		LineProtocol: "cpu,cpu=cpu0,host=a idle=92.5,user=5.5,system=2 1700000000000000000\n",
		Prometheus:   "http_requests_total{code=\"200\",instance=\"a:9100\",job=\"api\"} 1027 1700000000000\n",
		"adapter":    `{"timestamp":"2026-01-02T03:04:05Z","value":"1","name":"up","labels":{"__name__":"up","instance":"a:9100","job":"api"}}`,
	} {
		b.Run(string(format), func(b *testing.B) {
			h, err := New(&store{}, nil)
			require.NoError(b, err)
			body := []byte(text)
			b.ReportAllocs()
			_, err = h.WriteMessages(b.Context(), func(w *MessageWriter) error {
				for b.Loop() {
					invalid, err := w.Write(body, func(r *Request) error {
						if format == "adapter" {
							return r.StoreAdapterJSON(body, 0)
						}
						return r.StoreText(body, TextOptions{Format: format})
					})
					if invalid != nil || err != nil {
						b.Fatal(invalid, err)
					}
				}
				return nil
			})
			require.NoError(b, err)
		})
	}
}
