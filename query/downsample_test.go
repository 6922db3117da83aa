package query_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// downsample applies a rule for all series to the log.
func (h *history) downsample(after time.Duration) {
	for _, db := range h.dbs {
		h.must(db.SetRetentionRules(h.t.Context(), []model.RetentionRule{{DownsampleAfter: after}}))
		h.must(db.ConfirmRetention(h.t.Context()))
	}
	h.clock.ms.Add(hourMs + minuteMs)
	h.maintain()
}

func (h *history) storedSamples() int64 {
	samples := h.dbs[0].Stats().BlockSamples
	return samples[0] + samples[1] + samples[2]
}

// run returns the result of a query and its annotations.
func (h *history) run(e *query.Engine, q rangeQuery) (m promql.Matrix, warnings, infos []string) {
	h.t.Helper()
	var res *query.Result
	var err error
	if q.step == 0 {
		res, err = e.Instant(h.t.Context(), q.expr, time.UnixMilli(q.end), query.QueryOptions{})
	} else {
		res, err = e.Range(h.t.Context(), q.expr, time.UnixMilli(q.start), time.UnixMilli(q.end), time.Duration(q.step)*time.Millisecond, query.QueryOptions{})
	}
	h.must(err)
	warnings, infos = query.Notes(q.expr, res.Warnings, 0) // not closed, so that the result stays valid
	unrelated := func(note string) bool { return !strings.Contains(note, "downsampled") }
	return sortedMatrix(res), slices.DeleteFunc(warnings, unrelated), slices.DeleteFunc(infos, unrelated)
}

// engines returns the columnar engine without and with a cache, and Prometheus' engine.
func (h *history) engines() map[string]*query.Engine {
	fallback, err := query.New(query.NewPairReader(h.dbs[0], replicaLabel), &query.Options{ExperimentalFunctions: true, DelayedNameRemoval: true})
	h.must(err)
	return map[string]*query.Engine{"columnar": h.queryEngine(h.dbs[0], 0), "cached": h.queryEngine(h.dbs[0], 64<<20), "Prometheus": fallback}
}

// randomAlignedQuery returns a query that downsampling must not change, unless it causes a warning.
func (h *history) randomAlignedQuery() (q rangeQuery) {
	r := h.r
	q.step = pick[int64](r, 30, 60, 120, 360, 1440) * minuteMs
	q.end = h.start + r.Int64N(h.end-h.start)
	q.end -= (q.end + pick[int64](r, 0, 60, -480, 330)*minuteMs) % q.step
	width := pick(r, q.step, q.step+15*secondMs, q.step+minuteMs, q.step+5*minuteMs, 5*minuteMs, minuteMs, dayMs)
	q.start = q.end - min(100*q.step, 10*dayMs, q.step*(20*dayMs/width))
	selector := pick(r, "requests_total", "seconds_total", "sparse_total", "queue", "load", "up", "zero", "native", "mixed_total",
		"steady_total", "ha_steady_total", "ha_requests_total", "ha_gauge")
	function := pick(r, "rate", "rate", "increase", "irate", "delta", "idelta", "resets", "min_over_time", "max_over_time", "count_over_time",
		"first_over_time", "last_over_time", "sum_over_time", "avg_over_time", "")
	if function == "sum_over_time" || function == "avg_over_time" {
		selector = pick(r, "steady_total", "steady_gauge", "ha_steady_total")
	}
	if q.expr = fmt.Sprintf("%s(%s[%dms])", function, selector, width); function == "" {
		q.expr = selector
	}
	return q
}

// TestDownsamplingKeepsAlignedQueriesExact compares with Prometheus' engine on the raw samples, before
// and after the blocks are rewritten. It then checks that all engines agree on arbitrary queries while
// late samples and deletes change the downsampled data.
//
//tier:long
func TestDownsamplingKeepsAlignedQueriesExact(t *testing.T) {
	h := newHistory(t, rand.New(rand.NewPCG(*firstSeed, 1)), engine.Options{PairLabel: replicaLabel})
	engines, raw := h.engines(), h.storedSamples()
	ref, annotated := h.reference(engines["columnar"]), 0
	h.downsample(24 * time.Hour)
	for _, compacted := range []bool{false, true} {
		if compacted {
			h.flush()
			h.maintain()
		}
		for range 80 {
			q := h.randomAlignedQuery()
			want := ref.want(t, q)
			for name, e := range engines {
				got, warnings, infos := h.run(e, q)
				if annotated += len(infos); len(warnings) == 0 && !sameMatrix(got, want, true) || len(warnings) > 0 && strings.Contains(q.expr, "steady") {
					t.Errorf("%s, compacted %v: %+v: %s; warnings %q", name, compacted, q, firstDifference(got, want), warnings)
				}
			}
		}
	}
	if left := h.storedSamples(); left > raw/2 || annotated < 150 {
		t.Errorf("%d of %d samples remain, and %d results mention downsampling", left, raw, annotated)
	}
	var queries []rangeQuery
	for range 40 {
		q := h.randomQuery()
		q.start = max(q.start, q.end-30*q.step)
		queries = append(queries, q)
	}
	for range 2 {
		for _, q := range queries {
			want, _, _ := h.run(engines["Prometheus"], q)
			checkExact(t, "columnar", engines["columnar"], q, want)
			checkExact(t, "cached", engines["cached"], q, want)
		}
		h.disturb()
	}
}

