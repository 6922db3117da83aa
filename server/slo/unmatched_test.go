package slo_test

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/slo"
)

func TestUnmatchedSelectorIsFlaggedAndDoesNotPage(t *testing.T) {
	const (
		typo  = `requests_total{code="2OO"}`
		none  = "(sum(rate(" + typo + "[$window])) or vector(0))"
		total = "sum(rate(requests_total[$window]))"
	)
	for name, c := range map[string]struct {
		slo.Objective
		state  string
		ticket bool
	}{
		"good":                 {slo.Objective{Good: typo, Total: "requests_total"}, "no_data", true},
		"total":                {slo.Objective{Good: "requests_total", Total: typo}, "no_data", false},
		"good with a fallback": {slo.Objective{Good: none, Total: total}, "no_data", true},
		"ratio of good events": {slo.Objective{ErrorRatio: "1 - " + none + " / " + total}, "no_data", true},
		"difference":           {slo.Objective{ErrorRatio: "(" + total + " - " + none + ") / " + total}, "no_data", true},
		// A service may never have had an error.
		"bad events":            {slo.Objective{ErrorRatio: none + " / " + total}, "ok", false},
		"subtracted bad events": {slo.Objective{Good: total + " - " + none, Total: total}, "ok", false},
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

			want := map[string]float64{}
			if c.ticket {
				want["SLOSelectorUnmatched"] = 1
			}
			require.Equal(t, want, f.evaluate(t, objectives))
			f.clk.Advance(time.Second)
			require.Equal(t, computed, f.status(t)[0], "after the rules have been evaluated")
		})
	}
}

// TestTotalOutageIsNeverSilent uses a service whose series of good events has disappeared.
func TestTotalOutageIsNeverSilent(t *testing.T) {
	for outage, want := range map[time.Duration]string{2 * time.Hour: slo.Page, 71 * time.Hour: slo.Page, 73 * time.Hour: "SLOSelectorUnmatched", 100 * time.Hour: "SLOSelectorUnmatched"} {
		f := newFixture(t)
		for age := 96 * time.Hour; age >= 0; age -= time.Minute {
			code := map[bool]string{true: "200", false: "500"}[age > outage]
			f.add(t, labels.FromStrings("__name__", "requests_total", "code", code), noon.Add(-age), (96*time.Hour - age).Minutes())
		}
		require.Contains(t, f.evaluate(t, valid(t, objective())), want, outage)
	}
}
