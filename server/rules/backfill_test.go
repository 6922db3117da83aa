package rules

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// history is a storage with Backfills. It must be used in a bubble.
type history struct {
	*Backfills
	t       *testing.T
	data    *querytest.Store
	engine  *query.Engine
	scope   *scope.Scope                                  // of all authors
	cutoff  int64                                         // of retention
	onWrite func(*model.Batch) ([]model.Rejection, error) // of a backfill; if it returns either, nothing is stored
	// liveQuery, if set, replaces the empty results of the Manager that the backfills belong to.
	liveQuery atomic.Pointer[QueryFunc]
	// historyWrites counts the writes whose series do not use the capacity of live ones.
	historyWrites atomic.Int64
	limitedWrites atomic.Int64   // those of them to which the series limits apply
	caller        *auth.Identity // of requests, if set
}

func newHistory(t *testing.T, file string, o *query.Options) *history {
	h := &history{t: t, data: querytest.New(), cutoff: math.MinInt64}
	var err error
	h.engine, err = query.New(h.data, o)
	require.NoError(t, err)
	m, err := New(&Options{Queryable: h.engine.Queryable(), Appender: h, Budget: h.engine.Options().Budget,
		AccessOf: func(o *auth.Owner) (*auth.Access, error) {
			if o == nil {
				return &auth.Access{}, nil
			}
			saved, err := scope.FromString(o.Scope)
			return auth.NewAccess(o.Author.Team, saved.Narrow(h.scope)), err
		},
		Query: func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
			if q := h.liveQuery.Load(); q != nil {
				return (*q)(ctx, expr, t)
			}
			return nil, nil
		}})
	require.NoError(t, err)
	h.Backfills = NewBackfills(NewCatalog(m, CatalogOptions{Store: hooktest.NewStore()}), BackfillOptions{Engine: h.engine, Reader: h.data,
		ExpiredBefore: func([]*labels.Matcher) int64 { return h.cutoff }, StoredKey: func(key []byte) []byte { return key }})
	h.catalog.SetConfigured(h.parse(file))
	t.Cleanup(func() {
		h.Close()
		require.NoError(t, m.Close())
	})
	return h
}

func (h *history) parse(file string) []GroupSpec {
	groups, err := Parse("f.yml", []byte(file), h.engine.Parser(), Defaults{Interval: 10 * time.Second})
	require.NoError(h.t, err)
	return groups
}

func (h *history) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if model.IsHistory(ctx) {
		h.historyWrites.Add(1)
	}
	if model.IsLimitedHistory(ctx) {
		h.limitedWrites.Add(1)
	}
	if h.onWrite != nil {
		if rejected, err := h.onWrite(b); rejected != nil || err != nil {
			return model.AppendResult{Rejected: rejected}, err
		}
	}
	return h.data.Append(ctx, b)
}

// scrapeInto stores random samples every 5 seconds for a duration, in each history. Series appear and disappear.
func scrapeInto(seed uint64, d time.Duration, all ...*history) {
	random := rand.New(rand.NewPCG(seed, 0))
	counters, down := [4]float64{}, [4]bool{}
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Second) {
		b, now := &model.Batch{}, time.Now().UnixMilli()
		for i := range counters {
			series := func(name string) labels.Labels {
				return labels.FromStrings("__name__", name, "instance", fmt.Sprint(i), "job", fmt.Sprint(i%2))
			}
			if random.IntN(25) == 0 {
				down[i], counters[i] = !down[i], 0
				addFloat(b, series("load"), now, staleNaN)
			} else if n := &counters[i]; !down[i] {
				*n += float64(random.IntN(9))
				addFloat(b, series("load"), now, random.Float64())
				addFloat(b, series("requests"), now, *n)
				addSample(b, promql.Sample{Metric: series("latency"), T: now, H: &histogram.FloatHistogram{Count: 3 * *n, Sum: 7 * *n,
					PositiveSpans: []histogram.Span{{Length: 2}}, PositiveBuckets: []float64{*n, 2 * *n}}})
			}
		}
		for _, h := range all {
			_, err := h.data.Append(context.Background(), b)
			require.NoError(h.t, err)
		}
	}
}