// newEmptyHistory returns a history of some days, with one database and the clock at its end.
func newEmptyHistory(t *testing.T, days int64) *history {
	h := &history{t: t, r: rand.New(rand.NewPCG(1, 2)), start: 20_300 * dayMs, end: (20_300 + days) * dayMs}
	h.clock.ms.Store(h.end)
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: &h.clock, Shards: 1, Retention: -1, MinFreeBytes: -1})
	h.must(err)
	t.Cleanup(func() { h.must(db.Close()) })
	h.dbs = append(h.dbs, db)
	return h
}

// newDailyHistory returns 20 days of a counter and a gauge with a daily cycle and noise, and of an up series.
func newDailyHistory(t *testing.T) *history {
	h := newEmptyHistory(t, 20)
	for _, name := range []string{"load", "requests_total", "up"} {
		s := &rawSeries{labels: labels.FromStrings("__name__", name)}
		total, burst := 0.0, 1.0
		for at := h.start + 4321; at < h.end; at += 30 * secondMs {
			burst = 1 + 0.9*(burst-1) + 0.15*h.r.NormFloat64()
			v := math.Round(max(0, burst) * (100 + 60*math.Sin(2*math.Pi*float64(at%dayMs)/float64(dayMs))))
			if total += v; h.r.IntN(10_000) == 0 {
				total = 0
			}
			v = map[string]float64{"load": v / 100, "requests_total": total, "up": min(1, float64(h.r.IntN(5)))}[name]
			s.scraped = append(s.scraped, rawSample{t: at + h.r.Int64N(20), v: v})
		}
		h.series = append(h.series, s)
		h.writeScraped(s, h.start, h.end)
	}
	h.flush()
	return h
}

func TestDownsamplingErrorAtUnalignedSteps(t *testing.T) {
	h := newDailyHistory(t)
	e := h.queryEngine(h.dbs[0], 0)
	ref := h.reference(e)
	h.downsample(24 * time.Hour)
	h.flush()
	h.maintain()
	for expr, limit := range map[string]float64{
		"rate(requests_total[1h])": 0.03, "increase(requests_total[1d])": 0.002, "max_over_time(load[1d])": 0,
		"rate(requests_total[5m])": 0.2, "avg_over_time(load[1h])": 0.03, "avg_over_time(up[1d])": 0.002,
	} {
		q := rangeQuery{expr, h.start + dayMs + 1234, h.end - 3*dayMs, 37 * minuteMs}
		got, _, infos := h.run(e, q)
		want := ref.want(t, q)
		if len(infos) != 1 || len(got) != 1 || len(got[0].Floats) != len(want[0].Floats) {
			t.Fatalf("%s: %s; infos %q", expr, firstDifference(got, want), infos)
		}
		var errs []float64
		for i, p := range want[0].Floats {
			errs = append(errs, math.Abs(got[0].Floats[i].F/p.F-1))
		}
		slices.Sort(errs)
		median := errs[len(errs)/2]
		if t.Logf("%s: median error %.3f%%", expr, 100*median); median > limit {
			t.Errorf("%s: the median error exceeds %v%%", expr, 100*limit)
		}
	}
}

