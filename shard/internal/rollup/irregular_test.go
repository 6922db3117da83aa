package rollup

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/shard/model"
)

// schedule returns the time until the next sample, and the value of the sample at a time.
type schedule func(r *rand.Rand, t int64) (wait int64, v float64)

// halfHours calls fn with each of 1,000 half hours of a series that Downsample accepts.
func halfHours(next schedule, fn func(raw *model.Columns, iv *Interval)) {
	r := rand.New(rand.NewPCG(1, 2))
	for t, end := int64(4321), int64(IntervalLength); end <= 1000*IntervalLength; end += IntervalLength {
		var raw model.Columns
		for t < end {
			wait, v := next(r, t)
			raw.T, raw.V = append(raw.T, t), append(raw.V, v)
			t += wait
		}
		if iv, ok := Downsample(raw.T, raw.V, nil); ok {
			fn(&raw, &iv)
		}
	}
}

// missing returns a scrape interval of 15 seconds of which a share is missed.
func missing(r *rand.Rand, share float64) int64 {
	wait := int64(15_000)
	for r.Float64() < share {
		wait += 15_000
	}
	return wait
}

func steadyCounter(r *rand.Rand, t int64) (int64, float64) {
	return missing(r, 0.1), 1e9 + float64(t/10)
}

// meter reports every 2 seconds under load, and every 55 otherwise.
func meter(r *rand.Rand, t int64) (int64, float64) {
	if t%2_220_000 < 220_000 {
		return 2000, float64(2000 + r.IntN(50))
	}
	return 55_000, float64(60 + r.IntN(5))
}

// TestLinesFollowTime also reads the half hours that only the earlier versions of the operation downsample.
func TestLinesFollowTime(t *testing.T) {
	crowded := 0
	halfHours(steadyCounter, func(_ *model.Columns, iv *Interval) {
		var c model.Columns
		var s Spreader
		s.SetFill(model.FillLinear, nil)
		s.Append(&c, iv, &model.Columns{})
		for i := 1; i < len(c.T); i++ {
			if c.T[i]-c.T[i-1] == 1 {
				crowded++
			}
			if rate := (c.V[i] - c.V[i-1]) / float64(c.T[i]-c.T[i-1]) * 1000; math.Abs(rate-100) > 0.5 {
				t.Fatalf("the rate from %d to %d is %v, want 100", c.T[i-1], c.T[i], rate)
			}
		}
	})
	if crowded == 0 {
		t.Error("no estimates were 1 ms apart")
	}
}

func TestWhichHalfHoursStayRaw(t *testing.T) {
	for name, c := range map[string]struct {
		next           schedule
		minRaw, maxRaw float64 // shares
		minIrregular   float64
	}{
		"skewed gauge with jitter": {func(r *rand.Rand, _ int64) (int64, float64) {
			return 14_980 + r.Int64N(40), math.Exp(2 * r.NormFloat64())
		}, 0, 0, 0},
		"slow gauge":                {func(r *rand.Rand, _ int64) (int64, float64) { return 120_000, r.NormFloat64() }, 0, 0, 0},
		"irregular constant":        {func(r *rand.Rand, _ int64) (int64, float64) { return 1 + r.Int64N(50_000), 0.1 }, 0, 0, 0},
		"gauge with missed scrapes": {func(r *rand.Rand, _ int64) (int64, float64) { return missing(r, 0.01), 100 + 10*r.NormFloat64() }, 0, 0.01, 0},
		"counter with many missed":  {steadyCounter, 0, 0.2, 0},
		"meter":                     {meter, 0.8, 1, 0.7},
		"meter with an offset": {func(r *rand.Rand, t int64) (int64, float64) {
			wait, v := meter(r, t)
			return wait, v + 1e9
		}, 0.8, 1, 0.7},
	} {
		var all, raw, irregular float64
		halfHours(c.next, func(samples *model.Columns, iv *Interval) {
			all++
			if iv.Irregular() {
				irregular++
			}
			if iv.Misleads(samples.T, samples.V) {
				raw++
			}
		})
		if t.Logf("%s: %v of %v stay raw, and %v look irregular", name, raw, all, irregular); all < 500 || raw < c.minRaw*all || raw > c.maxRaw*all || irregular < c.minIrregular*all {
			t.Errorf("%s: want a share of %v to %v raw, and at least %v irregular", name, c.minRaw, c.maxRaw, c.minIrregular)
		}
	}
}

// Replicas of different versions and CPUs must keep the same half hours raw, so the hash never changes.
func TestVerificationIsStable(t *testing.T) {
	d := xxhash.New()
	record := func(raw *model.Columns, iv *Interval) {
		if iv.Misleads(raw.T, raw.V) {
			_, _ = d.Write(iv.AppendCanonical(nil))
		}
	}
	for seed := range uint64(100) {
		eachInterval(seed, record)
	}
	halfHours(meter, record)
	halfHours(steadyCounter, record)
	halfHours(func(r *rand.Rand, _ int64) (int64, float64) { return missing(r, 0.1), float64(r.IntN(100)) }, record)
	if got := d.Sum64(); got != 0xcc315cb9da40cfa6 {
		t.Errorf("other half hours stay raw (hash %#x); that requires a new version of the operation", got)
	}
}
