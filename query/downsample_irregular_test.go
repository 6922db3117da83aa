package query_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// report writes the first three days of a series. next returns the value at a time, and the time until the next sample.
func (h *history) report(name string, next func(at int64) (v float64, wait int64)) {
	s := &rawSeries{labels: labels.FromStrings("__name__", name)}
	for at := h.start + 4321; at < h.start+3*dayMs; {
		v, wait := next(at - h.start)
		s.scraped = append(s.scraped, rawSample{t: at, v: v})
		at += wait
	}
	h.series = append(h.series, s)
	h.writeScraped(s, h.start, h.end)
}

// lossyScrape returns the time until the next scrape if a tenth of them is missed.
func (h *history) lossyScrape() int64 {
	wait := int64(15 * secondMs)
	for h.r.IntN(10) == 0 {
		wait += 15 * secondMs
	}
	return wait
}

func TestIrregularSeriesAreUnbiasedAfterDownsampling(t *testing.T) {
	h := newEmptyHistory(t, 20)
	h.report("watts", func(at int64) (float64, int64) {
		if at%(37*minuteMs) < 220*secondMs {
			return float64(2000 + h.r.IntN(50)), 2 * secondMs
		}
		return float64(60 + h.r.IntN(5)), 55 * secondMs
	})
	open := false
	h.report("door", func(int64) (float64, int64) { // events, and a heartbeat
		if open = !open && h.r.IntN(3) == 0; open {
			return 1, 5*secondMs + h.r.Int64N(10*secondMs)
		}
		return 0, 30*secondMs + h.r.Int64N(90*secondMs)
	})
	h.report("adaptive", func(at int64) (float64, int64) { // the interval only doubles
		if at%(7*minuteMs) < 2*minuteMs {
			return 90 + h.r.Float64(), 10 * secondMs
		}
		return 10 + h.r.Float64(), 20 * secondMs
	})
	h.report("reconfigured", func(at int64) (float64, int64) {
		return 50 + 40*math.Sin(float64(at)/1e6), []int64{5, 60, 15}[at/(200*minuteMs)%3] * secondMs
	})
	h.report("lossy", func(int64) (float64, int64) { return 100 + 10*h.r.NormFloat64(), h.lossyScrape() })
	h.report("lossy_total", func(at int64) (float64, int64) { return float64(at / 10), h.lossyScrape() })
	h.flush()
	ref := h.reference(h.queryEngine(h.dbs[0], 0))
	h.downsample(24 * time.Hour)
	engines := h.engines()
	for _, compacted := range []bool{false, true} {
		if compacted {
			h.flush()
			h.maintain()
		}
		for name, e := range engines {
			for _, selector := range []string{"watts", "door", "adaptive", "reconfigured", "lossy", "avg_over_time(watts[5m])", "rate(lossy_total[5m])"} {
				q := rangeQuery{expr: "avg_over_time(" + selector + "[3d:1m])", end: h.start + 3*dayMs - 1234}
				m, warnings, infos := h.run(e, q)
				got, _ := means(m)
				if want, _ := means(ref.want(t, q)); math.Abs(got/want-1) > 0.01 || len(warnings) > 0 {
					t.Errorf("%s, compacted %v: %s is %v, want %v; warnings %q", name, compacted, q.expr, got, want, warnings)
				}
				if len(infos) == 0 && slices.Contains([]string{"reconfigured", "lossy", "rate(lossy_total[5m])"}, selector) {
					t.Errorf("%s: %s was not downsampled", name, selector)
				}
			}
			m, _, _ := h.run(e, rangeQuery{"irate(lossy_total[5m])", h.start + hourMs, h.start + 2*dayMs, 20 * secondMs})
			for _, p := range m[0].Floats {
				if math.Abs(p.F-100) > 0.5 {
					t.Fatalf("%s, compacted %v: irate is %v at %d, want 100", name, compacted, p.F, p.T)
				}
			}
		}
	}
}

// TestIrregularIntervalsCauseAWarning imports what an earlier release has left of a meter.
func TestIrregularIntervalsCauseAWarning(t *testing.T) {
	h := newEmptyHistory(t, 20)
	summary := model.Summary{T: []int64{h.start + 1000, h.start + 221_000, h.start + 1_541_000, h.start + 1_596_000}, V: []float64{2000, 2050, 60, 61},
		Dropped: []int32{109, 23, 0, 0}, Excess: []float64{2000, -45_000, 0, 0}, Gauge: true, Before: h.start + dayMs}
	key := model.AppendKey(nil, labels.FromStrings("__name__", "watts"))
	res, err := h.dbs[0].Append(t.Context(), &model.Batch{Series: []model.BatchSeries{{Key: key, ETo: 1}}, Exemplars: []model.Exemplar{summary.Exemplar()}})
	h.must(err)
	h.must(res.Err())
	h.flush()
	engines := h.engines()
	engines["pushed down"], _ = spreadEngine(t, h.dbs[0], 2, nil)
	for name, e := range engines {
		for q, warned := range map[rangeQuery]bool{
			{expr: "avg_over_time(watts[1d:1m])", end: h.start + dayMs}:                       true,
			{"sum(watts)", h.start, h.start + hourMs, minuteMs}:                               true,
			{"sum(avg_over_time(watts[1h]))", h.start + 777, h.start + hourMs, 45 * minuteMs}: true,
			{"sum(watts)", h.start, h.start + dayMs, 30 * minuteMs}:                           false,
			{expr: "avg_over_time(watts[1d])", end: h.start + dayMs}:                          false,
		} {
			if _, warnings, _ := h.run(e, q); strings.Contains(strings.Join(warnings, ""), "unevenly spaced samples") != warned {
				t.Errorf("%s: %+v has the warnings %q; want one about the spacing: %v", name, q, warnings, warned)
			}
		}
	}
}
