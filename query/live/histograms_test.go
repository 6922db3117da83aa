package live_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
)

// TestIncrementalHistograms compares steps and corrections over native histograms with instant queries,
// and checks that they are computed without the query engine.
//
//tier:long
func TestIncrementalHistograms(t *testing.T) {
	const horizon = 4 * time.Second
	r := newRig(t, live.Options{Horizon: horizon, Delay: -1})
	w := &world{rng: rand.New(rand.NewPCG(1, 5)), count: map[string][]int64{}}
	write := func(now int64) {
		b := &model.Batch{}
		for i := range 6 {
			ls, at := labels.FromStrings("__name__", "h", "g", fmt.Sprint(i%2), "s", fmt.Sprint(i)), now-w.rng.Int64N(900)
			if w.rng.IntN(6) == 0 { // a late sample, which may replace another
				at = now - 1000*w.rng.Int64N(4)
			}
			h := w.histogram(ls.String())
			for k := range h.PositiveSpans {
				h.PositiveSpans[k].Offset += int32(i)
			}
			b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, ls), HFrom: i, HTo: i + 1})
			b.Hist = append(b.Hist, model.HistogramSample{T: at, H: h})
		}
		r.append(b)
	}
	now := start.UnixMilli()
	for i := range int64(8) {
		write(now - 8000 + i*1000)
	}
	var clients []*client
	for _, expr := range []string{
		`h`, `sum(h)`, `count(h)`, `rate(h[5s])`, `avg by (g) (increase(h[6s]))`, `delta(h[3s])`, `irate(h[5s])`, `sum_over_time(h[3s])`,
		`avg_over_time(h[3s])`, `last_over_time(h[2s])`, `count_over_time(h[4s])`, `histogram_quantile(0.9, sum by (g) (rate(h[5s])))`,
		`histogram_fraction(0, 2, h)`, `sum(histogram_count(rate(h[5s])))`, `histogram_avg(sum(sum by (g) (rate(h[5s]))))`,
	} {
		clients = append(clients, r.subscribe(live.Request{Query: expr}))
	}
	queries, _ := r.q.Evaluated()
	for first := now + 1000; now < first+25_000 && !t.Failed(); {
		now += 1000
		write(now)
		r.clock.Advance(time.Second)
		for _, c := range clients {
			c.until(now)
			for at := max(first, now-horizon.Milliseconds()+1000); at <= now; at += 1000 {
				c.check(at)
				queries++
			}
		}
	}
	if columnar, fallback := r.q.Evaluated(); columnar+fallback != queries {
		t.Errorf("%d steps were computed by the query engine", columnar+fallback-queries)
	}
	if mode := r.subscribe(live.Request{Query: `histogram_quantile(0.9, sum by (le) (rate(b[5s])))`}).Info().Mode; mode != live.ModeStepped {
		t.Errorf("a quantile of classic histograms has mode %s", mode)
	}
}

// TestHistogramArithmeticPanics uses valid histograms on which FloatHistogram.KahanAdd panics. The step
// must fail as the instant query does, without stopping the process.
func TestHistogramArithmeticPanics(t *testing.T) {
	r := newRig(t, live.Options{Delay: -1})
	c, b := r.subscribe(live.Request{Query: `sum(h)`}), &model.Batch{}
	for i, h := range []*histogram.Histogram{
		{PositiveSpans: []histogram.Span{{}}},
		{Count: 1, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{1}},
	} {
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "h", "i", fmt.Sprint(i))), HFrom: i, HTo: i + 1})
		b.Hist = append(b.Hist, model.HistogramSample{T: start.UnixMilli() + 500, H: h})
	}
	r.append(b)
	r.clock.Advance(time.Second)
	c.until(start.UnixMilli() + 1000)
	if c.check(start.UnixMilli() + 1000); c.errs != 1 {
		t.Errorf("%d errors, want 1", c.errs)
	}
}
