package chunk

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
)

// testHistogram has the fields of a histogram blob. Its buckets are absolute counts.
type testHistogram struct {
	flags, hint    byte
	schema         int64
	threshold, sum float64
	zero           int64
	spans          [2][]histogram.Span
	buckets        [2][]int64
	custom         []float64
}

func (h *testHistogram) blob() []byte {
	float := func(b []byte, v float64) []byte { return binary.LittleEndian.AppendUint64(b, math.Float64bits(v)) }
	b, count := float(float(appendZigzag([]byte{h.flags, h.hint}, h.schema), h.threshold), h.sum), h.zero
	for _, n := range slices.Concat(h.buckets[0], h.buckets[1]) {
		count += n
	}
	if h.flags&BlobFloat != 0 {
		b = float(float(b, float64(h.zero)/4), float64(count)/4)
	} else {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(h.zero)), uint64(count))
	}
	for _, spans := range h.spans {
		b = binary.AppendUvarint(b, uint64(len(spans)))
		for _, s := range spans {
			b = binary.AppendUvarint(appendZigzag(b, int64(s.Offset)), uint64(s.Length))
		}
	}
	for _, buckets := range h.buckets {
		b = binary.AppendUvarint(b, uint64(len(buckets)))
		previous := int64(0)
		for _, n := range buckets {
			if h.flags&BlobFloat != 0 {
				b = float(b, float64(n)/4)
			} else {
				b, previous = appendZigzag(b, n-previous), n
			}
		}
	}
	if h.flags&BlobCustom != 0 {
		b = binary.AppendUvarint(b, uint64(len(h.custom)))
		for _, v := range h.custom {
			b = float(b, v)
		}
	}
	return b
}

// histogramSeries returns n blobs of a growing histogram with four buckets. change, if set, is applied
// to a copy of each.
func histogramSeries(n int, change func(i int, h *testHistogram)) (ts []int64, blobs [][]byte) {
	r, counts := rand.New(rand.NewPCG(1, 1)), []int64{1, 1, 1, 1}
	for i := range n {
		counts[0] += r.Int64N(3) * r.Int64N(3)
		counts[1] += r.Int64N(100) + r.Int64N(100)
		counts[3] += r.Int64N(9) / 8
		h := testHistogram{schema: 3, sum: float64(counts[1]) / 10, spans: [2][]histogram.Span{{{Offset: -2, Length: 4}}}, buckets: [2][]int64{slices.Clone(counts)}}
		if change != nil {
			change(i, &h)
		}
		ts, blobs = append(ts, 15_000*int64(i)), append(blobs, h.blob())
	}
	return ts, blobs
}

// histogramSamples covers every part of the columnar encoding.
func histogramSamples() (out []sample) {
	add := func(name string, n int, effort Effort, change func(int, *testHistogram)) {
		ts, blobs := histogramSeries(n, change)
		out = append(out, sample{name: "histograms_" + name, ts: ts, blobs: blobs, histograms: true, effort: effort})
	}
	add("counter", 12, Fastest, nil)
	add("entropy", 300, Smallest, nil)
	add("float_gauge", 12, Balanced, func(i int, h *testHistogram) {
		h.flags, h.hint, h.zero = BlobFloat, byte(histogram.GaugeType), int64(i%3)
	})
	add("custom", 12, Balanced, func(_ int, h *testHistogram) {
		h.flags, h.schema, h.custom, h.spans[0][0].Offset = BlobCustom, int64(histogram.CustomBucketsSchema), []float64{0.1, 1, 10}, 0
	})
	add("spans", 12, Balanced, func(i int, h *testHistogram) {
		switch h.threshold, h.hint = 1e-9, byte(i%3); i / 3 {
		case 0: // no buckets
			h.spans[0], h.buckets[0] = []histogram.Span{{}}, nil
		case 1: // an explicitly empty bucket
			h.buckets[0][2] = 0
		case 2: // the same bucket is absent
			h.spans[0], h.buckets[0] = []histogram.Span{{Offset: -2, Length: 2}, {Offset: 1, Length: 1}}, slices.Delete(h.buckets[0], 2, 3)
		default:
			h.spans[1], h.buckets[1] = []histogram.Span{{Offset: 7, Length: 1}, {Length: 1}}, []int64{0, int64(i)}
		}
	})
	out[len(out)-1].st = slices.Repeat([]int64{-5}, 12)
	return out
}

