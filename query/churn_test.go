package query_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/churntest"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/wal/vfs"
)

// churnHistory writes the series of short-lived pods to a database in rounds.
type churnHistory struct {
	history
	generated []promql.Series
	written   []int64 // by series: the time before which all samples have been written
}

func newChurnHistory(t *testing.T, r *rand.Rand, span, interval int64) *churnHistory {
	h := &churnHistory{history: history{t: t, r: r, end: pair.Floor(1_750_000_000_000 + r.Int64N(28*dayMs))}}
	h.start = h.end - span
	h.clock.ms.Store(h.start)
	h.generated = churntest.Series(r, churntest.Options{Start: h.start, End: h.end, Interval: interval, Pods: 7, ReplicaLabel: replicaLabel})
	h.written = make([]int64, len(h.generated))
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Clock: &h.clock, Shards: 2, Retention: -1, MinFreeBytes: -1, PairLabel: pick(r, "", replicaLabel)})
	h.must(err)
	t.Cleanup(func() { h.must(db.Close()) })
	h.dbs = []*engine.DB{db}
	return h
}

// writeUntil writes the samples before a time. Some series lag behind, so that a later round changes
// the matches of steps that are already cached.
func (h *churnHistory) writeUntil(to int64) {
	h.clock.ms.Store(to)
	var parts []promql.Series
	for i, s := range h.generated {
		if s.Metric.Has(replicaLabel) || h.r.IntN(12) > 0 {
			parts, h.written[i] = append(parts, churntest.Between(s, h.written[i], to)), to
		}
	}
	res, err := h.dbs[0].Append(h.t.Context(), churntest.Batch(parts...))
	h.must(err)
	h.must(res.Err())
}

