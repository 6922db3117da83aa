package query_test

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// scrape writes a sample every 15 seconds of the first three days.
func (h *history) scrape(value func(i int) float64, ls ...string) {
	s := &rawSeries{labels: labels.FromStrings(append([]string{"__name__"}, ls...)...)}
	for i, at := 0, h.start+4321; at < h.start+3*dayMs; i, at = i+1, at+15*secondMs {
		s.scraped = append(s.scraped, rawSample{t: at, v: value(i)})
	}
	h.series = append(h.series, s)
	h.writeScraped(s, h.start, h.end)
}

// outages returns a state that has the value bad for a minute now and then.
func (h *history) outages(good float64, bad ...float64) func(int) float64 {
	left, v := 0, 0.0
	return func(int) float64 {
		if left--; left < -4 && h.r.IntN(1000) == 0 {
			left, v = 4, pick(h.r, bad...)
		}
		if left > 0 {
			return v
		}
		return good
	}
}

// newSkewedHistory returns downsampled series whose outliers are far from their mean, and the raw reference.
func newSkewedHistory(t *testing.T) (*history, reference) {
	h := newEmptyHistory(t, 20)
	for _, instance := range []string{"a", "b", "c"} {
		h.scrape(h.outages(1, 0), "up", "instance", instance)
		h.scrape(func(int) float64 { return 0.01 * math.Exp(h.r.NormFloat64()) }, "latency", "instance", instance)
	}
	h.scrape(h.outages(200, 404, 503), "status")
	h.scrape(func(i int) float64 { return 1.7e9 + 0.37 + 15*float64(i/1111*1111) }, "start_time")
	h.scrape(func(i int) float64 { return 1 + 0.5*math.Sin(float64(i)/900) + 0.1*h.r.Float64() }, "load")
	total, burst := 0.0, 0.0
	h.scrape(func(int) float64 {
		burst = 0.9*burst + 0.4*h.r.NormFloat64()
		total += math.Round(100 * math.Exp(burst))
		return total
	}, "bytes_total")
	var fast, all []float64
	for i, slow, n := 0, 0.0, 0.0; i < 3*5760; i++ {
		if n += float64(h.r.IntN(1 + 40*(i/50%2))); h.r.IntN(300) == 0 {
			slow += float64(1 + h.r.IntN(30))
		}
		fast, all = append(fast, n), append(all, n+slow)
	}
	h.scrape(func(i int) float64 { return fast[i] }, "duration_bucket", "le", "0.5")
	h.scrape(func(i int) float64 { return all[i] }, "duration_bucket", "le", "+Inf")
	h.scrape(func(i int) float64 { return all[i] }, "duration_count")
	h.flush()
	ref := h.reference(h.queryEngine(h.dbs[0], 0))
	h.downsample(24 * time.Hour)
	h.flush()
	h.maintain()
	return h, ref
}

// means returns the mean of all points, and of their absolute values.
func means(m promql.Matrix) (mean, size float64) {
	n := 0.0
	for _, s := range m {
		for _, p := range s.Floats {
			mean, size, n = mean+p.F, size+math.Abs(p.F), n+1
		}
	}
	return mean / max(n, 1), size / max(n, 1)
}

//tier:long
func TestSelectorsOfDownsampledDataAreUnbiased(t *testing.T) {
	h, ref := newSkewedHistory(t)
	for name, e := range h.engines() {
		for _, expr := range []string{
			"1 - avg_over_time(min(up)[1d:1m])", "1 - avg_over_time(avg(up)[1d:15s])", "avg_over_time(sum(latency)[1d:15s])", "avg_over_time(load[1d:1m])",
			"avg_over_time(load[1d:5m])", "avg_over_time(last_over_time(latency[5m])[1d:15s])", "count_over_time((status == 404 or status == 503)[1d:15s])",
		} {
			for day := range int64(3) {
				q := rangeQuery{expr: expr, end: h.start + (day+1)*dayMs - 1234}
				got, warnings, infos := h.run(e, q)
				g, _ := means(got)
				if w, _ := means(ref.want(t, q)); math.Abs(g-w) > w/100 || w == 0 || len(warnings) > 0 || len(infos) != 1 {
					t.Errorf("%s: %s is %v on day %d, want %v; warnings %q, infos %q", name, expr, g, day, w, warnings, infos)
				}
			}
		}
		for _, expr := range []string{"up", "status", "start_time"} { // each change is at its original time
			q := rangeQuery{expr, h.start + minuteMs, h.start + dayMs, 15 * secondMs}
			if got, _, _ := h.run(e, q); !sameMatrix(got, ref.want(t, q), true) {
				t.Errorf("%s: %s: %s", name, expr, firstDifference(got, ref.want(t, q)))
			}
		}
	}
}

