package rules

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// setRule configures the group g with one rule, which records r:x.
func (h *history) setRule(expr string) {
	h.catalog.SetConfigured(h.parse(fmt.Sprintf("groups: [{name: g, rules: [{record: r:x, expr: %q}]}]", expr)))
}

// addSteady stores the counter steady, which has no gaps, for the range of a request.
func (h *history) addSteady(req BackfillRequest) {
	b := &model.Batch{}
	for t := req.Start; t.Before(req.End); t = t.Add(5 * time.Second) {
		addFloat(b, labels.FromStrings("__name__", "steady"), t.UnixMilli(), t.Sub(req.Start).Seconds())
	}
	_, err := h.data.Append(h.t.Context(), b)
	require.NoError(h.t, err)
}

// resultsOf returns the samples that a backfill of r:x stores from a time after the start of withHistory.
func resultsOf(t *testing.T, expr string, after time.Duration) (samples []string) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		h.addSteady(req)
		req.Start = req.Start.Add(after)
		h.setRule(expr)
		h.backfill(req)
		samples = h.recorded(req.Start, req.End)
	})
	require.NotEmpty(t, samples, "the results of %s", expr)
	return samples
}

func TestRecomputeReplacesResults(t *testing.T) {
	for _, expr := range []string{"load", "latency", "sum(rate(steady[2m]))", "max(max_over_time(steady[1m:7s]))"} {
		want := resultsOf(t, "2 * "+expr, 5*time.Minute)
		withHistory(t, nil, func(h *history, req BackfillRequest) {
			req.Rule = "r:x"
			h.addSteady(req)
			req.Start = req.Start.Add(5 * time.Minute)
			h.setRule(expr)
			h.backfill(req)
			before := h.recorded(req.Start, req.End)
			h.setRule("2 * " + expr)
			req.Recompute = true
			req.DryRun = true
			preview := h.backfill(req)
			require.Equal(h.t, before, h.recorded(req.Start, req.End), "%s after a dry run", expr)

			req.DryRun = false
			status := h.backfill(req)
			require.Equal(h.t, BackfillSucceeded, status.State, "%s: %+v", expr, status)
			require.Equal(h.t, want, h.recorded(req.Start, req.End), expr)
			require.Positive(h.t, status.SamplesReplaced, expr)
			require.Equal(h.t, status.SamplesReplaced, preview.SamplesReplaced, "the preview of %s", expr)
		})
	}
}

func TestRecomputeKeepsResultsThatItCannotReplace(t *testing.T) {
	for name, c := range map[string]struct {
		expr, reason string
		prepare      func(h *history)
	}{
		"no result":     {expr: "vector(2) > 3", reason: "does not return them"},
		"missing input": {expr: "sum(deleted) or vector(0)", reason: "deleted has no samples"},
		"partial range": {expr: "sum(count_over_time(load[1h]))", reason: "load[1h] has no samples"},
		"own output":    {expr: "r:x + 1", reason: "reads its own output"},
		"expired input": {expr: "sum(load)", reason: "retention", prepare: func(h *history) { h.cutoff = time.Now().UnixMilli() }},
		"input that has expired on another node": {expr: "sum(load)", reason: "retention", prepare: func(h *history) {
			h.LatestCutoff = func(context.Context) (int64, error) { return time.Now().UnixMilli(), nil }
		}},
		"dropped metric": {expr: "vector(2)", reason: "labels is dropped", prepare: func(h *history) {
			h.StoredKey = func([]byte) []byte { return nil }
		}},
		"other timestamps": {expr: "vector(2)", reason: "other timestamps", prepare: func(h *history) {
			h.catalog.SetConfigured(h.parse("groups: [{name: renamed, rules: [{record: r:x, expr: vector(2)}]}]"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, nil, func(h *history, req BackfillRequest) {
				req.Rule = "r:x"
				h.setRule("vector(1)")
				h.backfill(req)
				before := h.recorded(req.Start, req.End)
				h.setRule(c.expr)
				if c.prepare != nil {
					c.prepare(h)
				}
				req.Recompute = true
				for _, req.DryRun = range []bool{true, false} {
					status := h.backfill(req)
					require.Equal(h.t, backfill.Partial, status.State, "%+v", status)
					require.Contains(h.t, strings.Join(status.Warnings, "\n"), c.reason)
					require.InDelta(h.t, len(before), status.SamplesNotRecomputed, 1, "the number of kept results")
					require.Equal(h.t, before, h.recorded(req.Start, req.End), "the stored results")
				}
			})
		})
	}
}

func TestRecomputeDoesNotReplaceResultWithStaleMarker(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		h.setRule("vector(1)")
		h.backfill(req)
		middle := req.Start.Add(15 * time.Minute)
		before := h.recorded(middle, req.End)
		h.setRule("vector(2) and minute() < 15")
		req.Recompute = true
		require.EqualValues(h.t, 90, h.backfill(req).SamplesReplaced)
		require.Equal(h.t, before, h.recorded(middle, req.End), "the results that the rule no longer returns")
	})
}

