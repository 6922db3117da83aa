package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/s2"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
)

// typicalValue returns a value such as exporters report.
func typicalValue(rng *rand.Rand) float64 {
	switch rng.IntN(6) {
	case 0:
		return 0
	case 1:
		return float64(rng.IntN(100))
	case 2:
		return float64(rng.IntN(1e7))
	case 3:
		return float64(rng.IntN(1e7)) / 100
	case 4:
		return float64(rng.IntN(1e6)) * 4096
	}
	return float64(rng.IntN(1e5)) / 1000
}

// anyValue also returns the floats that no integer represents, and those at the limits of the classes.
func anyValue(rng *rand.Rand) float64 {
	const staleMarker = 0x7ff0000000000002
	special := []float64{
		math.Copysign(0, -1), math.Float64frombits(staleMarker), math.NaN(), math.Inf(1), math.Inf(-1), math.MaxFloat64,
		math.SmallestNonzeroFloat64, 1 << 53, 1<<53 - 1, 1 - 1<<53, 1 << 63, -1 << 63, 1 << 64, 1 << 65, 1e-9, 7, 8,
	}
	switch rng.IntN(5) {
	case 0:
		return special[rng.IntN(len(special))]
	case 1:
		return math.Float64frombits(rng.Uint64())
	case 2:
		return float64(int64(rng.Uint64())>>rng.IntN(64)) / math.Pow10(rng.IntN(12))
	}
	return typicalValue(rng)
}

// scrapePayload returns a log entry with one sample of consecutive known series.
func scrapePayload(rng *rand.Rand, series int) []byte {
	payload := PutUvarints(shard.JoinPayload(nil, []byte{'W'}), 0, uint64(series))
	t := int64(1_800_000_000_000)
	for i := range series {
		payload = binary.AppendVarint(PutUvarints(payload, uint64(100_000+i), 1<<3), t)
		payload = binary.LittleEndian.AppendUint64(payload, math.Float64bits(typicalValue(rng)))
		t = 0
	}
	return payload
}

// appendAnyWrite appends a write operation that uses all parts of the format.
func appendAnyWrite(op []byte, rng *rand.Rand) []byte {
	series := rng.IntN(40)
	op = PutUvarints(append(op, 'W'), rng.Uint64N(1e6), uint64(series))
	for range series {
		switch rng.IntN(8) {
		case 0:
			op = PutBytes(append(op, 0), fmt.Sprint("the key of series ", rng.IntN(100)))
		case 1:
			op = append(op, 0x85, 0x80, 0) // a padded number
		default:
			op = PutUvarints(op, 1+rng.Uint64()>>(1+rng.IntN(63)))
		}

		counts := rng.Uint64N(6 << 3)
		if rng.IntN(2) == 0 {
			counts = 1 << 3
		}
		op = PutUvarints(op, counts)
		for range counts >> 3 {
			op = binary.AppendVarint(op, rng.Int64N(3)*15_000)
			op = binary.LittleEndian.AppendUint64(op, math.Float64bits(anyValue(rng)))
			if counts&1 != 0 {
				op = binary.AppendVarint(op, rng.Int64N(3))
			}
		}
		for _, flag := range []uint64{4, 2} {
			if counts&flag != 0 {
				op = PutBytes(PutUvarints(op, 1, 0, 0), "a histogram or an exemplar")
			}
		}
	}
	return op
}

func requireRoundTrip(t *testing.T, data []byte) (compressed []byte) {
	t.Helper()
	compressed = new(compressor).compress(data)
	require.LessOrEqual(t, len(compressed), len(data)+1)

	d := Decode(nil)
	restored := d.decompress(compressed)
	require.NoError(t, d.End())
	require.True(t, bytes.Equal(data, restored), "got %x, want %x", restored, data)
	return compressed
}

func TestCompressionRestoresEveryByte(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 1))
		data := shard.PayloadHeader(nil)[:rng.IntN(2)]
		for range 1 + rng.IntN(3) {
			data = appendAnyWrite(data, rng)
		}
		data = appendAnyWrite(shard.AppendCutOp(data, 5), rng)
		requireRoundTrip(t, data)

		requireRoundTrip(t, data[:rng.IntN(len(data))])
		data[rng.IntN(len(data))] = byte(rng.Uint32())
		requireRoundTrip(t, data)
	}
}

func TestFloatsAreExact(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	values := []float64{7, math.NaN(), 7, 7, math.NaN(), math.NaN(), 8}
	for range 100_000 {
		values = append(values, anyValue(rng))
	}

	var encoder, decoder floatCoder
	for _, v := range values {
		encoded := encoder.append(nil, math.Float64bits(v))
		if got, next := decoder.read(encoded, 0); got != math.Float64bits(v) || next != len(encoded) {
			t.Fatalf("%x: got %x from %d bytes, want %x", encoded, got, next, math.Float64bits(v))
		}
	}
}