// live starts live evaluation.
func (h *history) live(groups []GroupSpec) *Manager {
	m, err := New(&Options{Query: EngineQuery(h.engine, "rules"), Queryable: h.engine.Queryable(), Appender: h.data})
	require.NoError(h.t, err)
	m.Set(groups)
	return m
}

func (h *history) call(s *scope.Scope, method, path string, body any, status int) Backfill {
	h.t.Helper()
	var rc fasthttp.RequestCtx
	rc.Request.Header.SetMethod(method)
	rc.Request.SetRequestURI(BackfillPath + path)
	text, err := json.Marshal(body)
	require.NoError(h.t, err)
	rc.Request.SetBody(text)
	if s != nil {
		rc.SetUserValue(scope.Key{}, s)
	}
	if h.caller != nil {
		rc.SetUserValue(auth.IdentityKey{}, *h.caller)
	}
	require.True(h.t, routingtest.Serve(&rc, h))
	require.Equal(h.t, status, rc.Response.StatusCode(), "%s", rc.Response.Body())
	var res struct{ Data Backfill }
	require.NoError(h.t, json.Unmarshal(rc.Response.Body(), &res))
	return res.Data
}

func (h *history) latest() Backfill { return h.service.List(&fasthttp.RequestCtx{})[0] }

func (h *history) await(s Backfill) Backfill {
	for s.State == BackfillRunning {
		time.Sleep(time.Second)
		s = h.call(nil, "GET", "/"+s.ID, nil, 200)
	}
	return s
}

func (h *history) backfill(req BackfillRequest) Backfill {
	h.t.Helper()
	return h.await(h.call(nil, "POST", "", req, 202))
}

// recorded returns the samples of the rules in a time range. Their names contain a colon.
func (h *history) recorded(start, end time.Time) []string {
	return slices.DeleteFunc(dump(h.t, query.NewQueryable(h.data)), func(line string) bool {
		var t int64
		series, sample, _ := strings.Cut(line, "} ")
		_, err := fmt.Sscan(sample, &t)
		require.NoError(h.t, err)
		return !strings.Contains(series, ":") || t < start.UnixMilli() || t > end.UnixMilli()
	})
}