func TestInterruptedRecomputeLosesNothing(t *testing.T) {
	old, want := resultsOf(t, "load", 0), resultsOf(t, "2 * load", 0)
	for failAt := 1; failAt <= 2; failAt++ { // The range has two batches.
		withHistory(t, nil, func(h *history, req BackfillRequest) {
			req.Rule = "r:x"
			h.setRule("load")
			h.backfill(req)
			h.setRule("2 * load")
			writes := 0
			h.onWrite = func(*model.Batch) ([]model.Rejection, error) {
				writes++
				if writes == failAt {
					return nil, model.ErrReadOnly
				}
				return nil, nil
			}
			req.Recompute = true
			require.Equal(h.t, backfill.Failed, h.backfill(req).State)
			got := h.recorded(req.Start, req.End)
			require.Len(h.t, got, len(old), "the samples after write %d has failed", failAt)
			for i, sample := range got {
				require.Contains(h.t, []string{old[i], want[i]}, sample)
			}
			require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
			require.Equal(h.t, want, h.recorded(req.Start, req.End), "after it was started again")
		})
	}
}

func TestRecomputeWritesNothingWithoutCutoffsOrAfterChange(t *testing.T) {
	for message, cutoff := range map[string]func(*history) error{
		"requires all nodes": func(*history) error { return errors.New("node n2 is down") },
		"changed or removed": func(h *history) error {
			h.setRule("3 * load")
			return nil
		},
	} {
		withHistory(t, nil, func(h *history, req BackfillRequest) {
			h.setRule("2 * load")
			h.LatestCutoff = func(context.Context) (int64, error) { return math.MinInt64, cutoff(h) }
			req.Rule = "r:x"
			req.Recompute = true
			require.Contains(h.t, h.backfill(req).Error, message)
			require.Empty(h.t, h.recorded(req.Start, req.End))
		})
	}
}

func TestRecomputeChangesOnlySelectedRuleWithinItsScope(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		const file = "groups: [{name: g, rules: [{record: r:in, expr: %d * load}, {record: r:x, expr: %[1]d * r:in}]}]"
		req.Rule = "r:x"
		h.catalog.SetConfigured(h.parse(fmt.Sprintf(file, 1)))
		h.backfill(req)
		before := h.recorded(req.Start, req.End)

		var err error
		h.scope, err = scope.Parse([]string{`{job="1"}`})
		require.NoError(h.t, err)
		req.Recompute = true
		h.call(h.scope, "POST", "", req, 404)
		groups := h.parse(fmt.Sprintf(file, 2))
		groups[0].Origin = &Origin{Owner: &auth.Owner{Scope: h.scope.String()}}
		h.catalog.SetConfigured(groups)
		require.Positive(h.t, h.await(h.call(h.scope, "POST", "", req, 202)).SamplesReplaced)
		after := h.recorded(req.Start, req.End)
		require.Len(h.t, after, len(before))
		for i, sample := range after {
			if sample != before[i] {
				require.Regexp(h.t, `"r:x".*job="1"`, sample, "a replaced result")
			}
		}
	})
}

func TestRecomputeOfSLOAppliesTargetAfterEventsHaveExpired(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = ""
		req.SLO = "a"
		h.catalog.SetConfigured([]GroupSpec{h.sloGroup(nil, `env: "dev"`, "vector(8)", "1")})
		h.backfill(req)
		h.catalog.SetConfigured([]GroupSpec{h.sloGroup(nil, `env: "dev"`, "sum(expired)", "2")})
		req.Recompute = true
		require.Equal(h.t, backfill.Partial, h.backfill(req).State)
		v, err := EngineQuery(h.engine, "test")(h.t.Context(), "max_over_time(slo:burn[20m])", req.End)
		require.NoError(h.t, err)
		require.Len(h.t, v, 1)
		require.Equal(h.t, 4.0, v[0].F, "the kept error ratio divided by the new budget")
	})
}

