package exec_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// storeWithInfo has targets whose info series change, overlap and disappear. Some series have
// __type__ and __unit__ labels.
func storeWithInfo(r *rand.Rand) model.Reader {
	b := &model.Batch{}
	for i, target := range [][]string{{"job", "a", "instance", "0"}, {"job", "a", "instance", "1.*"}, {"job", "b", "instance", "0"}, {"job", "b"}, {"instance", "0"}, {}} {
		add := func(fill func(), ls ...string) {
			s := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings(append(ls, target...)...)), From: len(b.T), HFrom: len(b.Hist)}
			fill()
			s.To = len(b.T)
			s.HTo = len(b.Hist)
			b.Series = append(b.Series, s)
		}
		floats := func() { randomSamples(r, b) }
		add(floats, "__name__", "up")
		add(floats, "__name__", "requests_total", "__type__", "counter", "__unit__", "bytes", "zone", "own")
		add(func() { b.Hist = append(b.Hist, newHistogramSource(r, false).samples(0, span)...) }, "__name__", "sizes", "__type__", "histogram")
		for version := range int64(3) {
			info := func() {
				from := r.Int64N(span) / 60_000 * 60_000
				for t := from + version; t < from+span/3; t += 60_000 {
					b.T = append(b.T, t)
					b.V = append(b.V, 1)
				}
			}
			add(info, "__name__", "target_info", "__type__", "info", "version", fmt.Sprint(version), "zone", fmt.Sprint(i%2))
			add(info, "__name__", "build_info", "commit", fmt.Sprint(version))
		}
	}
	return newFixed(b)
}

// TestInfoAgainstPrometheus compares info() with the Prometheus engine, and checks that it does not fall back.
//
//tier:long
func TestInfoAgainstPrometheus(t *testing.T) {
	by, all := evaluations{}, 0
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 10))
		c, x := newComparison(t, storeWithInfo(r), by), &expressionist{r: r}
		c.repetitions = 3
		for range 100 {
			input := x.pick("up"+x.modifiers(), `up{job="a"}`, "rate(requests_total[5m]"+x.modifiers()+")", "sizes", "rate(sizes[5m])", "target_info",
				"up offset 10m or vector(1)", "up @ 3000 + up", "count by (job) (up offset 30m)", "last_over_time((up offset 9m)[10m:1m] @ 5000)", `info(up, {commit=~".*"})`)
			selector := x.pick("", "", `, {version=~".+"}`, `, {version=~"1|", zone=~".*"}`, `, {__name__="build_info"}`, `, {__name__=~".+_info"}`, `, {__name__!="target_info"}`)
			expr := fmt.Sprintf(x.pick("%s", "%s", "count by (version) (%s)", "count_over_time(%s[10m:3m] offset 1m)", "%s * 2", "up and on (job) %s"), "info("+input+selector+")")
			c.compare(fmt.Sprint("seed ", seed), expr, randomTimes(r))
			all += 2
		}
	}
	if by["columns"]+by["columns, parts by Prometheus"] != all || by["columns"] < all*9/10 { // some inputs fall back
		t.Errorf("the columnar engine evaluated only %d of %d queries: %v", by["columns"], all, by)
	}
}

// TestTypedSeriesStayColumnar checks that __type__ and __unit__ labels cause no fallback.
func TestTypedSeriesStayColumnar(t *testing.T) {
	by := evaluations{}
	c := newComparison(t, storeWithInfo(rand.New(rand.NewPCG(1, 11))), by)
	c.repetitions = 3
	exprs := []string{
		"rate(requests_total[5m])", "sum by (job) (increase(requests_total[5m]))", "abs(requests_total)", "-requests_total", "timestamp(requests_total)",
		"requests_total / on (job, instance) up", "max_over_time(irate(requests_total[1m])[10m:1m])", "histogram_quantile(0.9, rate(sizes[5m]))",
		"histogram_count(sizes)", `label_replace(round(requests_total), "a", "b", "", "")`,
	}
	for _, expr := range exprs {
		c.compare("typed", expr, times{start: span / 2, end: span, step: 300e9})
	}
	if by["columns"] != 2*len(exprs) {
		t.Errorf("some of %d queries fell back: %v", 2*len(exprs), by)
	}
}