//tier:long
func TestBackfillEqualsLiveEvaluation(t *testing.T) {
	for name, c := range map[string]struct {
		groups, state string
		cyclic        bool // its result depends on when evaluation starts
	}{
		"labels, offset and histograms": {state: BackfillSucceeded, groups: `
- name: g
  interval: 7s
  query_offset: 33s
  labels: {team: a}
  rules:
  - {record: r:rate, expr: "sum by (job) (rate(requests[1m]))", labels: {env: x}}
  - {alert: Ignored, expr: vector(0) > 1}
  - {record: r:high, expr: load > 0.5}
  - {record: r:scalar, expr: time()}
  - {record: r:histogram, expr: "sum by (job) (rate(latency[20s]))"}
  - {record: r:copy, expr: latency}
  - {record: r:quantile, expr: "histogram_quantile(0.9, r:histogram)"}`},
		"dependencies between groups": {state: BackfillSucceeded, groups: `
- {name: g, interval: 15s, rules: [{record: r:top, expr: "max_over_time(r:middle[2m]) / on (job) group_left count by (job) (r:base offset 1m)"}]}
- {name: middle, interval: 20s, rules: [{record: r:middle, expr: "sum by (job) (avg_over_time(r:base[1m]))"}]}
- {name: base, rules: [{record: r:base, expr: load > 0.2}]}`},
		"groups that read each other": {state: BackfillSucceeded, groups: `
- {name: g, rules: [{record: r:a, expr: load}, {record: r:c, expr: r:b * 2}]}
- {name: other, interval: 13s, rules: [{record: r:b, expr: r:a > 0.3}]}`},
		"input with a larger offset": {state: BackfillSucceeded, groups: `
- {name: g, rules: [{record: r:b, expr: r:a}]}
- {name: other, query_offset: 45s, rules: [{record: r:a, expr: load}]}`},
		"input later in the group": {state: BackfillSucceeded, groups: `
- {name: g, rules: [{record: r:b, expr: r:a}, {record: r:a, expr: load}]}`},
		"own output": {state: BackfillSucceeded, cyclic: true, groups: `
- {name: g, rules: [{record: r:sum, expr: (sum(r:sum) or vector(0)) + count(load > 0.5)}]}`},
		"an unrelated cycle": {state: BackfillSucceeded, groups: `
- {name: g, rules: [{record: r:a, expr: load}, {record: r:b, expr: "sum_over_time(r:a[5m])"}, {record: r:c, expr: vector(1) or r:c}]}`},
		"series that move between rules": {state: BackfillSucceeded, groups: `
- {name: g, rules: [{record: r:x, expr: load > 0.6}, {record: r:x, expr: -load > -0.3}, {record: r:x, expr: 0 * (load > 0.9)}]}`},
		"expressions that depend on the query range": {state: BackfillSucceeded, groups: `
- {name: g, rules: [{record: r:at, expr: load @ end()}, {record: r:top, expr: "topk(1, sum by (job) (load))"}, {record: r:sub, expr: "max_over_time(load[1m:7s])"}]}`},
		"limit": {state: backfill.Partial, groups: `
- {name: g, limit: 1, rules: [{record: r:x, expr: load > 0.5}]}`},
		"failing evaluations": {state: backfill.Partial, groups: `
- {name: g, rules: [{record: r:join, expr: load * on (job) (load > 0.7)}, {record: r:same, expr: load > 0.7, labels: {instance: x}}]}`},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(2) {
				synctest.Test(t, func(t *testing.T) {
					file := "groups:" + c.groups
					live, later := newHistory(t, file, nil), newHistory(t, file, nil)
					m, start := live.live(live.parse(file)), time.Now()
					scrapeInto(seed, 30*time.Minute, live, later)
					require.NoError(t, m.Close())
					if !c.cyclic {
						start = start.Add(10 * time.Minute)
					}
					end := time.Now().Add(-time.Minute)

					status := later.backfill(BackfillRequest{Group: "g", Start: start, End: end})
					require.Equal(t, c.state, status.State, "%+v", status)
					require.Equal(t, c.state == backfill.Partial, status.FailedEvaluations > 0)
					require.Equal(t, status.TotalEvaluations, status.Evaluations)
					want := live.recorded(start, end)
					require.Greater(t, len(want), 30)
					require.Equal(t, want, later.recorded(start, end))

					again := live.backfill(BackfillRequest{Group: "g", Start: start, End: end})
					require.Positive(t, again.SamplesKept)
					if name != "series that move between rules" { // they overwrite each other
						require.Equal(t, c.state, again.State, "%+v", again)
					}
					require.Subset(t, live.recorded(start, end), want)
				})
			}
		})
	}
}

const copyRule = "groups: [{name: g, rules: [{record: r:load, expr: load}]}]"

// withHistory runs f with half an hour of samples, and a request for all of it.
func withHistory(t *testing.T, o *query.Options, f func(*history, BackfillRequest)) {
	synctest.Test(t, func(t *testing.T) {
		h, start := newHistory(t, copyRule, o), time.Now()
		scrapeInto(1, 30*time.Minute, h)
		f(h, BackfillRequest{Rule: "r:load", Start: start, End: time.Now()})
	})
}

// completeBackfill returns the result of an undisturbed backfill.
func completeBackfill(t *testing.T) (samples []string) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		h.backfill(req)
		samples = h.recorded(req.Start, req.End)
	})
	return samples
}

func TestBackfillKeepsStoredResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, start := newHistory(t, "groups: [{name: g, rules: [{record: r:x, expr: vector(2)}]}]", nil), time.Now()
		for _, name := range []string{"g", "renamed"} { // which has other timestamps
			time.Sleep(100 * time.Second)
			m := h.live(h.parse("groups: [{name: " + name + ", rules: [{record: r:x, expr: vector(1)}]}]"))
			time.Sleep(100 * time.Second)
			require.NoError(t, m.Close())
		}
		before := h.recorded(start, time.Now())
		status := h.backfill(BackfillRequest{Rule: "r:x", Start: start})
		require.Equal(t, backfill.Partial, status.State)
		after := h.recorded(start, time.Now())
		require.Subset(t, after, before)
		require.InDelta(t, 40, len(after), 1, "one sample per interval")
		require.EqualValues(t, len(after)-len(before), status.SamplesWritten)
	})
}

func TestBackfillDoesNotWriteBetweenSamplesOfAnotherSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, "groups: [{name: g, rules: [{record: r:x, expr: vector(2)}]}]", nil)
		m := h.live(h.parse("groups: [{name: other, interval: 1m, rules: [{record: r:x, expr: vector(1)}]}]"))
		time.Sleep(2 * time.Minute)
		start := time.Now()
		time.Sleep(30 * time.Minute)
		require.NoError(t, m.Close())
		status := h.backfill(BackfillRequest{Rule: "r:x", Start: start, End: time.Now().Add(-2 * time.Minute)})
		require.Positive(t, status.SamplesKept)
		require.Zero(t, status.SamplesWritten)
	})
}

// storeRules saves the rules as the stored group g.
func (h *history) storeRules(rules string) {
	h.catalog.SetDefaults(h.engine.Parser(), Defaults{Interval: 10 * time.Second})

	rc := &fasthttp.RequestCtx{}
	rc.Request.Header.SetMethod("POST")
	rc.Request.SetRequestURI("/api/v1/rule_groups?namespace=ns")
	rc.Request.SetBodyString("{name: g, rules: " + rules + "}")
	require.True(h.t, routingtest.Serve(rc, Ruler{h.catalog}))
	require.Equal(h.t, fasthttp.StatusAccepted, rc.Response.StatusCode(), string(rc.Response.Body()))
}

func TestBackfillOfChangedRuleIsPartial(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		for _, c := range []struct{ expr, state string }{
			{"sum(load)", BackfillSucceeded}, {"1 * sum(load)", BackfillSucceeded}, {"1.001 * sum(load)", backfill.Partial},
			{"sum(load) > 1000", backfill.Partial},
		} {
			h.storeRules("[{record: r:x, expr: " + c.expr + "}]")
			require.Equal(h.t, c.state, h.backfill(req).State, c.expr)
		}
	})
}

func TestBackfillResumesRuleThatReadsItself(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		h.storeRules("[{record: r:load, expr: (sum(r:load) or vector(0)) + 1}]")
		h.backfill(BackfillRequest{Rule: req.Rule, Start: req.Start, End: req.Start.Add(time.Minute)})
		require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
	})
}