// TestSparseStepsOfDownsampledDataAreUnbiased compares steps that skip samples with the mean of all of them.
func TestSparseStepsOfDownsampledDataAreUnbiased(t *testing.T) {
	h, ref := newSkewedHistory(t)
	end := h.start + 3*dayMs
	want, _ := means(ref.want(t, rangeQuery{expr: "sum(avg_over_time(latency[3d]))", end: end}))
	for _, step := range []string{"30s", "1m", "2m", "7m"} {
		m, _, _ := h.run(h.queryEngine(h.dbs[0], 0), rangeQuery{expr: "avg_over_time(sum(latency)[3d:" + step + "])", end: end})
		if got, _ := means(m); math.Abs(got/want-1) > 0.01 {
			t.Errorf("the mean at steps of %s is %v, want %v", step, got, want)
		}
	}
}

func TestDownsampledBucketsKeepTheirOrder(t *testing.T) {
	h, _ := newSkewedHistory(t)
	for name, e := range h.engines() {
		for _, f := range []string{"%s", "rate(%s[5m])", "increase(%s[17m])", "irate(%s[1m])", "delta(%s[5m])", "max_over_time(%s[5m])", "rate(sum(%s)[5m:1m])"} {
			for _, larger := range []string{`duration_bucket{le="+Inf"}`, "duration_count"} {
				q := rangeQuery{fmt.Sprintf(f+" - on () "+f, larger, `duration_bucket{le="0.5"}`), h.start + hourMs + 777, h.start + 2*dayMs, minuteMs}
				m, _, _ := h.run(e, q)
				if i := slices.IndexFunc(m[0].Floats, func(p promql.FPoint) bool { return p.F < 0 }); i >= 0 || len(m[0].Floats) < 2500 {
					t.Errorf("%s: %s has %d points, including %v", name, q.expr, len(m[0].Floats), m[0].Floats[max(i, 0)])
				}
			}
		}
	}
}

// standardError returns that of the mean difference between the points that both results have.
func standardError(a, b promql.Matrix) float64 {
	var squares, n float64
	for i := range min(len(a), len(b)) {
		for k := range min(len(a[i].Floats), len(b[i].Floats)) {
			if p, q := a[i].Floats[k], b[i].Floats[k]; p.T == q.T {
				squares, n = squares+(p.F-q.F)*(p.F-q.F), n+1
			}
		}
	}
	return math.Sqrt(squares) / max(n, 1)
}

// callsOf returns calls of a function with a gauge, a state and a counter.
func callsOf(f *parser.Function) (calls []string) {
	inputs := []string{"load", "latency", "up", "rate(bytes_total[5m])"}
	if slices.Contains(f.ArgTypes, parser.ValueTypeMatrix) {
		inputs = []string{"load[5m]", "load[3h]", "latency[5m]", "latency[3h]", "load[13h]", "up[5m]", "bytes_total[5m]", "bytes_total[3h]", "load[1h:5m]", "rate(bytes_total[5m])[1h:5m]"}
	}
	for _, input := range inputs {
		var args []string
		for i, kind := range f.ArgTypes {
			args = append(args, map[parser.ValueType]string{parser.ValueTypeScalar: fmt.Sprint(0.6 + 0.1*float64(i)), parser.ValueTypeString: `"x"`,
				parser.ValueTypeVector: input, parser.ValueTypeMatrix: input}[kind])
		}
		switch call := f.Name + "(" + strings.Join(args, ", ") + ")"; {
		case f.Name == "info":
			calls = append(calls, "info("+input+")")
		case f.Name == "scalar" || f.Name == "vector":
			calls = append(calls, "vector(scalar(sum("+input+")))")
		case strings.HasPrefix(f.Name, "histogram_quantile") || f.Name == "histogram_fraction":
			return []string{strings.Replace(call, input, "rate(duration_bucket[5m])", 1)}
		case f.Name == "timestamp" || strings.HasPrefix(f.Name, "ts_of"):
			calls = append(calls, call+" - time()")
		case strings.Contains(call, input):
			calls = append(calls, call)
		}
	}
	return calls
}

