package query_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// totalCounts adds up the counts of all parts of a trace.
func totalCounts(trace *query.Trace) (samples, rolledUp int64) {
	for _, p := range trace.Parts {
		s, r := totalCounts(p)
		samples, rolledUp = samples+s+p.Samples, rolledUp+r+p.RolledUp
	}
	return samples, rolledUp
}

// alignedQuery returns a query over the 60 days before the last week, in a time zone.
func (h *history) alignedQuery(expr string, step, zone int64) rangeQuery {
	end := h.end - 8*dayMs
	end -= (end + zone) % step
	return rangeQuery{expr, end - 60*dayMs, end, step}
}

// TestRollupsAreUsed checks that aligned queries read most samples from rollups, and stay exact, on
// every path by which a query reaches the storage.
//
//tier:long
func TestRollupsAreUsed(t *testing.T) {
	h := newHistory(t, rand.New(rand.NewPCG(*firstSeed, 1)), engine.Options{PairLabel: replicaLabel})
	db, plain := h.dbs[0], h.queryEngine(h.dbs[0], 0)
	ref := h.reference(plain)
	// Every series has at least one sample per minute.
	check := func(t *testing.T, e *query.Engine, q rangeQuery) *query.Trace {
		t.Helper()
		trace := checkExact(t, "aligned", e, q, ref.want(t, q))
		if _, rolledUp := totalCounts(trace); rolledUp < (q.end-q.start)/minuteMs*3/4 {
			t.Errorf("%+v: only %d samples came from rollups", q, rolledUp)
		}
		return trace
	}
	t.Run("functions", func(t *testing.T) {
		for i, expr := range []string{
			"rate(steady_total[2h30s])", "rate(steady_total[2h1m])", "rate(steady_total[5m])", "increase(steady_total[1d])", "irate(steady_total[2h15s])",
			"resets(steady_total[2h])", "delta(steady_gauge[2h])", "min_over_time(steady_gauge[2h])", "max_over_time(steady_gauge[6h])",
			"count_over_time(steady_gauge[2h])", "last_over_time(steady_gauge[2h])", "sum_over_time(steady_gauge[2h])", "avg_over_time(steady_gauge[1d])",
			"avg_over_time(steady_up[1d])", "steady_gauge", "steady_gauge offset 1h", "max_over_time(rate(steady_total[5m])[1d:2h])",
		} {
			check(t, plain, h.alignedQuery(expr, 2*hourMs, []int64{0, 1, -5, 9}[i%4]*hourMs))
		}
	})
	t.Run("HA pair", func(t *testing.T) {
		check(t, plain, h.alignedQuery("rate(ha_steady_total[2h1m])", 2*hourMs, hourMs))
		check(t, plain, h.alignedQuery("ha_steady_total", 2*hourMs, 0))
	})
	t.Run("cache", func(t *testing.T) {
		e, q := h.queryEngine(db, 64<<20), h.alignedQuery("rate(steady_total[2h30s])", 2*hourMs, hourMs)
		first := q
		first.end -= 30 * dayMs
		check(t, e, first)
		trace := checkExact(t, "extended", e, q, ref.want(t, q))
		if samples, rolledUp := totalCounts(trace); e.CacheStats().Hits == 0 || rolledUp < samples*3/4 {
			t.Errorf("%d steps were cached, and %d of the other %d samples came from rollups", e.CacheStats().Hits, rolledUp, samples)
		}
	})
	t.Run("push-down", func(t *testing.T) {
		nodes := &spread{Reader: db, nodes: 3, label: replicaLabel}
		e, err := query.New(query.NewPairReader(nodes, replicaLabel), nil)
		h.must(err)
		nodes.work = e.Fragment
		for _, expr := range []string{"sum(rate(steady_total[2h30s]))", "max(rate(ha_steady_total[2h1m]))", "min(steady_gauge)",
			"topk(1, rate(steady_total[2h30s]))", "sum(rate(steady_total[2h30s]) and on () vector(1))"} {
			trace := check(t, e, h.alignedQuery(expr, 2*hourMs, hourMs))
			i := slices.IndexFunc(trace.Parts, func(p *query.Trace) bool { return p.Name == "push down aggregations" })
			if i < 0 || trace.Parts[i].Parts[0].RolledUp == 0 {
				t.Errorf("%s was not computed from the rollups of the nodes", expr)
			}
		}
	})
	t.Run("live backfill", func(t *testing.T) {
		for _, expr := range []string{"rate(steady_total[1h30s])", "rate(ha_steady_total[1h1m])", "steady_gauge"} {
			h.checkBackfill(t, ref, expr)
		}
	})
}

// rollupCounter counts the samples that reads of a series take from rollups.
type rollupCounter struct {
	model.Series
	rolledUp *atomic.Int64
}

func (s rollupCounter) ReadWindows(dst *model.Columns, w *model.Windows) error {
	defer func() { s.rolledUp.Add(dst.RolledUp) }()
	return s.Series.ReadWindows(dst, w)
}

// checkBackfill subscribes to a live query with 40 days of backfill, which has no trace.
func (h *history) checkBackfill(t *testing.T, ref reference, expr string) {
	const days = 40
	var rolledUp atomic.Int64
	count := func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
		streams, err := next(ctx, reqs)
		for _, s := range streams {
			s.Map(func(list []model.Series) (counted []model.Series, _ error) {
				for _, x := range list {
					counted = append(counted, rollupCounter{x, &rolledUp})
				}
				return counted, nil
			})
		}
		return streams, err
	}
	e, err := query.New(model.Wrap(query.NewPairReader(h.dbs[0], replicaLabel), model.Middleware{Select: count, PreservesData: true}), nil)
	h.must(err)
	hub, err := live.New(h.dbs[0], h.dbs[0], e, &live.Options{MaxBackfill: days * 24 * time.Hour, ReplicaLabel: replicaLabel, Clock: clock.NewManual(h.clock.Now())})
	h.must(err)
	defer hub.Close()
	results, err := hub.Follow(t.Context(), live.Request{Query: expr, Step: time.Hour, Backfill: days * 24 * time.Hour})
	h.must(err)
	defer results.Close()
	got := promql.Matrix{{}}
	for len(got[0].Floats) < (days-1)*24 {
		res, err := results.Next(t.Context())
		if err != nil || len(res.Vector) != 1 {
			t.Fatalf("%s: got %+v, %v", expr, res, err)
		}
		got[0].Metric, got[0].Floats = res.Vector[0].Metric, append(got[0].Floats, promql.FPoint{T: res.Time.UnixMilli(), F: res.Vector[0].F})
	}
	points := got[0].Floats
	if want := ref.want(t, rangeQuery{expr, points[0].T, points[len(points)-1].T, hourMs}); !sameMatrix(got, want, true) {
		t.Errorf("%s: %s", expr, firstDifference(got, want))
	}
	if n := rolledUp.Load(); n < days*dayMs/minuteMs/2 {
		t.Errorf("%s: only %d samples came from rollups", expr, n)
	}
}
