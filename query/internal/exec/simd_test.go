package exec

import (
	"encoding/binary"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/accum"
)

// kernelsFor returns the kernels of all range functions for the windows. quantile_over_time uses q.
func kernelsFor(w *windows, q float64) map[string]func() kernel {
	all := map[string]func() kernel{}
	for name, newKernel := range rangeFunctions {
		all[name] = newKernel(time.Duration(w.width) * time.Millisecond)
	}

	args := &scalarArgs{vals: [][]float64{slices.Repeat([]float64{q}, w.when.n)}}
	g := grid{start: w.when.first, step: w.when.step, end: w.when.last(), n: w.when.n}
	all["predict_linear"] = func() kernel { return (&line{g: g, predict: args}).compute }
	all["quantile_over_time"] = new(evaluation).quantileOverTime(nil, args)
	return all
}

// scrapedWindows returns windows over the values, which have regular, jittered or arbitrary times.
func scrapedWindows(r *rand.Rand, v []float64) *windows {
	const interval = 10_000
	w := &windows{v: v}
	manner, at := r.IntN(4), r.Int64N(100_000)-50_000
	for range v {
		at += [...]int64{interval, interval, interval + r.Int64N(3), 1 + r.Int64N(interval<<r.IntN(5))}[manner]
		w.t = append(w.t, at)
	}

	step := []int64{0, interval, 15_000, 3 * interval, 1 + r.Int64N(10*interval)}[r.IntN(5)]
	w.locate(when{first: r.Int64N(300_000), step: step, n: 1 + r.IntN(50)}, 1+r.Int64N(interval<<r.IntN(8)))
	return w
}

// compareWithSingleWindows computes each window separately, which never uses a batch of package simd.
func compareWithSingleWindows(t *testing.T, r *rand.Rand, v []float64) {
	w := scrapedWindows(r, v)
	w.dropStale()
	w.locate(w.when, w.width)
	q := []float64{0, 0.5, 1, r.Float64()}[r.IntN(4)]
	kernels := kernelsFor(w, q)

	if r.IntN(4) == 0 { // Only some functions accept samples that represent several.
		for range w.v {
			w.n = append(w.n, 1+r.Int32N(5))
		}
		w.addUp()
		kernels = map[string]func() kernel{"rate": kernels["rate"], "delta": kernels["delta"], "irate": kernels["irate"]}
	}

	for name, newKernel := range kernels {
		got, want := make([]float64, w.when.n), make([]float64, 1)
		k := newKernel()
		k(w, got)
		for i := range got {
			k(w.steps(i, i+1), want)
			window := w.v[w.lo[i]:w.hi[i]]
			anyNaN := false
			switch {
			case len(window) == 0:
			case name == "max_over_time":
				want[0] = foldValues(window, accum.Max)
			case name == "min_over_time":
				want[0] = foldValues(window, accum.Min)
			case name == "quantile_over_time":
				want[0] = quantile(q, slices.Clone(window))
				anyNaN = math.IsNaN(want[0]) // NaNs have no order among themselves
			}

			if !sameBits(got[i], want[0]) && !(anyNaN && math.IsNaN(got[i])) {
				t.Fatalf("%s of %v at step %d: got %#x, want %#x", name, window, i, math.Float64bits(got[i]), math.Float64bits(want[0]))
			}
		}
	}
}

func foldValues(vs []float64, fn func(current, v float64) float64) float64 {
	result := vs[0]
	for _, v := range vs[1:] {
		result = fn(result, v)
	}
	return result
}