// TestEveryFunctionOnDownsampledDataIsUnbiasedOrWarns requires that the mean of an unaligned result
// differs from the raw one by at most 1% of the typical value, plus three standard errors of the
// difference, unless the query has a warning.
//
//tier:long
func TestEveryFunctionOnDownsampledDataIsUnbiasedOrWarns(t *testing.T) {
	h, ref := newSkewedHistory(t)
	e := h.queryEngine(h.dbs[0], 0)
	var exprs []string
	for _, name := range slices.Sorted(maps.Keys(parser.Functions)) {
		exprs = append(exprs, callsOf(parser.Functions[name])...)
	}
	for _, input := range []string{"latency", "up", "rate(bytes_total[5m])"} {
		for _, f := range []string{"sum(%s)", "avg(%s)", "count(%s)", "group(%s)", "min(%s)", "max(%s)", "stddev(%s)", "stdvar(%s)", "topk(1, %s)", "bottomk(1, %s)",
			"quantile(0.9, %s)", `count_values("v", %s)`, "limitk(1, %s)", "%s > bool 0.02", "%s < 7", "%s ^ 2", "%s %% 0.3", "1 - 2 * %s / 3",
			"1 / %s", "%[1]s * %[1]s", "latency / on () group_left sum(%s)"} {
			exprs = append(exprs, fmt.Sprintf(f, input))
		}
	}
	exprs = append(exprs, "sum(latency * 100 / 3)", "sum(rate(bytes_total[5m]) * on () group_left start_time)", "sum(avg_over_time(load[3h:1m]) / avg_over_time(load[4h:1m]))")
	reliable := []string{"avg_over_time", "sum_over_time", "count_over_time", "last_over_time", "sum(", "avg(", "increase(bytes_total", "min(up)"}
	for _, expr := range exprs {
		q := rangeQuery{expr, h.start + 4*hourMs + 777, h.start + 3*dayMs, 75 * secondMs}
		if _, warnings, _ := h.run(e, rangeQuery{expr, q.start, q.start + 4*hourMs, 7 * minuteMs}); len(warnings) > 0 {
			if slices.ContainsFunc(reliable, func(prefix string) bool { return strings.HasPrefix(expr, prefix) }) {
				t.Errorf("%s has the warnings %q", expr, warnings)
			}
			continue
		}
		if strings.Contains(expr, "h]") || strings.Contains(expr, "h:") {
			q.step = 7 * minuteMs
		}
		m, _, _ := h.run(e, q)
		raw := ref.want(t, q)
		got, _ := means(m)
		if want, size := means(raw); math.Abs(got-want) > size/100+3*standardError(m, raw) {
			t.Errorf("%s has no warning, but its mean is %v instead of %v (%.1f%%)", expr, got, want, 100*(got-want)/size)
		}
	}
}

// TestPushedDownJoinWarnsAboutEstimates applies a biased operation to the small side of a join.
func TestPushedDownJoinWarnsAboutEstimates(t *testing.T) {
	h, _ := newSkewedHistory(t)
	s := &spread{Reader: h.dbs[0], nodes: 2}
	far := newEngine(t, s, nil)
	s.work = far.Fragment
	q := rangeQuery{"sum(rate(duration_bucket[5m]) * on () group_left () (load > 1))", h.start + hourMs + 777, h.start + dayMs, 7 * minuteMs}
	_, want, _ := h.run(h.queryEngine(h.dbs[0], 0), q)
	if _, got, _ := h.run(far, q); len(want) == 0 || !slices.Equal(got, want) || s.asked.Load() < 2 {
		t.Errorf("the warnings are %q after %d requests, want %q", got, s.asked.Load(), want)
	}
}

func TestNewSamplesInDownsampledDataCauseAWarning(t *testing.T) {
	h := newEmptyHistory(t, 20)
	s := &rawSeries{labels: labels.FromStrings("__name__", "events")}
	var batches [2][]rawSample
	for i := range int64(8639) {
		s.scraped = append(s.scraped, rawSample{t: h.start + 5000 + i*10_000, v: 1})
		batches[i%2] = append(batches[i%2], s.scraped[i])
	}
	h.write(s, batches[0])
	h.flush()
	h.downsample(24 * time.Hour)
	engines := h.engines()
	check := func(when string, want float64, warned bool) {
		for name, e := range engines {
			m, warnings, infos := h.run(e, rangeQuery{expr: "count_over_time(events[1d])", end: h.start + dayMs})
			if got := m[0].Floats[0].F; (len(warnings) > 0) != warned || warned && len(infos) == 0 || !warned && got != want {
				t.Errorf("%s, %s: the count is %v, want %v; warnings %q, infos %q", name, when, got, want, warnings, infos)
			}
		}
	}
	check("after the first batch", 4320, false)
	h.write(s, batches[1])
	check("after the second batch", 8639, true)
	downsample := func() {
		h.flush()
		h.clock.ms.Add(dayMs)
		h.maintain()
		h.maintain()
	}
	downsample()
	check("after downsampling the second batch", 8639, true)
	h.write(s, s.scraped)
	check("after all samples", 8639, false)
	downsample()
	check("after the next downsampling", 8639, false)
	if _, _, infos := h.run(engines["columnar"], rangeQuery{expr: "count_over_time(events[1d])", end: h.start + dayMs}); len(infos) == 0 {
		t.Error("the corrected samples were not downsampled")
	}
}
