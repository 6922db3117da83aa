package rollup

import (
	"bytes"
	"encoding/base64"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// eachInterval calls fn with the samples of each interval of a test series that can be downsampled.
func eachInterval(seed uint64, fn func(raw *model.Columns, iv *Interval)) {
	ts, vs := samples(seed)
	if seed%4 == 3 { // samples on the grid lines
		for i, offset := 0, ts[0]%5000; i < len(ts); i++ {
			ts[i] = (ts[i] - offset + 2500) / 5000 * 5000
		}
		if len(slices.Compact(slices.Clone(ts))) < len(ts) {
			return
		}
	}
	for len(ts) > 0 {
		n, _ := slices.BinarySearch(ts, model.DownsampleStart(ts[0])+IntervalLength)
		if iv, ok := Downsample(ts[:n], vs[:n], nil); ok {
			fn(&model.Columns{T: ts[:n], V: vs[:n]}, &iv)
		}
		ts, vs = ts[n:], vs[n:]
	}
}

func spread(iv *Interval, late *model.Columns) *model.Columns {
	out := &model.Columns{}
	new(Spreader).Append(out, iv, late)
	return out
}

func sumOf(c *model.Columns, start, end int64) (sum, size float64) {
	for i, t := range c.T {
		if t > start && t <= end && !value.IsStaleNaN(c.V[i]) {
			sum, size = sum+c.V[i], size+math.Abs(c.V[i])
		}
	}
	return sum, size
}

// sameAlignedWindows compares everything that functions need from the aligned windows of an interval.
func sameAlignedWindows(t *testing.T, seed uint64, iv *Interval, got, want *model.Columns, exactSums bool) {
	t.Helper()
	end := iv.Start() + IntervalLength
	for _, width := range []int64{20_000, Tail, Recent, IntervalLength, IntervalLength + 1} {
		g, w := windowOf(got.T, got.V, nil, end-width, end), windowOf(want.T, want.V, nil, end-width, end)
		if iv.Flags&Gauge != 0 {
			g.corrections = w.corrections
		}
		gotSum, _ := sumOf(got, end-width, end)
		wantSum, size := sumOf(want, end-width, end)
		tolerance := size / 10_000
		if !exactSums { // after a missed scrape, a retry may replace the neighbor of its own estimate
			tolerance = size / 50
		} else if iv.Flags&Integers != 0 {
			tolerance = 0
		}
		if math.Abs(gotSum-wantSum) > tolerance {
			t.Fatalf("seed %d, window of %d ms at %d: the sum is %v, want %v", seed, width, end, gotSum, wantSum)
		}
		if g != w {
			t.Fatalf("seed %d, window of %d ms at %d: got %+v, want %+v", seed, width, end, g, w)
		}
	}
	for i := 1; i < len(got.T); i++ {
		if got.T[i] <= got.T[i-1] {
			t.Fatalf("seed %d: timestamps are out of order: %v", seed, got.T)
		}
	}
}

func TestEstimatesPreserveAlignedWindows(t *testing.T) {
	kinds := map[Flags]int{}
	for seed := range uint64(200) {
		eachInterval(seed, func(raw *model.Columns, iv *Interval) {
			kinds[iv.Flags]++
			got := spread(iv, &model.Columns{})
			sameAlignedWindows(t, seed, iv, got, raw, true)
			if iv.Flags&Integers != 0 && slices.ContainsFunc(got.V, func(v float64) bool { return v != math.Trunc(v) && !math.IsNaN(v) }) {
				t.Fatalf("seed %d: an integer series has the estimates %v", seed, got.V)
			}
			if got.DropRanges(0, got.Estimates); !slices.Equal(got.T, iv.T) {
				t.Fatalf("seed %d: the samples outside the estimates are at %v, want %v", seed, got.T, iv.T)
			}
		})
	}
	if len(kinds) != 4 {
		t.Errorf("intervals by flags: %v; want counters and gauges, with and without fractions", kinds)
	}
}

func TestRetriesAreNotCountedTwice(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		eachInterval(seed, func(raw *model.Columns, iv *Interval) {
			late, share := &model.Columns{}, []float64{0.02, 0.5, 1}[r.IntN(3)]
			for i, at := range raw.T {
				if r.Float64() < share {
					late.T, late.V = append(late.T, at), append(late.V, raw.V[i])
				}
			}
			got := spread(iv, late)
			sameAlignedWindows(t, seed, iv, got, raw, share == 1)
			if share == 1 && (len(got.Estimates) > 0 || !slices.Equal(got.T, raw.T)) {
				t.Fatalf("seed %d: estimates remain although all samples were sent again", seed)
			}
		})
	}
}

// counter returns half an hour of samples that grow by 10 every 15 seconds.
func counter() (ts []int64, vs []float64) {
	for i := range int64(120) {
		ts, vs = append(ts, 7000+i*15_000), append(vs, float64(1000+10*i))
	}
	return ts, vs
}