func TestBackfillOfChangedFile(t *testing.T) {
	for name, c := range map[string]struct {
		before, after, state string
		writes               bool
	}{
		"expression":       {"1m, rules: [{record: r:x, expr: sum(load)}]", "1m, rules: [{record: r:x, expr: 2*sum(load)}]", backfill.Partial, false},
		"histogram":        {"1m, rules: [{record: r:x, expr: latency}]", "1m, rules: [{record: r:x, expr: 2*latency}]", backfill.Partial, false},
		"other series":     {"1m, rules: [{record: r:x, expr: sum(load)}]", "1m, rules: [{record: r:x, expr: load}]", backfill.Partial, true},
		"small difference": {"1m, rules: [{record: r:x, expr: sum(load)}]", "1m, rules: [{record: r:x, expr: 1.001*sum(load)}]", BackfillSucceeded, false},
		"brief difference": {"1m, rules: [{record: r:x, expr: vector(1)}]", "1m, rules: [{record: r:x, expr: 1 + (minute() < bool 5)}]", BackfillSucceeded, false},
		"interval":         {"1m, rules: [{record: r:x, expr: vector(1)}]", "10s, rules: [{record: r:x, expr: vector(1)}]", BackfillSucceeded, true},
		"both":             {"1m, rules: [{record: r:x, expr: vector(1)}]", "10s, rules: [{record: r:x, expr: vector(2)}]", backfill.Partial, false},
		"other timestamps": {"7m, rules: [{record: r:x, expr: vector(1)}]", "11s, rules: [{record: r:x, expr: vector(2)}]", backfill.Partial, false},
	} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, nil, func(h *history, req BackfillRequest) {
				var status Backfill
				req.Rule = "r:x"
				for _, group := range []string{c.before, c.after} {
					h.catalog.SetConfigured(h.parse("groups: [{name: g, interval: " + group + "}]"))
					status = h.backfill(req)
				}
				require.Equal(h.t, c.state, status.State)
				require.Equal(h.t, c.writes, status.SamplesWritten > 0)
				if c.state == backfill.Partial {
					require.Contains(h.t, status.Warnings[0], "recompute the history of r:x")
				}
				if h.cutoff = req.End.UnixMilli(); name == "expression" {
					require.NotContains(h.t, fmt.Sprint(h.backfill(req).Warnings), "recompute the history", "results whose input has expired cannot be recomputed")
				}
			})
		})
	}
}

func TestBackfillOfGapReportsResultsThatReadIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const file = `groups: [{name: g, rules: [{record: r:a, expr: time()}, {record: r:b, expr: "avg_over_time(r:a[5m])"}]}]`
		h, start := newHistory(t, file, nil), time.Now().Add(6*time.Minute)
		for range 2 {
			m := h.live(h.parse(file))
			time.Sleep(10 * time.Minute)
			require.NoError(t, m.Close())
			time.Sleep(time.Minute)
		}
		status := h.backfill(BackfillRequest{Rule: "r:b", Start: start})
		require.Len(t, status.Warnings, 1)
		require.Contains(t, status.Warnings[0], "stored results of r:b differ")
		require.Len(t, h.recorded(start, time.Now()), 2*16*6, "the gaps are filled")
	})
}

func TestBackfillWithoutItsInputIsPartial(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Start = req.Start.Add(time.Minute)
		h.storeRules(`[{record: r:empty, expr: load, paused: true}, {record: requests, expr: load, paused: true},
			{record: r:a, expr: r:empty or vector(0)}, {record: r:b, expr: ALERTS or vector(0)}, {record: r:c, expr: sum(requests)}]`)
		for rule, state := range map[string]string{"r:a": backfill.Partial, "r:b": backfill.Partial, "r:c": BackfillSucceeded} {
			req.Rule = rule
			require.Equal(h.t, state, h.backfill(req).State, rule)
		}
	})
}

func TestBackfillWaitsForSlowLiveEvaluation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, start := newHistory(t, "groups: [{name: g, rules: [{record: r:x, expr: vector(2)}]}]", nil), time.Now()
		time.Sleep(time.Minute)
		evaluating, release := make(chan struct{}), make(chan struct{})
		h.liveQuery.Store(new(QueryFunc(func(context.Context, string, time.Time) (promql.Vector, error) {
			h.liveQuery.Store(nil)
			close(evaluating)
			<-release
			return promql.Vector{{F: 1}}, nil
		})))
		<-evaluating
		status := h.call(nil, "POST", "", BackfillRequest{Rule: "r:x", Start: start, End: time.Now().Add(time.Second)}, 202)
		time.Sleep(time.Hour)
		waiting := h.call(nil, "GET", "/"+status.ID, nil, 200)
		close(release)
		require.Equal(t, BackfillRunning, waiting.State)
		status = h.await(status)
		require.Equal(t, BackfillSucceeded, status.State)
		require.EqualValues(t, 1, status.SamplesKept)
		require.EqualValues(t, 6, status.SamplesWritten)
	})
}

