package ingest

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/golang/snappy"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/require"
)

// allocated is how many bytes f takes from the heap.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestDeclaredLength(t *testing.T) {
	h, err := New(&store{}, &Options{MaxBodyBytes: 1 << 20})
	require.NoError(t, err)
	for _, tc := range []struct {
		name string
		body []byte
		want error
	}{
		{"more than allowed", append(binary.AppendUvarint(nil, 1<<31), 0), ErrTooLarge},
		{"more than can be", append(binary.AppendUvarint(nil, 1<<19), 0, 0), ErrMalformed},
		{"no length", bytes.Repeat([]byte{0xff}, 12), ErrMalformed},
		{"honest but too large", snappy.Encode(nil, make([]byte, 1<<21)), ErrTooLarge},
	} {
		t.Run(tc.name, func(t *testing.T) {
			took := allocated(func() {
				_, err := h.write(h.newRequest(t.Context(), tc.body), protocolV1, tc.body)
				require.ErrorIs(t, err, tc.want)
			})
			require.Less(t, took, uint64(256<<10))
		})
	}
}

func TestConsecutiveLargeBodiesShareDecompressionBuffer(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // A collection would free the idle buffer.
	h, err := New(&store{}, nil)
	require.NoError(t, err)
	body := snappy.Encode(nil, make([]byte, 3*keepBytes))
	send := func() {
		r := h.newRequest(t.Context(), body)
		defer r.release()
		_, err := h.write(r, protocolV1, body)
		require.ErrorIs(t, err, ErrMalformed)
	}
	send()
	require.Less(t, allocated(send), uint64(keepBytes), "bytes allocated for the second request")
}

// A pooled decoder must not refer to the buffer of a large body, which another request can be using.
func TestDecoderOfLargeBodyIsDiscarded(t *testing.T) {
	h, err := New(&store{}, nil)
	require.NoError(t, err)
	var used *decoder
	h.decoders.New = func() *decoder {
		used = newDecoder()
		return used
	}
	body := snappy.Encode(nil, make([]byte, keepBytes+1))
	r := h.newRequest(t.Context(), body)
	defer r.release()
	_, err = h.write(r, protocolV1, body)
	require.ErrorIs(t, err, ErrMalformed)
	first := used
	require.NotSame(t, first, h.decoders.Get(), "decoder of the next request")
}

// TestUnfolding sends small bodies of which each byte becomes much in memory.
func TestUnfolding(t *testing.T) {
	const most = 1 << 20
	h, err := New(&store{}, &Options{MaxBodyBytes: most})
	require.NoError(t, err)
	inSeries := func(field string) []byte {
		b := bytes.Repeat([]byte(field), 500000)
		return append(binary.AppendUvarint([]byte{0x0a}, uint64(len(b))), b...)
	}
	big := writev2.Request{Symbols: []string{"", string(make([]byte, 1<<19))}, Timeseries: []writev2.TimeSeries{{LabelsRefs: make([]uint32, 100000)}}}
	for i := range big.Timeseries[0].LabelsRefs {
		big.Timeseries[0].LabelsRefs[i] = 1
	}
	refs, err := big.Marshal()
	require.NoError(t, err)
	for _, tc := range []struct {
		name string
		p    protocol
		body []byte
	}{
		{"empty samples", protocolV1, inSeries("\x12\x00")},
		{"empty exemplars", protocolV1, inSeries("\x1a\x00")},
		{"empty histograms", protocolV1, inSeries("\x22\x00")},
		{"empty metadata", protocolV1, bytes.Repeat([]byte("\x1a\x00"), 500000)},
		{"empty symbols", protocolV2, bytes.Repeat([]byte("\x22\x00"), 500000)},
		{"one long symbol for every label", protocolV2, refs},
	} {
		t.Run(tc.name, func(t *testing.T) {
			took := allocated(func() {
				body := snappy.Encode(nil, tc.body)
				r := h.newRequest(t.Context(), body)
				defer r.budget.release()
				_, err := h.write(r, tc.p, body)
				require.ErrorIs(t, err, ErrTooLarge)
			})
			require.Less(t, took, uint64(40*most)) // growing slices cost several times what they end with
		})
	}
}