func TestLateSamples(t *testing.T) {
	ts, vs := counter()
	iv, _ := Downsample(ts, vs, nil)
	if got := spread(&iv, &model.Columns{}); !slices.Equal(got.T, ts) || !slices.Equal(got.V, vs) {
		t.Fatalf("a steady counter was estimated as %v", got.V)
	}
	for _, c := range []struct {
		v      float64
		resets int
	}{{1500, 0}, {1001, 0}, {3, 1}, {1e9, 1}, {math.Inf(1), 1}, {math.Float64frombits(value.StaleNaN), 0}} {
		got := spread(&iv, &model.Columns{T: []int64{600_000}, V: []float64{c.v}})
		resets := 0
		for i := 1; i < len(got.V); i++ {
			if got.V[i] < got.V[i-1] {
				resets++
			}
		}
		i, found := slices.BinarySearch(got.T, 600_000)
		if !found || math.Float64bits(got.V[i]) != math.Float64bits(c.v) || len(got.T) != len(ts) || resets != c.resets {
			t.Errorf("late value %v: found %v, %d samples, %d resets; want %d and %d", c.v, found, len(got.T), resets, len(ts), c.resets)
		}
	}
}

func TestSamplesThatStayRaw(t *testing.T) {
	for name, change := range map[string]func(vs []float64, st []int64){
		"infinity":        func(vs []float64, _ []int64) { vs[50] = math.Inf(1) },
		"negative zero":   func(vs []float64, _ []int64) { vs[50] = math.Copysign(0, -1) },
		"start timestamp": func(_ []float64, st []int64) { st[119] = 5 },
		"deltas with one start": func(_ []float64, st []int64) {
			for i := range st {
				st[i] = temporality.Delta.Offset() + 5
			}
		},
		"crash loop": func(vs []float64, _ []int64) {
			for i := 30; i < len(vs); i++ {
				vs[i] = float64(5 + i%3)
			}
		},
	} {
		ts, vs := counter()
		st := make([]int64, len(ts))
		change(vs, st)
		if _, ok := Downsample(ts, vs, st); ok {
			t.Errorf("%s: the interval was downsampled", name)
		}
	}
}

func TestDeleteRemovesEstimates(t *testing.T) {
	for _, c := range []struct {
		minT, maxT int64
		want       int
	}{
		{600_000, 660_000, 6},       // only estimates
		{0, 7000, 5},                // the sample before them
		{1_790_000, 1_800_000, 119}, // a sample of the last minute
		{8000, 9000, 120},           // no sample
		{0, IntervalLength, 0},
	} {
		ts, vs := counter()
		iv, _ := Downsample(ts, vs, nil)
		got := 0
		if iv.Delete(func(t int64) bool { return t >= c.minT && t <= c.maxT }) {
			got = len(spread(&iv, &model.Columns{}).T)
		}
		if got != c.want {
			t.Errorf("deleting [%d, %d] left %d samples, want %d", c.minT, c.maxT, got, c.want)
		}
	}
}

func intervalsOf(seed uint64) (all []Interval) {
	eachInterval(seed, func(_ *model.Columns, iv *Interval) {
		iv.ST = int64(len(all)/3) * int64(seed%2) * 1e9
		all = append(all, *iv)
	})
	return all
}

func canonical(all []Interval) (b []byte) {
	for i := range all {
		b = all[i].AppendCanonical(b)
	}
	return b
}

func TestIntervalCodec(t *testing.T) {
	var c Codec
	for seed := range uint64(100) {
		if want := intervalsOf(seed); len(want) > 0 {
			if got, err := c.DecodeIntervals(nil, c.EncodeIntervals(nil, want)); err != nil || !bytes.Equal(canonical(got), canonical(want)) {
				t.Fatalf("seed %d: decoded different intervals, with error %v", seed, err)
			}
		}
	}
}

