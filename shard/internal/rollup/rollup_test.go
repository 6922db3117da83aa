package rollup

import (
	"bytes"
	"flag"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/value"
)

var rewrite = flag.Bool("rewrite", false, "create missing golden files")

const halfHour = 30 * 60_000

// samples returns about ten hours of one of several kinds of series.
func samples(seed uint64) (ts []int64, vs []float64) {
	r := rand.New(rand.NewPCG(seed, 0))
	interval := []int64{5000, 15_000, 30_000, 60_000, 170_000}[r.IntN(5)]
	kind, t, v := r.IntN(6), r.Int64N(1e7)-5e6, 0.0
	for end := t + 20*halfHour; t < end; t += interval {
		switch kind {
		case 0: // counter with rare resets
			if v += float64(r.IntN(100)); r.IntN(200) == 0 {
				v = 0
			}
		case 1: // crash loop
			if v += r.Float64(); r.IntN(15) == 0 {
				v = 0
			}
		case 2:
			v = float64(r.IntN(2000)-500) / 100
		case 3:
			v += float64(r.IntN(21) - 10)
		case 4: // up
			if r.IntN(40) == 0 {
				v = 1 - v
			}
		case 5:
			if r.IntN(6) == 0 {
				v = []float64{0, math.Copysign(0, -1), math.NaN(), math.Inf(1), 1, -1}[r.IntN(6)]
			}
		}
		ts, vs = append(ts, t+r.Int64N(3)*int64(seed%3)), append(vs, v)
		switch r.IntN(300) {
		case 0:
			vs[len(vs)-1] = math.Float64frombits(value.StaleNaN)
		case 1:
			t += interval * r.Int64N(40)
		}
	}
	return ts, vs
}

// window is what PromQL functions need to know about a window.
type window struct {
	count                  int
	firstT, lastT, secondT int64
	first, last, second    uint64
	least, most            uint64
	corrections            float64
}

func windowOf(ts []int64, vs []float64, ns []int32, start, end int64) (w window) {
	least, most, prev := math.NaN(), math.NaN(), math.NaN()
	for i, t := range ts {
		v := vs[i]
		if t <= start || t > end || value.IsStaleNaN(v) {
			continue
		}
		if w.count == 0 {
			w.firstT, w.first = t, math.Float64bits(v)
		}
		if w.count++; ns != nil {
			w.count += int(ns[i]) - 1
		}
		w.secondT, w.second, w.lastT, w.last = w.lastT, w.last, t, math.Float64bits(v)
		if v < least || math.IsNaN(least) {
			least = v
		}
		if v > most || math.IsNaN(most) {
			most = v
		}
		if v < prev && !math.IsInf(prev, 0) {
			w.corrections += prev
		}
		prev = v
	}
	w.least, w.most = math.Float64bits(least), math.Float64bits(most)
	return w
}

func TestAlignedWindowsAreExact(t *testing.T) {
	counters := 0
	for seed := range uint64(150) {
		ts, vs := samples(seed)
		var s Series
		cut := int(seed) * 7 % len(ts) // as at the boundary of two chunks
		s.Append(ts[:cut], vs[:cut], Options{Grid: halfHour})
		s.Append(ts[cut:], vs[cut:], Options{Grid: halfHour})
		gauge := slices.ContainsFunc(s.Buckets, func(b Bucket) bool { return b.Flags&Gauge != 0 })
		if !gauge {
			counters++
		}
		for end := Line(ts[0], halfHour); end < ts[len(ts)-1]+halfHour; end += halfHour {
			for _, width := range []int64{20_000, Tail, Recent, halfHour, halfHour + 15_000, halfHour + Recent, 4*halfHour + Tail} {
				got, want := windowOf(s.T, s.V, s.N, end-width, end), windowOf(ts, vs, nil, end-width, end)
				if gauge {
					got.corrections = want.corrections
				}
				if got != want {
					t.Fatalf("seed %d, window of %d ms at %d: got %+v, want %+v", seed, width, end, got, want)
				}
			}
		}
	}
	if counters < 30 {
		t.Errorf("resets were compared for only %d series", counters)
	}
}

