package slo_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// openCatalog replaces the fixture's API with one that stores SLOs.
func (f *fixture) openCatalog(t *testing.T) *rules.Catalog {
	t.Helper()
	m, err := rules.New(&rules.Options{Query: rules.EngineQuery(f.q, "rules"), Queryable: f.q.Queryable(), Appender: f.store, Clock: f.clk})
	require.NoError(t, err)
	t.Cleanup(func() { m.Close() })
	catalog := rules.NewCatalog(m, rules.CatalogOptions{Store: hooktest.NewStore(), Kinds: []rules.Kind{slo.Kind()}})
	catalog.SetDefaults(f.q.Parser(), rules.Defaults{Interval: time.Minute})
	require.NoError(t, f.api.Close())
	f.api, err = slo.NewAPI(f.q, &slo.Options{Clock: f.clk, Catalog: catalog})
	require.NoError(t, err)
	return catalog
}

func TestWarningAboutLowTarget(t *testing.T) {
	for settings, want := range map[string]string{
		`"target":94`:                 "",
		`"target":90,"window":"7d"`:   "",
		`"target":90`:                 "pages only after 3h36m",
		`"target":99,"window":"366d"`: "pages only after 4h24m",
		`"target":0.999`:              "never pages",
	} {
		t.Run(settings, func(t *testing.T) {
			f := newFixture(t)
			f.openCatalog(t).SetConfigured(nil)
			definition := `{"good":"a","total":"b",` + settings + `}`
			for _, r := range []struct{ method, uri string }{
				{"GET", "/api/v1/slo_preview?definition=" + url.QueryEscape(definition)},
				{"PUT", "/api/v1/slo/a"},
				{"GET", "/api/v1/slo"},
			} {
				var rc fasthttp.RequestCtx
				rc.Request.Header.SetMethod(r.method)
				rc.Request.SetRequestURI(r.uri)
				rc.Request.SetBodyString(definition)
				require.True(t, routingtest.Serve(&rc, f.api))
				response := string(rc.Response.Body())
				require.Equal(t, 200, rc.Response.StatusCode(), response)
				require.Equal(t, want != "", strings.Contains(response, "warnings"), response)
				require.Contains(t, response, want)
			}
		})
	}
}

func TestConfiguredSLOSuspendsStoredOne(t *testing.T) {
	f := newFixture(t)
	catalog := f.openCatalog(t)
	collection, err := catalog.For(&fasthttp.RequestCtx{}, slo.Kind().Name)
	require.NoError(t, err)
	_, err = collection.Save("a", "", []byte(`{"target":99,"good":"a","total":"b","labels":{"env":"prod"}}`), nil)
	require.NoError(t, err)

	for _, c := range []struct {
		name      string
		labels    map[string]string
		suspended bool
	}{{"a", nil, true}, {"b", nil, false}, {"a", map[string]string{"env": "prod"}, true}, {"a", map[string]string{"env": "dev"}, false}} {
		groups, err := slo.Groups(valid(t, slo.Objective{Name: c.name, Target: 90, Good: "a", Total: "b", Labels: c.labels}), f.q.Parser())
		require.NoError(t, err)
		specs, err := rules.Specs(rules.SLOFile, groups, f.q.Parser(), rules.Defaults{})
		require.NoError(t, err)
		catalog.SetConfigured(specs)
		f.clk.Advance(2 * time.Second) // past the cache
		if status := f.status(t)[0]; c.suspended {
			require.Contains(t, status.Error, "suspended")
			require.Len(t, catalog.Groups(), 2)
		} else {
			require.Empty(t, status.Error)
			require.Len(t, catalog.Groups(), 4)
		}
	}
}

func TestSLODoesNotReadThatOfATeam(t *testing.T) {
	f := newFixture(t)
	f.traffic(t, time.Hour, func(time.Duration) float64 { return 0.5 })
	ofTeam, other := objective(), objective()
	ofTeam.Labels[rules.SLOTeamLabel], other.Good = "a", other.Total
	require.NotEmpty(t, f.evaluate(t, valid(t, ofTeam)))
	require.Empty(t, f.evaluate(t, valid(t, other)))
}