func TestCompressedSizeOfAScrape(t *testing.T) {
	const series = 250
	compressed := requireRoundTrip(t, scrapePayload(rand.New(rand.NewPCG(1, 3)), series))
	require.Less(t, len(compressed), 7*series/2)
}

// The sample must remain readable, because a node receives it from the previous release.
func TestCompressedFormat(t *testing.T) {
	floats := "\x31" + "\xa2\x01" + "\x1e" + "\x06" + "\x10" + "\x07\x02\x00\x00\x00\x00\x00\xf0\x7f"
	layout := "\x07W\x01" + "\x01" + "\x02\x02\x02\x02\x02" + "\x04Z"
	numbers := "\xd8\x04" + "\x01"
	compressed := PutBytes(PutUvarints(nil, 56, uint64(len(layout))), floats)
	compressed = append(PutUvarints(compressed, uint64(len(layout+numbers))), byte(len(layout+numbers)-1)<<2) // one literal of S2
	compressed = append(compressed, layout+numbers...)

	want := binary.LittleEndian.AppendUint64([]byte("W\xac\x02\x08\x00"), math.Float64bits(3))
	want = append(want, "\xab\x02"...)
	for _, v := range []float64{0.1, 0.08, 0.08, 4096, math.Float64frombits(0x7ff0000000000002)} {
		want = binary.LittleEndian.AppendUint64(want, math.Float64bits(v))
	}
	want = append(want, 'Z')

	require.Equal(t, want, Decode(nil).decompress(compressed))
}

func TestDecompressedSizeIsLimited(t *testing.T) {
	payload := scrapePayload(rand.New(rand.NewPCG(1, 4)), 100)
	compressed := new(compressor).compress(payload)

	d := &Decoder{decompressed: maxDecompressed - len(payload)}
	require.Equal(t, payload, d.decompress(compressed))
	require.Nil(t, d.decompress(compressed), "the limit applies to the whole message")
	require.Error(t, d.End())

	c := &compressor{compressed: maxDecompressed - len(payload)}
	require.Equal(t, compressed, c.compress(payload))
	require.Equal(t, append([]byte{0}, payload...), c.compress(payload), "the sender must stay within the limit")

	hugeBlock := append(PutUvarints(nil, 100, 0, 0), s2.Encode(nil, make([]byte, 100*maxExpansion+1))...)
	_, ok := Decode(hugeBlock[1:]).columns(100)
	require.False(t, ok)
}

func TestAppendIsCompressedOnlyForPeersThatSupportIt(t *testing.T) {
	request := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ID: []byte("n1@x"), Addr: []byte("n1")},
		Term:      2,
		Entries: []*raft.Log{
			{Index: 1, Term: 2, Type: raft.LogNoop, Data: []byte{}},
			{Index: 2, Term: 2, Data: scrapePayload(rand.New(rand.NewPCG(1, 5)), 100)},
		},
	}
	plain := PutAppendRequest(nil, request)
	require.Equal(t, plain, PutAppend(nil, request, Protocol{}))
	require.Equal(t, plain, PutAppend(nil, request, Protocol{Version: 3}))

	compressed := PutAppend(nil, request, Protocol{Version: 4})
	require.Less(t, len(compressed), len(plain)/2)
	for _, encoded := range [][]byte{plain, compressed} {
		d := Decode(encoded)
		require.Equal(t, request, d.Append())
		require.NoError(t, d.End())
	}

	version3 := Decode(compressed)
	version3.AppendRequest()
	require.Error(t, version3.End(), "a node that has been rolled back must reject the message")
}

func FuzzCompression(f *testing.F) {
	rng := rand.New(rand.NewPCG(1, 6))
	for _, data := range [][]byte{scrapePayload(rng, 20), appendAnyWrite(nil, rng)} {
		f.Add(data)
		f.Add(new(compressor).compress(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		requireRoundTrip(t, data)

		const limit = 1 << 16
		d := &Decoder{decompressed: maxDecompressed - limit}
		if restored := d.decompress(data); d.End() == nil {
			require.LessOrEqual(t, len(restored), max(limit, len(data)))
		}
	})
}

func BenchmarkCompression(b *testing.B) {
	const series = 250
	rng := rand.New(rand.NewPCG(1, 7))
	var payloads, compressed [][]byte
	for i := range 200 { // enough that branch prediction cannot learn them
		payloads = append(payloads, scrapePayload(rng, series))
		compressed = append(compressed, new(compressor).compress(payloads[i]))
	}

	run := func(name string, fn func(i int)) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				fn(i % len(payloads))
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*series), "ns/sample")
			b.ReportMetric(float64(len(compressed[0]))/series, "bytes/sample")
		})
	}
	run("compress", func(i int) { new(compressor).compress(payloads[i]) })
	run("decompress", func(i int) { Decode(nil).decompress(compressed[i]) })
}