// scrapedValues returns a counter with resets, a gauge or unrelated values, and sometimes special ones.
func scrapedValues(r *rand.Rand) []float64 {
	special := []float64{0, math.Copysign(0, -1), absent, 5e-324, -3e-310, math.MaxFloat64, -math.MaxFloat64,
		math.Inf(1), math.Inf(-1), math.NaN(), math.Float64frombits(0xfff0000000000123)}
	special = special[:1+r.IntN(len(special))]
	shape, rarity, level := r.IntN(4), 1<<r.IntN(12), float64(r.IntN(2)*100)

	v := make([]float64, r.IntN(150))
	for i := range v {
		level += [...]float64{float64(r.IntN(3)), r.Float64(), r.Float64() - 0.5, 0}[shape]
		v[i] = level
		if shape == 3 {
			v[i] = math.Ldexp(r.NormFloat64(), r.IntN(60))
		}
		if r.IntN(rarity) == 0 {
			v[i] = special[r.IntN(len(special))]
			level = 0
		}
	}
	return v
}

//tier:basic,arm64
func TestBatchesEqualSingleWindows(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 600 {
		compareWithSingleWindows(t, r, scrapedValues(r))
	}
}

func FuzzBatchesEqualSingleWindows(f *testing.F) {
	r := rand.New(rand.NewPCG(7, 8))
	for range 4 {
		data, _ := binary.Append(nil, binary.LittleEndian, scrapedValues(r))
		f.Add(data, r.Uint64())
	}

	f.Fuzz(func(t *testing.T, data []byte, seed uint64) {
		v := make([]float64, min(len(data)/8, 300))
		for i := range v {
			v[i] = math.Float64frombits(binary.LittleEndian.Uint64(data[8*i:]))
		}
		compareWithSingleWindows(t, rand.New(rand.NewPCG(seed, 1)), v)
	})
}

// BenchmarkKernels measures one series. To measure the Go versions, set GODEBUG=cpu.avx2=off.
func BenchmarkKernels(b *testing.B) {
	const distinctSamples = 60_000 // too many for the CPU to memorize their branches
	for _, shape := range []struct {
		name                  string
		samples, steps        int
		interval, step, width time.Duration
	}{
		{"5m", 210, 121, 10 * time.Second, 15 * time.Second, 5 * time.Minute},
		{"6h", 5760, 109, 15 * time.Second, 10 * time.Minute, 6 * time.Hour},
		{"disjoint", 4360, 109, 15 * time.Second, 10 * time.Minute, 10 * time.Minute},
	} {
		r := rand.New(rand.NewPCG(1, 2))
		w, counter, gauge := &windows{}, []float64{1e6}, []float64{500}
		for i := range shape.samples {
			w.t = append(w.t, int64(i+1)*shape.interval.Milliseconds())
		}
		for i := range distinctSamples {
			counter = append(counter, counter[i]+float64(r.IntN(100)))
			gauge = append(gauge, math.Round(1000*(gauge[i]+r.Float64()-0.5))/1000)
		}
		w.locate(when{first: shape.width.Milliseconds(), step: shape.step.Milliseconds(), n: shape.steps}, shape.width.Milliseconds())

		kernels, out := kernelsFor(w, 0.9), make([]float64, shape.steps)
		kernels["drop_stale"] = func() kernel { return func(w *windows, _ []float64) { w.dropStale() } }
		for _, name := range slices.Sorted(maps.Keys(kernels)) {
			values := gauge
			if slices.Contains([]string{"rate", "irate", "increase", "resets"}, name) {
				values = counter
			}

			k := kernels[name]()
			b.Run(name+"/"+shape.name, func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					from := i % (distinctSamples / shape.samples) * shape.samples
					w.v = values[from:][:shape.samples]
					k(w, out)
				}
			})
		}
	}
}

// BenchmarkFolds measures adding a series of 121 steps to its group.
func BenchmarkFolds(b *testing.B) {
	const steps = 121
	for _, op := range []parser.ItemType{parser.SUM, parser.AVG, parser.COUNT, parser.MIN, parser.MAX} {
		into, vals := fill(make([]float64, steps), absent), fill(make([]float64, steps), 0.1)
		acc, add := &accumulator{aux: make([]float64, steps), counts: make([]float64, steps)}, folds[op].add
		b.Run(op.String(), func(b *testing.B) {
			for b.Loop() {
				if err := add(into, acc, 0, vals); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
