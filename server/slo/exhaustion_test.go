package slo_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/slo"
)

const (
	week    = 7 * 24 * time.Hour
	quarter = 15 * time.Minute
)

// load is the requests in a quarter of an hour, and their burn rate for a target of 99.9%.
type load struct{ requests, burnRate float64 }

func (l load) errors() float64 { return l.requests * l.burnRate / 1000 }

// addLoad stores the quarters of an hour before noon, and returns them. at receives the age of the end of each.
func (f *fixture) addLoad(t *testing.T, history time.Duration, at func(age time.Duration) load) (loads []load) {
	var good, bad float64
	for age := history; age >= 0; age -= quarter {
		if age < history {
			l := at(age)
			loads = append(loads, l)
			good += l.requests - l.errors()
			bad += l.errors()
		}
		f.add(t, labels.FromStrings("__name__", "requests_total", "code", "200"), noon.Add(-age), good)
		f.add(t, labels.FromStrings("__name__", "requests_total", "code", "500"), noon.Add(-age), bad)
	}
	return loads
}

// simulateExhaustion repeats the last load until the errors of a week exceed the budget. It returns 0 if they never do.
func simulateExhaustion(loads []load) time.Duration {
	for elapsed := quarter; elapsed <= 2*week; elapsed += quarter {
		loads = append(loads, loads[len(loads)-1])
		var requests, errors float64
		for _, l := range loads[max(0, len(loads)-int(week/quarter)):] {
			requests += l.requests
			errors += l.errors()
		}
		if errors > requests/1000*(1+1e-9) {
			return elapsed
		}
	}
	return 0
}

func weeklyObjective() slo.Objective {
	o := objective()
	o.Window = week
	return o
}

func TestExhaustionMatchesASimulation(t *testing.T) {
	// phases has an incident of four hours that ended at an age, and another load in the last two hours.
	phases := func(incidentAge time.Duration, incidentRate float64, current load) func(time.Duration) load {
		return func(age time.Duration) load {
			switch {
			case age < 2*time.Hour:
				return current
			case age >= incidentAge && age < incidentAge+4*time.Hour:
				return load{1000, incidentRate}
			}
			return load{1000, 0}
		}
	}

	for _, c := range []struct {
		name    string
		history time.Duration
		at      func(time.Duration) load
		runsOut bool
	}{
		{"no errors", 8 * 24 * time.Hour, phases(0, 0, load{1000, 0}), false},
		{"fast burn", 8 * 24 * time.Hour, phases(0, 0, load{1000, 14}), true},
		{"fast burn with more traffic", 8 * 24 * time.Hour, phases(0, 0, load{4000, 6}), true},
		{"an old incident leaves in time", 8 * 24 * time.Hour, phases(160*time.Hour, 36, load{1000, 0.8}), false},
		{"an old incident postpones it", 8 * 24 * time.Hour, phases(160*time.Hour, 36, load{1000, 2}), true},
		{"a recent incident and a burn rate below 1", 8 * 24 * time.Hour, phases(10*time.Hour, 36, load{1000, 0.8}), true},
		{"good events leave the window", 8 * 24 * time.Hour, phases(10*time.Hour, 30, load{100, 0}), true},
		{"short history", 24 * time.Hour, phases(0, 0, load{1000, 3}), true},
		{"short history at a sustainable rate", 24 * time.Hour, phases(0, 0, load{1000, 0.9}), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			want := simulateExhaustion(f.addLoad(t, c.history, c.at))
			require.Equal(t, c.runsOut, want > 0)
			f.api.Set(valid(t, weeklyObjective()))

			got := f.status(t)[0].Exhaustion
			if !c.runsOut {
				require.Equal(t, "not_running_out", got.State)
				require.Nil(t, got.Seconds)
				return
			}
			require.Equal(t, "running_out", got.State)
			require.InDelta(t, want.Seconds(), *got.Seconds, 2*quarter.Seconds())
			require.Equal(t, noon.Add(time.Duration(*got.Seconds)*time.Second), *got.Time)
		})
	}
}

func TestErrorsThatHaveLeftTheWindowAreNotReturnedAgain(t *testing.T) {
	f := newFixture(t)
	f.clk.Advance(-2 * quarter) // The window starts in the middle of an hour, whose first half had an outage.
	f.addLoad(t, week+2*time.Hour, func(age time.Duration) load {
		switch {
		case age == week+2*quarter:
			return load{1000, 1000}
		case age < 2*time.Hour:
			return load{1000, 14}
		}
		return load{1000, 0}
	})
	f.api.Set(valid(t, weeklyObjective()))

	// The budget lasts for 12 hours at this rate, of which 1.5 have passed.
	require.InDelta(t, 10.5*3600, *f.status(t)[0].Exhaustion.Seconds, quarter.Seconds())
}

func TestExhaustionWithoutATime(t *testing.T) {
	for _, c := range []struct {
		history, idle time.Duration
		burnRate      float64
		state, reason string
	}{
		{history: 3 * time.Hour, burnRate: 2, state: "exhausted"},
		{state: "insufficient_data", reason: "there are no events in the window"},
		{history: 2 * quarter, state: "insufficient_data", reason: "there is less than an hour of history"},
		{history: 3 * time.Hour, idle: 2 * time.Hour, state: "insufficient_data", reason: "there were no events in the last hour"},
	} {
		f := newFixture(t)
		f.addLoad(t, c.history, func(time.Duration) load { return load{1000, c.burnRate} })
		f.clk.Advance(c.idle)
		f.api.Set(valid(t, weeklyObjective()))

		got := f.status(t)[0].Exhaustion
		require.Equal(t, c.state, got.State)
		require.Equal(t, c.reason, got.Reason)
		require.Nil(t, got.Time)
	}
}

func TestPreviewOfAnErrorRatioHasAnEstimate(t *testing.T) {
	const errors, all = `sum(rate(requests_total{code="500"}[$window]))`, `sum(rate(requests_total[$window]))`
	f := newFixture(t)
	want := simulateExhaustion(f.addLoad(t, week, func(age time.Duration) load {
		if age < 2*time.Hour {
			return load{1000, 14}
		}
		return load{1000, 0}
	}))

	// The second expression does not reveal the number of events.
	for _, ratio := range []string{errors + " / " + all, "abs(" + errors + " / " + all + ")"} {
		definition, err := json.Marshal(map[string]any{"target": 99.9, "window": "7d", "error_ratio": ratio})
		require.NoError(t, err)
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI("/api/v1/slo_preview")
		rc.QueryArgs().SetBytesV("definition", definition)
		require.True(t, routingtest.Serve(&rc, f.api))

		var res struct{ Data slo.Status }
		require.NoError(t, json.Unmarshal(rc.Response.Body(), &res))
		require.Equal(t, "running_out", res.Data.Exhaustion.State, "%s", rc.Response.Body())
		require.InDelta(t, want.Seconds(), *res.Data.Exhaustion.Seconds, 2*quarter.Seconds())
	}
}
