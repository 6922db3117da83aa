package demo

import (
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// histogram is a classic histogram of durations.
type histogram struct {
	bounds     []float64
	buckets    []*series
	count, sum *series
}

func (r *registry) addHistogram(start time.Time, name string, pairs ...string) *histogram {
	h := &histogram{
		bounds: []float64{0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, math.Inf(1)},
		count:  r.addCounter(start, name+"_count", pairs...),
		sum:    r.addCounter(start, name+"_sum", pairs...),
	}
	for _, bound := range h.bounds {
		le := strconv.FormatFloat(bound, 'g', -1, 64)
		h.buckets = append(h.buckets, r.addCounter(start, name+"_bucket", append([]string{"le", le}, pairs...)...))
	}
	return h
}

// observe adds n durations from a log-logistic distribution with the shape 3, whose long tail resembles real latencies.
func (h *histogram) observe(random *rand.Rand, n, median float64) {
	const meanPerMedian = 1.21

	// All buckets round alike, so that they stay cumulative.
	rounding := random.Float64()
	for i, bound := range h.bounds {
		x := median / bound
		h.buckets[i].value += math.Floor(n/(1+x*x*x) + rounding)
	}

	h.count.value += n
	h.sum.value += roundTo(n*median*meanPerMedian, 1000)
}

// addExemplar attaches a trace to the bucket of a duration. t is in Unix milliseconds.
func (h *histogram) addExemplar(t int64, duration float64, traceID string) {
	i := 0
	for duration > h.bounds[i] {
		i++
	}

	e := model.Exemplar{Labels: model.AppendKey(nil, labels.FromStrings("trace_id", traceID)), T: t, Value: duration}
	h.buckets[i].exemplars = append(h.buckets[i].exemplars, e)
}

// drift is noise that changes slowly. The zero value is ready to use.
type drift struct{ level float64 }

// next returns a factor around 1 with the standard deviation spread.
func (d *drift) next(random *rand.Rand, spread float64) float64 {
	const memory = 0.9

	d.level = memory*d.level + math.Sqrt(1-memory*memory)*random.NormFloat64()
	return 1 + spread*d.level
}

// events returns a random number of independent events, which has a Poisson distribution.
func events(random *rand.Rand, mean float64) float64 {
	const normalFrom = 20
	if mean >= normalFrom {
		return max(0, math.Round(mean+math.Sqrt(mean)*random.NormFloat64()))
	}

	n := 0.0
	for t := random.ExpFloat64(); t < mean; t += random.ExpFloat64() {
		n++
	}
	return n
}

// roundTo rounds v to a multiple of 1/parts.
func roundTo(v, parts float64) float64 { return math.Round(v*parts) / parts }