// roundTripHistograms checks that blobs are restored exactly, and returns the size and the number of
// samples of each chunk. The number is negative if the chunk is plain.
func roundTripHistograms(t *testing.T, ts []int64, blobs [][]byte, effort Effort) (size int, chunks []int) {
	t.Helper()
	var e Encoder
	var d Decoder
	var h Histograms
	for len(ts) > 0 {
		b, n := e.Histograms(nil, ts, nil, blobs, effort)
		checkBlobs(t, &d, b, ts[:n], nil, blobs[:n])
		ts, blobs, size = ts[n:], blobs[n:], size+len(b)
		if columnar, err := d.OpenHistograms(b, &h); err != nil {
			t.Fatal(err)
		} else if !columnar {
			n = -n
		}
		chunks = append(chunks, n)
	}
	return size, chunks
}

func TestHistogramChunkBoundaries(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*testHistogram)
		want   []int
	}{
		"reset":             {func(h *testHistogram) { clear(h.buckets[0]) }, []int{21}},
		"other spans":       {func(h *testHistogram) { h.spans[0][0].Offset = 100 }, []int{21}},
		"hint":              {func(h *testHistogram) { h.hint = 200 }, []int{21}},
		"NaN sum":           {func(h *testHistogram) { h.sum = math.NaN() }, []int{21}},
		"stale marker":      {func(h *testHistogram) { h.sum = math.Float64frombits(value.StaleNaN) }, []int{10, -1, 10}},
		"schema":            {func(h *testHistogram) { h.schema = 2 }, []int{10, -1, 10}},
		"zero threshold":    {func(h *testHistogram) { h.threshold = math.Copysign(0, -1) }, []int{10, -1, 10}},
		"float":             {func(h *testHistogram) { h.flags = BlobFloat }, []int{10, -1, 10}},
		"huge index":        {func(h *testHistogram) { h.spans[0][0].Offset = math.MaxInt32 }, []int{10, -1, 10}},
		"overlapping spans": {func(h *testHistogram) { h.spans[0] = []histogram.Span{{Length: 2}, {Offset: -1, Length: 2}} }, []int{10, -1, 10}},
		"huge count":        {func(h *testHistogram) { h.buckets[0][0] = 1 << 53 }, []int{-21}},
		"negative count":    {func(h *testHistogram) { h.buckets[0][0] = -1 }, []int{-21}},
		"missing bucket":    {func(h *testHistogram) { h.buckets[0] = h.buckets[0][1:] }, []int{-21}},
	} {
		ts, blobs := histogramSeries(21, func(i int, h *testHistogram) {
			if i == 10 {
				c.change(h)
			}
		})
		for _, effort := range []Effort{Fastest, Balanced, Smallest} {
			if _, got := roundTripHistograms(t, ts, blobs, effort); !slices.Equal(got, c.want) {
				t.Errorf("%s: got chunks %v, want %v", name, got, c.want)
			}
		}
	}
}