func TestSwappedSelectorsAreReported(t *testing.T) {
	f := newFixture(t)
	f.traffic(t, time.Hour, func(time.Duration) float64 { return 0.01 })
	swapped, perfect := objective(), objective()
	swapped.Good, swapped.Total = swapped.Total, swapped.Good
	perfect.Name, perfect.Good = "perfect", perfect.Total
	f.api.Set(valid(t, swapped, perfect))
	status := f.status(t)
	require.Len(t, status[0].Warnings, 1)
	require.Contains(t, status[0].Warnings[0], "more good events than total events")
	require.Empty(t, status[1].Warnings)
}

// TestStatusWarnsAboutDeltas uses samples without a temporality, whose type an earlier release has stored as unknown.
func TestStatusWarnsAboutDeltas(t *testing.T) {
	f := newFixture(t)
	b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "requests_total")), To: 2}}}
	b.Metadata = []model.Metadata{{Metric: "requests_total", Type: temporality.UnknownType}}
	for _, age := range []time.Duration{12 * time.Hour, 11 * time.Hour} {
		b.T = append(b.T, noon.Add(-age).UnixMilli())
		b.ST = append(b.ST, noon.Add(-age-time.Minute).UnixMilli())
		b.V = append(b.V, 5)
	}
	_, err := f.store.Append(t.Context(), b)
	require.NoError(t, err)
	f.api.Set(valid(t, objective()))
	warnings := f.status(t)[0].Warnings
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], "was read as a cumulative counter")
}

func FuzzStoredSLO(f *testing.F) {
	f.Add("a%20b", `{"target":99.9,"window":"7d","good":"a{le=\"1\"}","total":"b","labels":{"team":"c"}}`)
	f.Add("a", `{"target":50,"error_ratio":"1 - (sum(rate(a[$window])) or vector(0)) # comment"}`)
	f.Add("%", `{"target":1e999}`)
	p := parser.NewParser(parser.Options{})
	f.Fuzz(func(t *testing.T, id, text string) {
		if _, groups, err := slo.Kind().Groups(&rules.Document{Origin: rules.Origin{Team: "a", ID: id}, Text: []byte(text)}, p); err == nil {
			for _, g := range groups {
				for _, r := range g.Rules {
					_, err := p.ParseExpr(r.Expr)
					require.NoError(t, err, r.Expr)
				}
			}
		}
	})
}

func TestWebhookOfStoredSLO(t *testing.T) {
	f := newFixture(t)
	catalog := f.openCatalog(t)
	catalog.SetConfigured(nil)
	put := func(webhook string) (int, string) {
		var rc fasthttp.RequestCtx
		rc.Request.Header.SetMethod("PUT")
		rc.Request.SetRequestURI("/api/v1/slo/a")
		rc.Request.SetBodyString(`{"target":99,"good":"a","total":"b"` + webhook + `}`)
		require.True(t, routingtest.Serve(&rc, f.api))
		return rc.Response.StatusCode(), string(rc.Response.Body())
	}
	stored := func() *rules.Document { return catalog.Documents(slo.Kind().Name)[0] }

	_, response := put(`,"webhook":{"url":"https://hooks.example/token","secret":"at least 16 bytes"}`)
	require.Contains(t, response, `"target":"https://hooks.example:443","signed":true`)
	require.NotContains(t, response, "token")
	require.NotContains(t, response, "16 bytes")
	require.JSONEq(t, `{"target":99,"good":"a","total":"b"}`, string(stored().Text), "version 0.8.0 rejects other fields")

	first := *stored().Webhook
	for _, same := range []string{"", `,"webhook":{"id":"` + first.ID + `"}`, `,"webhook":{"url":"https://hooks.example/token","secret":"at least 16 bytes"}`} {
		status, _ := put(same)
		require.Equal(t, 200, status, same)
		require.Equal(t, first, *stored().Webhook, same)
	}
	for _, invalid := range []string{`{"url":"http://127.0.0.1/"}`, `{"url":"https://hooks.example/","secret":"short"}`, `{"id":"rule-other"}`} {
		status, _ := put(`,"webhook":` + invalid)
		require.Equal(t, 400, status, invalid)
	}

	put(`,"webhook":{"url":"https://hooks.example/other"}`)
	require.NotEqual(t, first.ID, stored().Webhook.ID)
	put(`,"webhook":{}`)
	require.Nil(t, stored().Webhook)
}