func TestBackfillReportsIncompleteResults(t *testing.T) {
	complete := completeBackfill(t)
	for name, c := range map[string]struct {
		duringWrite func(h *history, id string) ([]model.Rejection, error) // of the first batch
		state, text string
	}{
		"rejected samples": {func(*history, string) ([]model.Rejection, error) {
			return []model.Rejection{{Err: model.ErrTooOld}}, nil
		}, backfill.Partial, "older than the retention"},
		"full disk": {func(*history, string) ([]model.Rejection, error) { return nil, model.ErrReadOnly }, backfill.Failed, "read-only"},
		"cancellation": {func(h *history, id string) ([]model.Rejection, error) {
			h.call(nil, "DELETE", "/"+id, nil, 200)
			h.call(nil, "DELETE", "/"+id, nil, 409)
			return nil, nil
		}, backfill.Canceled, ""},
		"shutdown": {func(h *history, _ string) ([]model.Rejection, error) {
			go h.Close() // waits for this write
			return nil, nil
		}, backfill.Failed, "interrupted"},
		"removed rule": {func(h *history, _ string) ([]model.Rejection, error) {
			h.catalog.SetConfigured(nil)
			return nil, nil
		}, backfill.Failed, "changed or removed"},
	} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, nil, func(h *history, req BackfillRequest) {
				groups, writes := h.catalog.Groups(), 0
				h.onWrite = func(*model.Batch) ([]model.Rejection, error) {
					writes++
					if writes > 1 {
						return nil, nil
					}
					defer time.Sleep(3 * time.Second) // for several progress reports
					return c.duringWrite(h, h.latest().ID)
				}
				h.await(h.call(nil, "POST", "", req, 202))
				time.Sleep(time.Minute) // a canceled backfill is still running
				status := h.latest()
				require.Equal(h.t, c.state, status.State)
				require.Contains(h.t, status.Error+strings.Join(status.Warnings, ""), c.text)
				require.Less(h.t, len(h.recorded(req.Start, req.End)), len(complete))

				h.catalog.SetConfigured(groups)
				h.Backfills = NewBackfills(h.catalog, h.BackfillOptions)
				require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
				require.Equal(h.t, complete, h.recorded(req.Start, req.End), "after it was started again")
			})
		})
	}
}

func TestBackfillAfterCrashIsReportedAsInterrupted(t *testing.T) {
	withHistory(t, nil, func(h *history, _ BackfillRequest) {
		s := Backfill{ID: "crashed", State: BackfillRunning, Updated: time.Now()}
		value, err := json.Marshal(s)
		require.NoError(h.t, err)
		change := &model.RecordChange{Changes: []model.Change{{Key: "backfill/1/crashed", Value: value}}}
		require.NoError(h.t, h.catalog.o.Store.ChangeRecords(h.t.Context(), change))
		require.Contains(h.t, h.await(s).Error, "the backfill was interrupted because its node stopped")
	})
}

func TestBackfillOfExpiredSamplesIsPartial(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		h.cutoff = req.Start.UnixMilli() // the first evaluations look further back
		require.Equal(h.t, backfill.Partial, h.backfill(req).State)
		req.Start = req.Start.Add(5 * time.Minute)
		require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
	})
}