// Replicas of different versions must downsample alike, so the golden file is never replaced.
func TestDownsamplingIsStable(t *testing.T) {
	const name = "testdata/v1.intervals"
	var c Codec
	want := intervalsOf(1)
	b, err := os.ReadFile(name)
	if os.IsNotExist(err) && *rewrite {
		b = c.EncodeIntervals(nil, want)
		err = os.WriteFile(name, b, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.DecodeIntervals(nil, b); err != nil || !bytes.Equal(canonical(got), canonical(want)) {
		t.Errorf("the golden file has different intervals, with error %v", err)
	}
	d := xxhash.New()
	for seed := range uint64(100) {
		_, _ = d.Write(canonical(intervalsOf(seed)))
	}
	if got := d.Sum64(); got != 0x6e9bc9e04fdcdc05 {
		t.Errorf("the selection of samples has changed (hash %#x); that requires a new version of the operation", got)
	}
}

func FuzzDecodeIntervals(f *testing.F) {
	var c Codec
	for seed := range uint64(8) {
		if all := intervalsOf(seed); len(all) > 0 {
			f.Add(c.EncodeIntervals(nil, all[:min(3, len(all))]))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		all, err := c.DecodeIntervals(nil, b)
		if err != nil {
			return
		}
		if again, err := c.DecodeIntervals(nil, c.EncodeIntervals(nil, all)); err != nil || !bytes.Equal(canonical(again), canonical(all)) {
			t.Fatalf("the intervals changed in a round trip, with error %v", err)
		}
		if got := spread(&all[0], &model.Columns{}); len(slices.Compact(slices.Clone(got.T))) != len(got.V) || !slices.IsSorted(got.T) {
			t.Fatalf("timestamps are out of order: %v", got.T)
		}
	})
}

// TestSummariesPreserveIntervals copies intervals, half of them with late samples.
func TestSummariesPreserveIntervals(t *testing.T) {
	for seed := range uint64(200) {
		eachInterval(seed, func(raw *model.Columns, iv *Interval) {
			late := &model.Columns{}
			if i := len(raw.T) / 3; seed%8 >= 4 && !slices.Contains(iv.T, raw.T[i]) {
				late.T, late.V = raw.T[i:i+1], raw.V[i:i+1]
			}
			want, rest := spread(iv, late), spread(iv, late)
			rest.Estimates[0].Before = iv.Start() + IntervalLength
			s := rest.Summarize()[0].Exemplar().Summary()
			copied, ok := FromSummary(&s)
			if !ok || !slices.Equal(rest.T, late.T) {
				t.Fatalf("seed %d: the summary %+v is valid: %v; the late samples are at %v, want %v", seed, s, ok, rest.T, late.T)
			}
			got := spread(&copied, rest)
			same := func(a, b float64) bool {
				return math.Float64bits(a) == math.Float64bits(b) || iv.Flags&Integers == 0 && math.Abs(a-b) <= 1e-12*math.Abs(b)
			}
			if !slices.Equal(got.T, want.T) || !slices.EqualFunc(got.V, want.V, same) || len(got.Estimates) != len(want.Estimates) || copied.Flags&Gauge != iv.Flags&Gauge {
				t.Fatalf("seed %d: the copy of %+v is %+v, with the estimates\n%v, want\n%v", seed, iv, copied, got.V, want.V)
			}
		})
	}
}

func FuzzSummary(f *testing.F) {
	for seed := range uint64(8) {
		if all := intervalsOf(seed); len(all) > 0 {
			c := spread(&all[0], &model.Columns{})
			c.Estimates[0].Before = all[0].Start() + IntervalLength
			e := c.Summarize()[0].Exemplar()
			b, _ := base64.StdEncoding.AppendDecode(nil, model.KeyValue(e.Labels, "__downsampled_v1__"))
			f.Add(e.T, b)
		}
	}
	f.Fuzz(func(t *testing.T, at int64, b []byte) {
		s := model.Exemplar{T: at, Labels: model.AppendKeyLabel(nil, "__downsampled_v1__", base64.StdEncoding.EncodeToString(b))}.Summary()
		if iv, ok := FromSummary(&s); ok {
			if got := spread(&iv, &model.Columns{}); len(slices.Compact(slices.Clone(got.T))) != len(got.V) || !slices.IsSorted(got.T) {
				t.Fatalf("timestamps are out of order: %v", got.T)
			}
		}
	})
}

func TestInvalidSummaries(t *testing.T) {
	for name, change := range map[string]func(*model.Summary){
		"":                        func(*model.Summary) {},
		"unsorted":                func(s *model.Summary) { s.T[1] = 500 },
		"two intervals":           func(s *model.Summary) { s.T[1] = IntervalLength },
		"negative count":          func(s *model.Summary) { s.Dropped[0] = -1 },
		"too many estimates":      func(s *model.Summary) { s.Dropped[0] = 20_000 },
		"no room for estimates":   func(s *model.Summary) { s.T[1] = 1005 },
		"estimates after the end": func(s *model.Summary) { s.Dropped[1] = 1 },
		"infinite value":          func(s *model.Summary) { s.V[0] = math.Inf(1) },
		"NaN excess":              func(s *model.Summary) { s.Excess[0] = math.NaN() },
		"early cutoff":            func(s *model.Summary) { s.Before = 0 },
	} {
		s := model.Summary{T: []int64{1000, 900_000}, V: []float64{1, 2}, Dropped: []int32{10, 0}, Excess: []float64{5, 0}, Before: IntervalLength}
		change(&s)
		s = s.Exemplar().Summary()
		if _, ok := FromSummary(&s); ok != (name == "") {
			t.Errorf("%s: valid is %v", name, ok)
		}
	}
}
