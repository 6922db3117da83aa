package rules

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/shard/model"
)

// outdatedRules returns the names of the rules that a backfill advises to recompute.
func outdatedRules(s Backfill) string {
	for _, text := range s.Warnings {
		if _, names, ok := strings.Cut(text, "recompute the history of "); ok {
			return names
		}
	}
	return ""
}

func TestBackfillReportsResultsComputedFromOutdatedInput(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule, req.Start = "r:a", req.Start.Add(time.Minute)
		h.storeRules("[{record: r:a, expr: vector(1)}]")
		h.backfill(req)
		h.storeRules("[{record: r:a, expr: vector(2)}, {record: r:b, expr: r:a}, {record: r:other, expr: vector(1)}, {record: r:c, expr: r:b + r:other}]")
		req.Rule, req.Start = "r:c", req.Start.Add(19*time.Minute)
		require.Equal(h.t, "r:a, r:b, r:c", outdatedRules(h.backfill(req)))
	})
}

func TestBackfillReportsOnlyOutdatedResultsOfSLO(t *testing.T) {
	for name, c := range map[string]struct{ errors, budget, outdated string }{
		"events": {"vector(2)", "1", "slo:errors, slo:burn"},
		"target": {"vector(1)", "2", "slo:burn"},
	} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, nil, func(h *history, req BackfillRequest) {
				req.Rule, req.SLO = "", "a"
				h.catalog.SetConfigured([]GroupSpec{h.sloGroup(nil, `env: "dev"`, "vector(1)", "1")})
				h.backfill(req)
				h.catalog.SetConfigured([]GroupSpec{h.sloGroup(nil, `env: "dev"`, c.errors, c.budget)})
				req.Start = req.Start.Add(20*time.Minute + 500*time.Millisecond)
				require.Equal(h.t, c.outdated, outdatedRules(h.backfill(req)))
			})
		})
	}
}

func TestBackfillDoesNotReportResultsOfOtherRuleWithSameName(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		const general, specific = "{record: r:x, expr: vector(1)}", "{record: r:x, expr: vector(2), labels: {team: a}}"
		other := h.parse("groups: [{name: g, rules: [" + specific + "]}]") // It has the same evaluation times.
		other[0].Origin, req.Rule = &Origin{Kind: groupKind}, "r:x"
		h.catalog.SetConfigured(other)
		h.backfill(req)
		other[0].Origin = &Origin{Kind: groupKind, Team: "a"}
		h.catalog.SetConfigured(append(h.parse("groups: [{name: g, rules: ["+general+"]}]"), other...))
		require.Empty(h.t, h.backfill(req).Warnings)
		h.catalog.SetConfigured(append(h.parse("groups: [{name: g, rules: [{record: r:x, expr: vector(3)}]}]"), other...))
		require.Equal(h.t, "r:x", outdatedRules(h.backfill(req)))
	})
}

func TestBackfillDistinguishesRulesWhileOneOfTheirLabelsIsDropped(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		h.catalog.SetConfigured(h.parse(`groups: [{name: g, labels: {junk: x}, rules: [
  {record: r:x, expr: vector(1), labels: {verb: read}}, {record: r:x, expr: vector(2), labels: {verb: write}}]}]`))
		req.Rule = "r:x"
		h.backfill(req)
		h.StoredKey = func(key []byte) []byte { return model.AppendKeyWithout(nil, key, "junk") }
		req.Labels = map[string]string{"verb": "read"}
		status := h.backfill(req)
		require.Empty(h.t, status.Warnings)
		require.Zero(h.t, status.SamplesWritten)

		h.catalog.SetConfigured(h.parse(`groups: [{name: g, rules: [{record: r:x, expr: vector(3), labels: {junk: x, verb: read}}]}]`))
		require.Equal(h.t, "r:x", outdatedRules(h.backfill(req)))
	})
}

func TestBackfillOmitsResultsThatDropMerges(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		h.storeRules("[{record: r:a, expr: load and on () count(load) > 2}, {record: r:x, expr: sum(r:a)}]")
		h.StoredKey = func(key []byte) []byte { return model.AppendKeyWithout(nil, key, "instance") }
		status := h.backfill(req)
		require.Equal(h.t, backfill.Partial, status.State)
		require.Contains(h.t, status.Warnings[0], "merges several results")
		require.Empty(h.t, h.recorded(req.Start, req.End))
	})
}