// The cells of all chunks, and thus the work of both sides, are linear in the size of the blobs.
func TestHistogramsWithExpensiveLayouts(t *testing.T) {
	wide := slices.Repeat([]int64{1}, 5000)
	for name, change := range map[string]func(int, *testHistogram){
		"disjoint buckets":   func(i int, h *testHistogram) { h.spans[0][0].Offset = 5 * int32(i) },
		"alternating schema": func(i int, h *testHistogram) { h.schema = int64(i / 3 % 2) },
		"thousands of buckets": func(i int, h *testHistogram) {
			if i%100 < 2 {
				h.spans[0][0], h.buckets[0] = histogram.Span{Offset: 5000 * int32(i), Length: 5000}, wide
			}
		},
		"thousands of empty spans": func(i int, h *testHistogram) {
			if i%100 == 0 {
				h.spans[1] = make([]histogram.Span, 5000)
			}
		},
	} {
		ts, blobs := histogramSeries(960, change)
		input, cells := len(bytes.Join(blobs, nil)), 0
		var e Encoder
		var d Decoder
		var h Histograms
		for i, n := 0, 0; i < len(ts); i += n {
			var b []byte
			b, n = e.Histograms(nil, ts[i:], nil, blobs[i:], Smallest)
			if columnar, _ := d.OpenHistograms(b, &h); columnar {
				cells += n * h.Columns
			}
		}
		if size, _ := roundTripHistograms(t, ts, blobs, Balanced); size > 2*input || cells > 4*maxSparsity*input {
			t.Errorf("%s: %d bytes became %d bytes and %d cells", name, input, size, cells)
		}
	}
}

func TestDecoderRejectsOversizedHistograms(t *testing.T) {
	ts, _ := histogramSeries(MaxSamples, nil)
	var e Encoder
	b := append(e.appendTimes(nil, ts, nil), idHistograms, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
	b = e.Ints((&layout{{{0, 1000}}}).append(b), make([]int64, len(ts)))
	b = append(append(b, make([]byte, 1+2*1002)...), 2, idConstInt, 0) // no decreases, and all cells and sums are 0
	if _, _, _, err := new(Decoder).Blobs(b, nil, nil, nil); err != ErrCorrupt {
		t.Errorf("decoded 4 million cells from %d bytes: %v", len(b), err)
	}
}

//tier:basic,arm64
func TestEntropyRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var e entropyEncoder
	var d Decoder
	for range 500 {
		xs, bits, rare := make([]int64, 1+r.IntN(1<<r.IntN(13))), r.IntN(exactBits), 1+r.IntN(1<<r.IntN(10))
		for i := range xs {
			if r.IntN(rare) == 0 {
				xs[i] = r.Int64N(1 << bits)
			}
		}
		got := make([]int64, len(xs))
		if rest, err := d.entropyCoded(e.append(nil, xs, slices.Min(xs), slices.Max(xs))[1:], got); err != nil || len(rest) > 0 || !slices.Equal(got, xs) {
			t.Fatalf("%v came back as %v: %v", xs, got, err)
		}
	}
}

// Any blob must be restored exactly, and no corrupt chunk may cause a panic.
func TestHistogramBitFlips(t *testing.T) {
	for _, s := range histogramSamples() {
		flips := func(b []byte, fn func()) {
			for i := range 8 * min(len(b), 400) {
				b[i/8] ^= 1 << (i % 8)
				fn()
				b[i/8] ^= 1 << (i % 8)
			}
		}
		for _, i := range []int{0, 10} {
			flips(s.blobs[i], func() { roundTripHistograms(t, s.ts[:12], s.blobs[:12], s.effort) })
		}
		var d Decoder
		b, _ := new(Encoder).Histograms(nil, s.ts, s.st, s.blobs, s.effort)
		for n := range b {
			if _, _, _, err := d.Blobs(b[:n:n], nil, nil, nil); err != nil {
				checkError(t, err)
			}
		}
		flips(b, func() {
			if _, _, _, err := d.Blobs(b, nil, nil, nil); err != nil {
				checkError(t, err)
			}
		})
	}
}

// FuzzHistograms encodes any blobs, which are separated by two newlines.
//
//tier:basic,arm64
func FuzzHistograms(f *testing.F) {
	for _, s := range histogramSamples() {
		f.Add(bytes.Join(s.blobs[:12], []byte("\n\n")), byte(s.effort))
	}
	f.Fuzz(func(t *testing.T, b []byte, effort byte) {
		blobs := bytes.SplitN(b, []byte("\n\n"), MaxSamples)
		ts, _ := histogramSeries(len(blobs), nil)
		roundTripHistograms(t, ts, blobs, Effort(effort%3))
	})
}
