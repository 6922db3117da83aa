package slo_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/slo"
)

func TestUnmatchedSelectorIsFlaggedAndDoesNotAlert(t *testing.T) {
	const (
		typo  = `requests_total{code="2OO"}`
		none  = "(sum(rate(" + typo + "[$window])) or vector(0))"
		total = "sum(rate(requests_total[$window]))"
	)
	for name, c := range map[string]struct {
		slo.Objective
		state string
	}{
		"good":                 {slo.Objective{Good: typo, Total: "requests_total"}, "no_data"},
		"total":                {slo.Objective{Good: "requests_total", Total: typo}, "no_data"},
		"good with a fallback": {slo.Objective{Good: none, Total: total}, "no_data"},
		"ratio of good events": {slo.Objective{ErrorRatio: "1 - " + none + " / " + total}, "no_data"},
		"difference":           {slo.Objective{ErrorRatio: "(" + total + " - " + none + ") / " + total}, "no_data"},
		// A service may never have had an error.
		"bad events":            {slo.Objective{ErrorRatio: none + " / " + total}, "ok"},
		"subtracted bad events": {slo.Objective{Good: total + " - " + none, Total: total}, "ok"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.traffic(t, time.Hour, func(time.Duration) float64 { return 0 })
			c.Name, c.Target = "shop", 99.9
			objectives := valid(t, c.Objective)
			f.api.Set(objectives)
			computed := f.status(t)[0]
			require.Equal(t, []string{typo}, computed.Unmatched)
			require.Equal(t, c.state, computed.State)
			require.Equal(t, c.state == "ok", computed.ErrorBudget.Left != nil)

			require.Empty(t, f.evaluate(t, objectives))
			f.clk.Advance(time.Second)
			require.Equal(t, computed, f.status(t)[0], "after the rules have been evaluated")
		})
	}
}