func TestBackfillAdaptsToLimitsAndRetries(t *testing.T) {
	complete := completeBackfill(t)
	withHistory(t, &query.Options{MaxSamples: 100}, func(h *history, req BackfillRequest) {
		writes := 0
		h.onWrite = func(*model.Batch) ([]model.Rejection, error) {
			if writes++; writes%3 == 0 {
				return nil, model.ErrUnavailable
			} else if writes == 1 {
				return nil, model.ErrHistoryFull
			}
			return nil, nil
		}
		require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
		require.Positive(h.t, h.engine.Failures(query.Execution), "no query reached the limit")
		require.EqualValues(h.t, writes, h.historyWrites.Load(), "writes that are marked as history")
		require.Equal(h.t, complete, h.recorded(req.Start, req.End))
	})
}

func TestBackfillOfAnAdminIsExemptFromSeriesLimits(t *testing.T) {
	for role, limited := range map[auth.Role]bool{auth.Admin: false, auth.Write: true} {
		withHistory(t, nil, func(h *history, req BackfillRequest) {
			h.caller = &auth.Identity{Role: role}
			require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
			require.Positive(h.t, h.historyWrites.Load(), "writes that are marked as history")
			require.Equal(h.t, limited, h.limitedWrites.Load() > 0, "whether the series limits apply to the role %v", role)
		})
	}
}

func TestBackfillWaitsForSlowFlushOfHistory(t *testing.T) {
	complete := completeBackfill(t)
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		flushed := time.Now().Add(5 * time.Minute)
		h.onWrite = func(*model.Batch) ([]model.Rejection, error) {
			if time.Now().Before(flushed) {
				return nil, model.ErrHistoryFull
			}
			return nil, nil
		}
		require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
		require.Equal(h.t, complete, h.recorded(req.Start, req.End))
	})
}

func TestBackfillWaitsForClientsAndNotForRules(t *testing.T) {
	b := budget.New(budget.Options{Slots: 1})
	withHistory(t, &query.Options{Budget: b}, func(h *history, req BackfillRequest) {
		_, rule, err := b.Admit(context.Background(), budget.Request{Class: budget.Rule})
		require.NoError(h.t, err)
		_, client, err := b.Admit(context.Background(), budget.Request{Client: "user"})
		require.NoError(h.t, err)
		status := h.call(nil, "POST", "", req, 202)
		time.Sleep(time.Minute)
		require.Zero(h.t, h.call(nil, "GET", "/"+status.ID, nil, 200).Evaluations)
		client.Close()
		require.Equal(h.t, BackfillSucceeded, h.await(status).State)
		rule.Close()
		require.Empty(h.t, b.Status().Reads)
	})
}

func TestBackfillUsesTheScopeOfTheRule(t *testing.T) {
	parse := func(selector string) *scope.Scope {
		s, err := scope.Parse([]string{selector})
		require.NoError(t, err)
		return s
	}
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		h.call(parse(`{job="1"}`), "POST", "", req, 404)
		h.scope = parse(`{job="1"}`)
		groups := h.parse(copyRule)
		groups[0].Origin = &Origin{Owner: &auth.Owner{Scope: h.scope.String()}}
		h.catalog.SetConfigured(groups)
		h.call(parse(`{job="1",instance="1"}`), "POST", "", req, 404)
		status := h.backfill(req)
		h.call(h.scope, "GET", "/"+status.ID, nil, 404)
		require.Positive(h.t, status.SamplesWritten)
		for _, sample := range h.recorded(req.Start, req.End) {
			require.Contains(h.t, sample, `job="1"`)
		}
		h.call(h.scope, "POST", "", req, 202)
	})
}

func TestBackfillPlansImplicitInputOfInfo(t *testing.T) {
	withHistory(t, &query.Options{ExperimentalFunctions: true}, func(h *history, req BackfillRequest) {
		h.storeRules("[{record: target_info, expr: 0 * load + 1, labels: {zone: z}}, {record: r:x, expr: count by (zone) (info(load))}]")
		req.Rule = "r:x"
		require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
		require.Contains(h.t, fmt.Sprint(h.recorded(req.Start, req.End)), `{__name__="r:x", zone="z"}`)
	})
}