func TestReadingDownsampledData(t *testing.T) {
	h := newDailyHistory(t)
	engines := h.engines()
	old := rangeQuery{"up", h.start + dayMs + 1234, h.start + 3*dayMs, 7 * minuteMs}
	if _, _, infos := h.run(engines["cached"], old); len(infos) > 0 {
		t.Errorf("raw data has the annotations %q", infos)
	}
	h.downsample(24 * time.Hour)
	const info = "PromQL info: downsampled data: samples before 2025-08-19T00:00:00Z have a resolution of 30m (1h if imported from 1h Thanos blocks), and values in between are estimated"
	for name, e := range engines {
		for _, c := range []struct{ expr, warning string }{
			{"up", ""}, {"up", ""}, {"last_over_time(load[5m])", ""}, {"rate(requests_total[5m])", ""}, {"rate(load[1h])", "the result of rate"},
			{"quantile_over_time(0.9, load[1h])", "quantile_over_time"}, {"stddev_over_time(load[1h])", "stddev_over_time"}, {"changes(up[1h])", "changes"},
			{"quantile_over_time(0.95, rate(requests_total[5m])[3h:5m])", "quantile_over_time"}, {"quantile_over_time(0.95, rate(requests_total[5m])[3h:30m])", ""},
			{"quantile_over_time(0.95, rate(requests_total[5m] offset 1m)[3h:30m])", "quantile_over_time"}, {"stddev_over_time(requests_total[3h:])", "stddev_over_time"},
			{"max_over_time(sum(rate(requests_total[5m]))[3h:5m])", "max_over_time"}, {"avg_over_time(sum(rate(requests_total[5m]))[3h:5m])", ""},
			{"avg_over_time((load > bool 1)[3h:1m])", "the operator >"}, {"max(load)", "max is applied"}, {"max(requests_total)", ""}, {"resets(load[1h:1m])", "resets"},
		} {
			old.expr = c.expr
			got, warnings, infos := h.run(e, old)
			if !slices.Equal(infos, []string{info}) || (len(warnings) > 0) != (c.warning != "") || !strings.Contains(fmt.Sprint(warnings), c.warning) {
				t.Errorf("%s: %s has the infos %q and the warnings %q", name, c.expr, infos, warnings)
			}
			if n := len(got[0].Floats); n != int((old.end-old.start)/old.step+1) {
				t.Errorf("%s: %s has only %d points", name, c.expr, n)
			}
			for _, p := range got[0].Floats {
				if c.expr == "up" && p.F != 0 && p.F != 1 {
					t.Fatalf("%s: %s returned %v, which no sample had", name, c.expr, p.F)
				}
			}
		}
		if _, warnings, infos := h.run(e, rangeQuery{"changes(up[1h])", h.end - 6*hourMs, h.end, minuteMs}); len(warnings)+len(infos) > 0 {
			t.Errorf("%s: recent data has the annotations %q and %q", name, warnings, infos)
		}
	}
	if engines["cached"].CacheStats().Whole == 0 {
		t.Error("no result came from the cache")
	}
	checkOnlyRealSamples(h, engines["columnar"])

	far, _ := spreadEngine(t, h.dbs[0], 3, nil)
	for _, old.expr = range []string{
		"topk(1, changes(up[1h]))", `count({__name__=~"up|load"} and on () stddev_over_time(load[1h]))`, "sum(changes(up[1h]) and on () vector(1))",
	} {
		want, wantWarnings, _ := h.run(engines["columnar"], old)
		got, warnings, infos := h.run(far, old)
		if !sameMatrix(got, want, true) || len(warnings) != 1 || !slices.Equal(warnings, wantWarnings) || !slices.Equal(infos, []string{info}) {
			t.Errorf("pushed down, %s has the infos %q and the warnings %q: %s", old.expr, infos, warnings, firstDifference(got, want))
		}
	}
}

// checkOnlyRealSamples reads a range vector, and reads through the Queryable as remote read does.
func checkOnlyRealSamples(h *history, e *query.Engine) {
	end := h.start + 2*dayMs
	m, _, _ := h.run(e, rangeQuery{expr: "load[1d]", end: end})
	q, err := e.Queryable().Querier(end-dayMs+1, end)
	h.must(err)
	defer q.Close()
	set := q.Select(h.t.Context(), true, &storage.SelectHints{Start: end - dayMs + 1, End: end, Func: "rate", Range: hourMs}, labels.MustNewMatcher(labels.MatchEqual, "__name__", "load"))
	var read []promql.FPoint
	for set.Next() {
		for it := set.At().Iterator(nil); it.Next() != chunkenc.ValNone; {
			at, v := it.At()
			read = append(read, promql.FPoint{T: at, F: v})
		}
	}
	if !slices.Equal(read, m[0].Floats) || len(read) < 4*48 || len(read) > 9*48 {
		h.t.Errorf("the Queryable returned %d samples, and the range vector %d", len(read), len(m[0].Floats))
	}
	for _, p := range read {
		if from, to := between(h.series[0].stored, p.T, p.T); from == to || h.series[0].stored[from].v != p.F {
			h.t.Fatalf("%v is not a real sample", p)
		}
	}
}

// TestCacheFollowsEstimates changes one sample of an interval, which changes the estimates of steps
// whose windows do not contain it.
func TestCacheFollowsEstimates(t *testing.T) {
	h := newDailyHistory(t)
	h.downsample(24 * time.Hour)
	plain, cached := h.queryEngine(h.dbs[0], 0), h.queryEngine(h.dbs[0], 64<<20)
	at := h.start + dayMs
	q := rangeQuery{"avg_over_time(load[1m])", at + 15*minuteMs, at + hourMs, minuteMs}
	before, _, _ := h.run(cached, q)
	h.write(h.series[0], []rawSample{{t: at + 2*minuteMs, v: 50}})
	want, _, _ := h.run(plain, q)
	if checkExact(t, "cached", cached, q, want); sameMatrix(before, want, true) || cached.CacheStats().Hits == 0 {
		t.Errorf("the late sample changed no estimate, or the cache was not used: %+v", cached.CacheStats())
	}
}