func TestSums(t *testing.T) {
	exact := 0
	for seed := range uint64(150) {
		ts, vs := samples(seed)
		var s Series
		s.Append(ts, vs, Options{Grid: halfHour, AllSums: seed%2 == 0})
		i, raw := 0, 0
		for _, b := range s.Buckets {
			got, want, size := b.Excess[0]+b.Excess[1], 0.0, 0.0
			for ; i < int(b.End); i, raw = i+1, raw+int(s.N[i]) {
				if value.IsStaleNaN(s.V[i]) {
					continue
				}
				got += s.V[i] * float64(s.N[i])
				for _, v := range vs[raw:][:s.N[i]] {
					want, size = want+v, size+math.Abs(v-s.V[i])
				}
			}
			tolerance := size/(1<<16) + 1e-9
			if b.Flags&Integers != 0 {
				tolerance = 0
				exact++
			}
			if b.Flags&Summed != 0 && math.Abs(got-want) > tolerance || seed%2 == 0 && b.Flags&Summed == 0 {
				t.Fatalf("seed %d: bucket %+v has sum %v, want %v", seed, b, got, want)
			}
		}
	}
	if exact == 0 {
		t.Error("no sum was exact")
	}
}

func equal(a, b *Series) bool {
	same := func(x, y float64) bool { return math.Float64bits(x) == math.Float64bits(y) }
	return slices.Equal(a.T, b.T) && slices.EqualFunc(a.V, b.V, same) && slices.Equal(a.N, b.N) &&
		slices.EqualFunc(a.Buckets, b.Buckets, func(x, y Bucket) bool {
			return x.End == y.End && x.Flags == y.Flags && same(x.Excess[0], y.Excess[0]) && same(x.Excess[1], y.Excess[1])
		})
}

func rollupOf(seed uint64) *Series {
	ts, vs := samples(seed)
	s := &Series{}
	s.Append(ts, vs, Options{Grid: halfHour, AllSums: seed%2 == 0})
	return s
}

func TestCodec(t *testing.T) {
	extreme := &Series{}
	extreme.Append([]int64{math.MinInt64, 0, math.MaxInt64}, []float64{-math.MaxFloat64, 1e-300, 1 << 62}, Options{Grid: halfHour})
	all := []*Series{extreme}
	for seed := range uint64(150) {
		all = append(all, rollupOf(seed))
	}
	var c Codec
	var got Series
	for i, want := range all {
		if grid, err := c.Decode(&got, c.Encode(nil, want, halfHour), true); err != nil || grid != halfHour || !equal(&got, want) {
			t.Fatalf("series %d: decoded a different series, with grid %d and error %v", i, grid, err)
		}
	}
}

// The golden file is never replaced: it must remain readable.
func TestGolden(t *testing.T) {
	const name = "testdata/v1.rollup"
	var c Codec
	want := rollupOf(4)
	b, err := os.ReadFile(name)
	if os.IsNotExist(err) && *rewrite {
		b = c.Encode(nil, want, halfHour)
		err = os.WriteFile(name, b, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	var got Series
	if _, err := c.Decode(&got, b, true); err != nil || !equal(&got, want) {
		t.Fatalf("decoded a different series, with error %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	var c Codec
	for seed := range uint64(8) {
		f.Add(c.Encode(nil, rollupOf(seed), halfHour))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var s, again Series
		grid, err := c.Decode(&s, bytes.Clone(b), true)
		if err != nil {
			return
		}
		if _, err := c.Decode(&again, c.Encode(nil, &s, grid), true); err != nil || !equal(&s, &again) {
			t.Fatalf("the series changed in a round trip, with error %v", err)
		}
	})
}

func BenchmarkCodec(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 0))
	var ts []int64
	var vs []float64
	for i, v := int64(0), 0.0; i < 30_000; i, v = i+1, v+float64(r.IntN(100)) {
		ts, vs = append(ts, 7000+i*30_000+r.Int64N(4)), append(vs, v)
	}
	var s, out Series
	var c Codec
	var encoded []byte
	b.Run("encode", func(b *testing.B) {
		for b.Loop() {
			s.Reset()
			s.Append(ts, vs, Options{Grid: halfHour})
			encoded = c.Encode(encoded[:0], &s, halfHour)
		}
		b.ReportMetric(float64(len(encoded))/float64(len(s.Buckets)), "B/bucket")
	})
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			if _, err := c.Decode(&out, encoded, false); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(s.Buckets)), "ns/bucket")
	})
}
