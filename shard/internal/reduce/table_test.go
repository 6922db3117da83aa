package reduce

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

const grid = 1_800_000

// timeTable is a rollup.TimeSource with one time table.
type timeTable []byte

func (b timeTable) TimeTable(_, _ uint32) ([]byte, error) { return b, nil }

// randomTimes returns the timestamps of scrapes with jitter, gaps and bursts.
func randomTimes(rng *rand.Rand) (ts []int64) {
	interval := []int64{15_000, 30_000, 60_000, 420_000}[rng.IntN(4)]
	jitter := []int64{1, 50}[rng.IntN(2)]
	for t := rng.Int64N(2) * rng.Int64N(grid); len(ts) < 1000 && t < 60*grid; t += interval {
		ts = append(ts, t+rng.Int64N(jitter))
		switch rng.IntN(600) {
		case 0, 1:
			t += interval * rng.Int64N(100)
		case 2:
			for range 80 {
				t += 100
				ts = append(ts, t)
			}
		}
	}
	return ts
}

// randomValues returns a counter with resets, a gauge or a constant, with runs of special values in half of the cases.
func randomValues(rng *rand.Rand, n int) []float64 {
	special := []float64{math.Float64frombits(value.StaleNaN), math.NaN(), math.Copysign(0, -1), 0, math.Inf(1), 7}
	kind := rng.IntN(4)
	vs := make([]float64, n)
	v := special[rng.IntN(len(special))]
	for i := range vs {
		switch {
		case kind == 0 && (i == 0 || rng.IntN(300) == 0):
			v = 0
		case kind == 0:
			v += float64(rng.IntN(9))
		case kind == 1:
			v = float64(rng.IntN(20) - 5)
		case kind == 2:
			v = float64(rng.IntN(1000)) / 100
		}
		vs[i] = v
	}

	for range rng.IntN(2) * rng.IntN(5) {
		x := special[rng.IntN(len(special))]
		from := rng.IntN(n)
		for i := from; i < min(n, from+1+rng.IntN(2)*rng.IntN(300)); i++ {
			vs[i] = x
		}
	}
	return vs
}

// evaluate returns the bits of what a need promises for each window, computed as Prometheus does.
func evaluate(c *model.Columns, w *model.Windows) (out []uint64) {
	for k := range int64(w.Count) {
		end := w.First + k*w.Step
		var count, first, firstT, second, secondT, last, lastT, sum, resets, least, most float64
		from, _ := slices.BinarySearch(c.T, end-w.Width+1)
		for i := from; i < len(c.T) && c.T[i] <= end; i++ {
			v := c.V[i]
			if value.IsStaleNaN(v) && w.Need != model.NeedLast {
				continue
			}
			if count == 0 {
				first, firstT = v, float64(c.T[i])
				least, most = v, v
			} else if v < last {
				resets += last
			}
			if v < least || math.IsNaN(least) {
				least = v
			}
			if v > most || math.IsNaN(most) {
				most = v
			}
			count += float64(c.N[i])
			sum += v
			second, secondT = last, lastT
			last, lastT = v, float64(c.T[i])
		}

		for _, x := range map[model.Need][]float64{
			model.NeedEnds:    {count, first, firstT, last, lastT},
			model.NeedCounter: {count, first, firstT, last, lastT, resets},
			model.NeedMin:     {count, least},
			model.NeedMax:     {count, most},
			model.NeedLast:    {last, lastT},
			model.NeedLastTwo: {count, second, secondT, last, lastT},
			model.NeedSum:     {count, sum},
		}[w.Need] {
			out = append(out, math.Float64bits(x))
		}
	}
	return out
}

// TestTableMatchesSamples reads a table whose times are the later rows of a time table.
func TestTableMatchesSamples(t *testing.T) {
	needs := []model.Need{model.NeedEnds, model.NeedCounter, model.NeedMin, model.NeedMax, model.NeedLast, model.NeedLastTwo, model.NeedSum}
	withRawBuckets := map[model.Need]int{}
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		ts := randomTimes(rng)
		vs := randomValues(rng, len(ts))
		shape, _ := rollup.ShapeOf(ts, grid)
		cut := 1 + rng.IntN(len(ts)/4)

		w := rollup.TableWriter{Grid: grid}
		w.Reset(shape.Depth)
		w.Add(ts[:cut], vs[:cut], math.MaxInt)
		ref := rollup.TimesRef{FirstRow: w.Rows()}
		ts, vs = ts[cut:], vs[cut:]
		w.Add(ts, vs, math.MaxInt)
		times := timeTable(w.EncodeTimes(nil))
		w.Reset(shape.Depth)
		w.Add(ts, vs, []int{math.MaxInt, math.MaxInt, 200}[seed%3])
		encoded := w.EncodeValues(w.EncodeHeader(nil, ref))

		stats := chunk.StatsOf(vs)
		samples := model.Columns{T: ts, V: vs, N: slices.Repeat([]int32{1}, len(ts))}
		var table rollup.Table
		for _, need := range slices.Concat(needs, needs) {
			step := grid * (1 + rng.Int64N(3))
			win := model.Windows{Need: need, First: grid * rng.Int64N(4), Step: step, Count: 1 + int(ts[len(ts)-1]/step),
				Width: grid*rng.Int64N(4) + []int64{grid, 15_000, 30_000, rollup.Tail, rollup.Recent}[rng.IntN(5)]}
			if err := table.Open(encoded, times); err != nil {
				t.Fatal(err)
			}
			table.SetChunk(0, table.Rows, &stats)

			var got model.Columns
			var r Reducer
			r.Reset(&got, &win)
			if !r.Aligned(ts[0], ts[len(ts)-1], grid) || !r.AddTable(&table, 0, table.Rows, ts[0], &stats) {
				if len(got.T) > 0 || table.Err() != nil {
					t.Fatalf("seed %d, %+v: a rejected table has added %d entries: %v", seed, win, len(got.T), table.Err())
				}
				continue
			}
			if a, b := evaluate(&got, &win), evaluate(&samples, &win); !slices.Equal(a, b) {
				t.Fatalf("seed %d, %+v:\n got %x\nwant %x", seed, win, a, b)
			}
			withRawBuckets[need] += min(1, len(table.RawBuckets(0, table.Rows)))
		}
	}

	for _, need := range needs {
		if withRawBuckets[need] < 10 {
			t.Errorf("need %d was served by only %d tables with raw buckets", need, withRawBuckets[need])
		}
	}
}
