package rules

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestScopeSeesOnlyItsRulesAndAlerts(t *testing.T) {
	const file = `groups:
- {name: a-secret, rules: [{alert: Secret, expr: 'up{instance="other"} == 0'}, {record: total, expr: sum(up)}]}
- name: b-shared
  rules:
  - {alert: Down, expr: up == 0}
  - {alert: Quiet, expr: up == 7}
  - {alert: Template, expr: up == 7, labels: {instance: '{{ $labels.job }}'}}
  - {alert: Labeled, expr: 'up * on () group_left up', labels: {instance: mine}}
- {name: c-own, rules: [{alert: Own, expr: 'up{instance="mine"} == 7'}, {record: own, expr: 'up{instance="mine"}'}, {record: mixed, expr: 'up{instance="mine"} or up'}]}
`
	inCluster(t, file, func(p *process, c *testCluster) {
		var token string
		get := func(node int, selector, uri string) (summary []string) {
			s, err := scope.Parse([]string{selector})
			require.NoError(p.t, err)
			var rc fasthttp.RequestCtx
			rc.SetUserValue(scope.Key{}, s)
			rc.Request.SetRequestURI(uri)
			for range 2 { // as when the server restarts a request
				require.True(p.t, routingtest.Serve(&rc, c.nodes[node].api))
			}
			require.NotRegexp(p.t, "(?i)secret|other", string(rc.Response.Body()))
			var res struct {
				Warnings []string
				Data     struct {
					GroupNextToken string
					Groups         []struct{ Rules []alertingJSON }
					Alerts         []alertJSON
					Excluded       *alertCounts
				}
			}
			require.NoError(p.t, json.Unmarshal(rc.Response.Body(), &res))
			for _, g := range res.Data.Groups {
				for _, r := range g.Rules {
					summary = append(summary, fmt.Sprint(r.Name, " ", r.State, " ", len(r.Alerts), r.LastError))
				}
			}
			if res.Data.Excluded != nil {
				summary = append(summary, fmt.Sprintf("%+v", *res.Data.Excluded))
			}
			for _, a := range res.Data.Alerts {
				summary = append(summary, a.Labels.String())
			}
			token = res.Data.GroupNextToken
			return append(summary, res.Warnings...)
		}
		c.assign("a-secret", 0)
		c.assign("b-shared", 1)
		c.assign("c-own", 1)
		p.until(time.Minute, "mine=0", "other=0")
		const mine = `{instance="mine"}`
		labeled, own := "Labeled inactive 0"+hiddenError, []string{"Own inactive 0", "own  0"}
		for node := range c.nodes {
			for _, selector := range []string{mine, `{instance!="other"}`} {
				require.Equal(p.t, []string{`{alertname="Down", instance="mine"}`}, get(node, selector, "/api/v1/alerts"))
				require.Equal(p.t, []string{"{Firing:1 Pending:0}"}, get(node, selector, "/api/v1/alerts?exclude_alerts=true"))
				require.Equal(p.t, append([]string{"Down firing 1", labeled}, own...), get(node, selector, "/api/v1/rules"))
			}
			require.Equal(p.t, []string{"Down firing 0", labeled}, get(node, mine, "/api/v1/rules?exclude_alerts=true&group_limit=1"))
			require.Equal(p.t, own, get(node, mine, "/api/v1/rules?group_limit=1&group_next_token="+token))
			require.Empty(p.t, get(node, `{__name__="load"}`, "/api/v1/rules"))
		}
		c.nodes[0].fail()
		require.Equal(p.t, append(own, "the state of some rule groups is missing; retry in a few seconds"), get(1, mine, "/api/v1/rules?rule_group[]=c-own"))
	})
}

func TestScopedClientGetsStandbyWarning(t *testing.T) {
	inBubble(t, func(p *process) {
		p.leads.Store(false)
		a := NewAPI(p.m, p.engine.Parser(), nil)
		a.NotEvaluated = "this server is a standby"
		s, err := scope.Parse([]string{`{team="shop"}`})
		require.NoError(p.t, err)
		var rc fasthttp.RequestCtx
		rc.SetUserValue(scope.Key{}, s)
		rc.Request.SetRequestURI("/api/v1/alerts")
		require.True(p.t, routingtest.Serve(&rc, a))
		require.Contains(p.t, string(rc.Response.Body()), a.NotEvaluated)
	})
}