// stored returns the samples that have been written, with each HA pair merged into one series.
func (h *churnHistory) stored() (st churntest.Storage) {
	pairs := map[string][]*rawSeries{}
	for i, s := range h.generated {
		if s = churntest.Between(s, 0, h.written[i]); !s.Metric.Has(replicaLabel) {
			st = append(st, s)
			continue
		}
		replica := &rawSeries{labels: labels.NewBuilder(s.Metric).Del(replicaLabel).Labels()}
		for _, p := range s.Floats {
			replica.stored = append(replica.stored, rawSample{t: p.T, v: p.F})
		}
		pairs[replica.labels.String()] = append(pairs[replica.labels.String()], replica)
	}
	for _, replicas := range pairs {
		s := promql.Series{Metric: replicas[0].labels}
		for _, x := range mergePair(h.dedupedTo, replicas...) {
			s.Floats = append(s.Floats, promql.FPoint{T: x.t, F: x.v})
		}
		st = append(st, s)
	}
	slices.SortFunc(st, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	return st
}

// randomJoin returns a query that ends before the clock, with steps that are usually aligned.
func (h *churnHistory) randomJoin(steps []int64) rangeQuery {
	r, now := h.r, h.clock.ms.Load()
	q := rangeQuery{step: pick(r, steps...), end: now - pick(r, 0, r.Int64N(now-h.start))}
	q.expr = churntest.Expr(r, time.Duration(pick(r, q.step, steps[1]))*time.Millisecond)
	if r.IntN(4) > 0 {
		q.end -= q.end % q.step
	}
	if q.start = q.end - q.step*r.Int64N(pick[int64](r, 10, 100, 300)); r.IntN(6) == 0 {
		q.start, q.step = q.end, 0
	}
	return q
}

// joinOutcome is the part of a query's result that must be the same in every engine.
type joinOutcome struct {
	matrix      promql.Matrix
	annotations []string
	failure     string
}

func newJoinOutcome(res *promql.Result, err error) joinOutcome {
	if err != nil {
		// If several match groups have duplicates, Prometheus reports a random one.
		kind, _, _ := strings.Cut(err.Error(), "{")
		return joinOutcome{failure: kind}
	}
	warnings, infos := res.Warnings.AsStrings("", 0, 0)
	return joinOutcome{matrix: sortedMatrix(&query.Result{Result: res}), annotations: slices.Sorted(slices.Values(append(warnings, infos...)))}
}

func (ref reference) outcome(t *testing.T, q rangeQuery) joinOutcome {
	t.Helper()
	res := ref.prepare(t, q).Exec(t.Context())
	return newJoinOutcome(res, res.Err)
}

// checkOutcome fails the test unless e returns want. It returns the trace, which is empty if the query failed.
func checkOutcome(t *testing.T, what string, e *query.Engine, q rangeQuery, want joinOutcome) *query.Trace {
	t.Helper()
	res, err := q.runTraced(t, e)
	if err != nil {
		res = &query.Result{Trace: &query.Trace{}}
	} else {
		defer res.Close()
	}
	switch got := newJoinOutcome(res.Result, err); {
	case got.failure != want.failure:
		t.Errorf("%s: %+v: got error %q, want %q", what, q, got.failure, want.failure)
	case !sameMatrix(got.matrix, want.matrix, churntest.Exact(q.expr)):
		t.Errorf("%s: %+v: %s", what, q, firstDifference(got.matrix, want.matrix))
	case !slices.Equal(got.annotations, want.annotations):
		t.Errorf("%s: %+v: got annotations %q, want %q", what, q, got.annotations, want.annotations)
	}
	return res.Trace
}

// TestChurnAgainstPrometheus compares the results, errors and annotations of random joins over
// short-lived series with those of Prometheus' engine, bit for bit. The data includes HA pairs and
// native histograms, and is read from the head, from blocks, from rollups and from the cache.
//
//tier:long
func TestChurnAgainstPrometheus(t *testing.T) {
	t.Run("hours", func(t *testing.T) {
		eachSeed(t, func(t *testing.T, r *rand.Rand) {
			h := newChurnHistory(t, r, 4*hourMs, 15*secondMs)
			h.compare([]int64{2 * hourMs, hourMs, 20 * minuteMs, 10 * minuteMs, 0}, []int64{15 * secondMs, minuteMs, 47 * secondMs, 7 * minuteMs}, 120)
		})
	})
	t.Run("days", func(t *testing.T) {
		eachSeed(t, func(t *testing.T, r *rand.Rand) {
			h := newChurnHistory(t, r, 12*dayMs, 2*minuteMs)
			if seen := h.compare([]int64{4 * dayMs, 3 * hourMs, 0}, []int64{30 * minuteMs, hourMs, 2 * hourMs, 6 * hourMs}, 50); seen["rollups"] == 0 {
				t.Error("no query used rollups")
			}
		})
	})
}

// compare runs a round of writes and queries for each age, and counts the queries by outcome.
func (h *churnHistory) compare(ages, steps []int64, queriesPerRound int) map[string]int {
	plain, cached := h.queryEngine(h.dbs[0], 0), h.queryEngine(h.dbs[0], 64<<20)
	var earlier []rangeQuery
	seen := map[string]int{}
	for round, age := range ages {
		if h.writeUntil(h.end - age); round < 2 {
			h.flush()
			h.maintain()
		}
		ref := h.reference(plain)
		ref.storage = h.stored()
		for i := range queriesPerRound {
			q := h.randomJoin(steps)
			if i%4 == 3 { // refresh a dashboard, so that the cache has some of its steps
				q = pick(h.r, earlier...)
				shift := q.step * (h.r.Int64N(12) - 3)
				q.start, q.end = q.start+shift, q.end+shift
			}
			earlier = append(earlier, q)
			want := ref.outcome(h.t, q)
			trace := checkOutcome(h.t, fmt.Sprint("round ", round), plain, q, want)
			checkOutcome(h.t, fmt.Sprint("round ", round, ", with the cache"), cached, q, want)
			_, rolledUp := totalCounts(trace)
			for outcome, is := range map[string]bool{
				"errors": want.failure != "", "columnar results": trace.Engine == "columns" && len(want.matrix) > 0, "rollups": rolledUp > 0,
				"histograms": slices.ContainsFunc(want.matrix, func(s promql.Series) bool { return len(s.Histograms) > 0 }),
			} {
				if is {
					seen[outcome]++
				}
			}
		}
	}
	h.t.Logf("%d queries: %v", len(earlier), seen)
	if n := len(earlier); seen["errors"] < n/30 || seen["columnar results"] < n/3 || seen["histograms"] < n/200 || cached.CacheStats().Hits == 0 {
		h.t.Errorf("the queries cover too few cases; the cache had %d hits", cached.CacheStats().Hits)
	}
	return seen
}
