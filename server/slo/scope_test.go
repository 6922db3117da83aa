package slo_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestScopeSeesOnlyItsSLOs(t *testing.T) {
	f := newFixture(t)
	f.traffic(t, time.Hour, func(time.Duration) float64 { return 0.01 })
	failing := slo.Objective{Name: "failing", Target: 99, Labels: map[string]string{"team": "bank"},
		ErrorRatio: "rate(requests_total[$window]) * on () group_left rate(requests_total[$window])"}
	f.api.Set(valid(t, objective(), failing))
	all := f.status(t) // also fills the cache
	require.Contains(t, all[1].Error, "code=")
	all[1].Error = "the SLO failed; users without a scope can see the error"
	for i := range all {
		all[i].EventsQuery = "" // A client with a scope may see only some of the events.
	}
	for selector, want := range map[string][]slo.Status{
		`{team="shop"}`: all[:1], `{team="bank"}`: all[1:], `{__name__=~"slo:.*"}`: all, `{team="shop",__name__="up"}`: {},
	} {
		s, err := scope.Parse([]string{selector})
		require.NoError(t, err)
		var rc fasthttp.RequestCtx
		rc.SetUserValue(scope.Key{}, s)
		rc.Request.SetRequestURI(slo.Path)
		require.True(t, routingtest.Serve(&rc, f.api))
		var res struct {
			Data struct{ Objectives []slo.Status }
		}
		require.NoError(t, json.Unmarshal(rc.Response.Body(), &res))
		require.Equal(t, want, res.Data.Objectives, selector)
	}
}