func TestDryRunCountsRepeatedBatchOnce(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		const file = "groups: [{name: g, rules: [{record: r:x, expr: %d * load}, {record: r:y, expr: %[1]d * load}]}]"
		req.Rule = ""
		req.Group = "g"
		h.catalog.SetConfigured(h.parse(fmt.Sprintf(file, 1)))
		h.backfill(req)
		h.catalog.SetConfigured(h.parse(fmt.Sprintf(file, 2)))
		req.Recompute = true
		req.DryRun = true
		want := h.backfill(req).SamplesReplaced
		require.Positive(h.t, want)

		calls := 0
		h.LatestCutoff = func(context.Context) (int64, error) {
			calls++
			if calls == 2 { // for the second rule of the first batch
				return 0, errors.New("node n2 is down")
			}
			return math.MinInt64, nil
		}
		require.Equal(h.t, want, h.backfill(req).SamplesReplaced)
	})
}

func TestDryRunReportsLargeChanges(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		h.setRule("vector(100)")
		h.backfill(req)
		req.Recompute = true
		req.DryRun = true

		h.setRule("vector(95)")
		status := h.backfill(req)
		require.Positive(h.t, status.SamplesReplaced)
		require.Zero(h.t, status.LargeChanges, "a change of 5%")
		require.Empty(h.t, status.LargestChange)

		h.setRule("vector(80) - 40 * (minute() == bool 15)")
		status = h.backfill(req)
		require.Equal(h.t, BackfillSucceeded, status.State, "%+v", status)
		require.Equal(h.t, status.SamplesReplaced, status.LargeChanges)
		require.Regexp(h.t, `r:x.* at .*:15:\d\dZ, from 100 to 40$`, status.LargestChange)
	})
}

func TestRecomputeRequiresThePreviewedDefinition(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		h.setRule("vector(1)")
		req.Recompute = true
		req.DryRun = true
		req.Definition = h.backfill(req).Definition
		req.DryRun = false
		require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
		h.setRule("vector(2)")
		h.call(nil, "POST", "", req, 400)
	})
}

func TestRecomputeKeepsResultsOfPartlyDeletedInput(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		h.addSteady(req)
		h.setRule(`sum(steady{job=""})`)
		h.backfill(req)
		h.setRule(`1 + sum(steady{job=""})`)
		recordDeletion := func(selector string, start, end time.Time) {
			matchers, err := h.engine.Parser().ParseMetricSelector(selector)
			require.NoError(h.t, err)
			require.NoError(h.t, h.RecordDeletion(h.t.Context(), [][]*labels.Matcher{matchers}, start.UnixMilli(), end.UnixMilli()))
		}
		start := req.Start.Add(2 * time.Minute)
		end := start.Add(time.Minute)
		affectedEnd := end.Add(h.engine.Options().LookbackDelta - time.Second)
		recordDeletion(`other`, req.Start, req.End)
		recordDeletion(`steady{job="other"}`, req.Start, req.End)
		recordDeletion(`{pod="a"}`, start, end)
		before := h.recorded(start, affectedEnd)

		req.Recompute = true
		status := h.backfill(req)
		require.Contains(h.t, strings.Join(status.Warnings, "\n"), "were deleted")
		require.Equal(h.t, before, h.recorded(start, affectedEnd))
		require.InDelta(h.t, len(before), status.SamplesNotRecomputed, 1, "the number of kept results")
		require.Positive(h.t, status.SamplesReplaced)

		req.IgnoreDeletions = true
		require.Equal(h.t, status.SamplesNotRecomputed, h.backfill(req).SamplesReplaced)
	})
}

func TestRecomputeKeepsResultsAfterManyLaterDeletions(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		h.setRule("sum(load)")
		h.backfill(req)
		h.setRule("1 + sum(load)")
		recordDeletion := func(name string, end time.Time) {
			selectors := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)}}
			require.NoError(h.t, h.RecordDeletion(h.t.Context(), selectors, 0, end.UnixMilli()))
		}
		recordDeletion("load", req.End)
		for range 20 {
			recordDeletion(strings.Repeat("x", 3000), time.UnixMilli(1))
		}
		req.Recompute = true
		status := h.backfill(req)
		require.Zero(h.t, status.SamplesReplaced)
		require.Contains(h.t, strings.Join(status.Warnings, "\n"), "were deleted")
	})
}