func TestBackfillReportsResultsOfUndoneDrop(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		req.Rule = "r:x"
		const labeled = "{record: r:x, expr: vector(1), labels: {env: prod}}"
		h.storeRules("[" + labeled + "]")
		h.StoredKey = func(key []byte) []byte { return model.AppendKeyWithout(nil, key, "env") }
		require.Empty(h.t, h.backfill(req).Warnings)
		h.StoredKey = func(key []byte) []byte { return key }
		warnings := h.backfill(req).Warnings
		require.Len(h.t, warnings, 1)
		require.Contains(h.t, warnings[0], "lacks a label of the current rule")
		h.storeRules("[" + labeled + ", {record: r:x, expr: vector(1)}]")
		require.Empty(h.t, h.backfill(req).Warnings, "another rule records that series")
	})
}

func TestRawSeriesWithNameOfRuleIsNotReportedAsItsResult(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		groups := h.parse(`groups: [{name: g, rules: [{record: depth, expr: 'sum(depth{read="yes"})', labels: {agg: all}}]}]`)
		h.catalog.SetConfigured(groups)
		g, b := groups[0], &model.Batch{}
		slot := Slot(g.File, g.Name, g.Interval, req.Start.Add(time.Minute)).UnixMilli()
		for i := range int64(3) {
			addFloat(b, labels.FromStrings("__name__", "depth", "read", "yes"), slot+i*g.Interval.Milliseconds(), 1)
			addFloat(b, labels.FromStrings("__name__", "depth", "read", "no"), slot+(i-1)*7001, 1)
		}
		_, err := h.data.Append(h.t.Context(), b)
		require.NoError(h.t, err)
		req.Rule = "depth"
		require.Equal(h.t, BackfillSucceeded, h.backfill(req).State)
	})
}

func TestLabelAddedToRuleThatReadsItselfIsReported(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		const rule = "[{record: r:x, expr: 'max(r:x or vector(1))'"
		h.catalog.SetConfigured(nil)
		req.Rule, req.Group = "", "g"
		h.storeRules(rule + "}]")
		h.backfill(req)
		h.storeRules(rule + ", labels: {env: p}}]")
		status := h.backfill(req)
		require.Len(h.t, status.Warnings, 1)
		require.Contains(h.t, status.Warnings[0], "lacks a label of the current rule")
	})
}

func TestRecomputeReportsSeriesWithEarlierLabels(t *testing.T) {
	const (
		plain   = "{record: r:x, expr: vector(1)}"
		dev     = "{record: r:x, expr: vector(1), labels: {env: dev}}"
		prod    = "{record: r:x, expr: vector(1), labels: {env: prod}}"
		summed  = "{record: r:x, expr: sum(load)}"
		grouped = "{record: r:x, expr: sum by (job) (load)}"
	)
	for name, c := range map[string]struct {
		before, after string
		warns         bool
	}{
		"added label":   {plain, prod, true},
		"removed label": {prod, plain, true},
		"changed value": {dev, prod, true},
		"grouping":      {summed, grouped, true},
		"added rule":    {dev, dev + "," + prod, false},
		"removed rule":  {dev + "," + prod, prod, false},
	} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, nil, func(h *history, req BackfillRequest) {
				req.Rule = "r:x"
				h.storeRules("[" + c.before + "]")
				h.backfill(req)
				h.storeRules("[" + c.after + "]")
				req.Recompute = true
				for _, req.DryRun = range []bool{true, false} {
					warnings := strings.Join(h.backfill(req).Warnings, "\n")
					if c.warns {
						require.Contains(h.t, warnings, "sums count both")
					} else {
						require.Empty(h.t, warnings)
					}
				}
			})
		})
	}
}

// widestSelection records the maximum number of series in a selection. A backfill selects sequentially.
type widestSelection struct {
	model.Reader
	series atomic.Int64
}

func (w *widestSelection) SelectStreams(ctx context.Context, requests []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	selections, err := model.SelectAll(ctx, w.Reader, requests)
	for _, s := range selections {
		w.series.Store(max(w.series.Load(), int64(len(s.Series))))
	}
	return model.Streams(selections, err)
}

func TestBackfillDoesNotSelectResultsOfManyNamesakes(t *testing.T) {
	withHistory(t, nil, func(h *history, req BackfillRequest) {
		reader := &widestSelection{Reader: h.Reader}
		h.Reader = reader
		h.catalog.SetConfigured(nil)
		req.Rule = ""
		req.Group = "g"
		backfillWith := func(env string) string {
			var rules []string
			for i := range 12 {
				rules = append(rules, fmt.Sprintf("{record: r:x, expr: vector(1), labels: {id: s%d, env: %s}}", i, env))
			}
			h.storeRules("[" + strings.Join(rules, ",") + "]")
			return strings.Join(h.backfill(req).Warnings, "\n")
		}
		require.Empty(h.t, backfillWith("dev"))
		require.Contains(h.t, backfillWith("prod"), "has another label value")
		require.EqualValues(h.t, 2, reader.series.Load(), "the old and the new series of one rule")
	})
}
