package rules

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	viewInterval = 10 * time.Second
	// threshold is the part of each alerting rule that its graph omits. All values exceed it.
	threshold = " > 0"
)

// viewWorld is a server with random teams and constant series. It must be used in a bubble.
type viewWorld struct {
	*testing.T
	random   *rand.Rand
	teams    []string
	auth     *auth.Authenticator
	engine   *query.Engine
	previews *Previews
}

// viewer is a token, and the team that it chooses.
type viewer struct{ token, team string }

// viewedRule is a stored alerting rule in a group of the same name.
type viewedRule struct {
	name, team, expr string
	author           viewer
	preview          []float64 // before it was saved
}

func newViewWorld(t *testing.T, seed uint64) *viewWorld {
	w := &viewWorld{T: t, random: rand.New(rand.NewPCG(seed, 81))}
	w.teams = []string{"shop", "pay", "bank"}[:2+w.random.IntN(2)]
	var err error
	w.auth, err = auth.New(w.authOptions())
	require.NoError(t, err)
	data := querytest.New()
	w.engine, err = query.New(data, nil)
	require.NoError(t, err)
	m, err := New(&Options{Query: EngineQuery(w.engine, "rules"), Queryable: w.engine.Queryable(), Appender: data, AccessOf: w.auth.AccessOf})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, m.Close()) })
	w.previews = NewPreviews(m, w.engine)
	w.previews.Catalog = NewCatalog(m, CatalogOptions{Store: hooktest.NewStore(), SetOwners: w.auth.SetStoredOwners})
	w.previews.Catalog.SetDefaults(w.engine.Parser(), Defaults{Interval: viewInterval})
	w.previews.Catalog.SetConfigured(w.inputs())
	return w
}

func (w *viewWorld) scope(selector string, args ...any) *scope.Scope {
	s, err := scope.Parse([]string{fmt.Sprintf(selector, args...)})
	require.NoError(w, err)
	return s
}

// authOptions returns an admin and, for each team, an editor, a reader, and an editor of only one namespace.
func (w *viewWorld) authOptions() *auth.Options {
	o := &auth.Options{}
	addToken := func(name string, role auth.Role, team string, s *scope.Scope) {
		o.Tokens = append(o.Tokens, auth.Token{Name: name, Hash: fmt.Sprintf("%x", sha256.Sum256([]byte(name))), Role: role, Team: team, Scope: s})
	}
	addToken("admin", auth.Admin, "", nil)
	for _, name := range w.teams {
		team := auth.Team{Name: name, Scope: w.scope(`{namespace=~"%s-.*"}`, name)}
		if w.random.IntN(3) > 0 {
			team.AlsoReads = w.scope(`{job="node"}`)
		}
		o.Teams = append(o.Teams, team)
		addToken(name+" editor", auth.Editor, name, nil)
		addToken(name+" reader", auth.Read, name, nil)
		addToken(name+" dev", auth.Editor, name, w.scope(`{namespace="%s-dev"}`, name))
	}
	return o
}

// inputs returns groups that stand for scraped series.
func (w *viewWorld) inputs() []GroupSpec {
	text := "groups:\n- name: inputs\n  rules:\n"
	add := func(metric, labels string) {
		text += fmt.Sprintf("  - {record: %s, expr: vector(%d), labels: {%s}}\n", metric, 1+w.random.IntN(1000), labels)
	}
	for _, team := range w.teams {
		for _, namespace := range []string{team + "-dev", team + "-prod"} {
			add("errors", "namespace: "+namespace)
			add("requests", "namespace: "+namespace)
		}
	}
	for _, instance := range []string{"a", "b"} {
		add("load", "job: node, instance: "+instance)
		add("cpus", "job: node, instance: "+instance)
	}
	groups, err := Parse("inputs.yml", []byte(text), w.engine.Parser(), Defaults{Interval: viewInterval})
	require.NoError(w, err)
	return groups
}

func (w *viewWorld) request(v viewer) *fasthttp.RequestCtx {
	id, err := w.auth.Identify("Bearer " + v.token)
	require.NoError(w, err)
	if v.team != "" {
		id, err = w.auth.ChooseTeam(id, v.team)
		require.NoError(w, err)
	}
	rc := &fasthttp.RequestCtx{}
	rc.SetUserValue(auth.IdentityKey{}, id)
	if reads := id.Reads(); reads != nil {
		rc.SetUserValue(scope.Key{}, reads)
	}
	return rc
}

// save stores a group with one rule, such as "alert": "A", for a team.
func (w *viewWorld) save(author viewer, team, kind, name, expr string) {
	rc := w.request(author)
	rc.QueryArgs().Set("team", team)
	collection, err := w.previews.Catalog.For(rc, groupKind)
	require.NoError(w, err)
	_, err = collection.Save("ns/"+name, "", fmt.Appendf(nil, `{"name":%q,"rules":[{%q:%[1]q,"expr":%[3]q}]}`, name, kind, expr), nil)
	require.NoError(w, err)
	w.previews.Catalog.current() // instead of Catalog.Run
}

// inView returns the context and the expression for the graph of a rule whose expression is expr and the threshold.
func (w *viewWorld) inView(v viewer, view ruleView, expr string) (context.Context, string, []string) {
	rc := w.request(v)
	view.Expr = expr + threshold
	text, err := json.Marshal(view)
	require.NoError(w, err)
	rc.QueryArgs().SetBytesV(paramView, text)
	rc.QueryArgs().Set("query", expr)
	ctx, expr, warnings, err := w.previews.InView(quota.Context(w.Context(), rc), routing.Params{Request: rc})
	require.NoError(w, err)
	return ctx, expr, warnings
}

// graph returns the sorted last values of a range query in a view.
func (w *viewWorld) graph(v viewer, view ruleView, expr string) (values []float64, warnings []string) {
	ctx, expr, warnings := w.inView(v, view, expr)
	res, err := w.engine.Range(ctx, expr, time.Now().Add(-viewInterval), time.Now(), viewInterval, query.QueryOptions{})
	require.NoError(w, err, expr)
	defer res.Close()
	for _, s := range res.Value.(promql.Matrix) {
		values = append(values, s.Floats[len(s.Floats)-1].F)
	}
	slices.Sort(values)
	return values, warnings
}

// alertValues returns the sorted values of the alerts of a rule.
func (w *viewWorld) alertValues(name string) (values []float64) {
	data, _, err := NewAPI(w.previews.m, w.engine.Parser(), nil).alerts(w.Context(), &fasthttp.Args{})
	require.NoError(w, err)
	for _, a := range data.(activeAlertsJSON).Alerts {
		var value float64
		_, err := fmt.Sscan(a.Value, &value)
		require.NoError(w, err)
		if a.Labels.Get("alertname") == name {
			values = append(values, value)
		}
	}
	slices.Sort(values)
	return values
}

// randomRule previews and saves an alerting rule.
func (w *viewWorld) randomRule(name string) viewedRule {
	expressions := []string{
		`sum(errors) / sum(requests)`, `errors / requests`, `load / instance_cpus`, `sum(errors) / all_requests`, `all_requests`,
		`sum(all_requests)`, `count({__name__=~".+",__name__!~"ALERTS.*"})`, `sum(all_requests{strandline_team!=""}) + sum(requests)`,
		`max_over_time(instance_cpus[20s]) * load`, `absent(all_requests)`, `slo:left`,
	}
	r := viewedRule{name: name, team: w.teams[w.random.IntN(len(w.teams))], expr: expressions[w.random.IntN(len(expressions))]}
	authors := []viewer{{token: r.team + " editor"}, {token: r.team + " dev"}, {token: "admin"}, {token: "admin", team: r.team}}
	r.author = authors[w.random.IntN(len(authors))]
	if w.random.IntN(4) == 0 {
		r.team = ""
		r.author = viewer{token: "admin"}
	}
	r.preview, _ = w.graph(r.author, ruleView{Kind: groupKind, Team: &r.team, Draft: true}, r.expr)
	w.save(r.author, r.team, "alert", name, r.expr+threshold)
	return r
}

func (w *viewWorld) viewers() []viewer {
	viewers := []viewer{{token: "admin"}}
	for _, team := range w.teams {
		viewers = append(viewers, viewer{"admin", team}, viewer{token: team + " editor"}, viewer{token: team + " reader"}, viewer{token: team + " dev"})
	}
	return viewers
}

// ignoredInputWarnings returns the warning of a rule of the operator that selects a result of the teams without their label.
func (r viewedRule) ignoredInputWarnings() []string {
	for _, metric := range []string{"all_requests", "instance_cpus"} {
		if r.team == "" && strings.Contains(r.expr, metric) && !strings.Contains(r.expr, auth.TeamLabel) {
			const format = `at least one series of %s exists only as the results of a team, which this rule ignores; to include them, select %[1]s{%s=~".*"}`
			return []string{fmt.Sprintf(format, metric, auth.TeamLabel)}
		}
	}
	return nil
}

// checkViewer requires that a viewer sees the values of a rule if it may read all inputs, and never a series outside its scope.
func (w *viewWorld) checkViewer(v viewer, r viewedRule, want []float64) {
	view := ruleView{Kind: groupKind, Team: &r.team, ID: "ns/" + r.name}
	ctx, _, warnings := w.inView(v, view, r.expr)
	own := scope.Of(w.request(v))
	require.True(w, own.Contains(scope.Of(ctx)), "%v reads %s in the view of %+v", v, scope.Of(ctx), r)

	team := auth.Of(w.request(v)).Team
	if team != "" && r.team != "" && team != r.team {
		require.Equal(w, own.String(), scope.Of(ctx).String(), "the view of another team must reveal nothing about its scope")
		require.Equal(w, []string{unknownViewWarning}, warnings)
		return
	}
	isNarrow := v.token == team+" dev"
	if own == nil || team == r.team && isNarrow == (r.author.token == team+" dev") {
		got, warnings := w.graph(v, view, r.expr)
		require.Equal(w, want, got, "the graph of %+v for %v", r, v)
		require.Equal(w, r.ignoredInputWarnings(), warnings, "the graph of %+v for %v", r, v)
	}
}

// TestPreviewGraphAndRuleAgree uses random teams, rules, authors and viewers.
//
//tier:long
func TestPreviewGraphAndRuleAgree(t *testing.T) {
	firing := 0
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newViewWorld(t, seed)
				for _, team := range w.teams {
					w.save(viewer{token: team + " editor"}, team, "record", "all_requests", "sum(requests)")
					w.save(viewer{token: team + " editor"}, team, "record", "instance_cpus", fmt.Sprint("cpus * ", 1+w.random.IntN(9)))
					w.save(viewer{token: team + " editor"}, team, "record", "slo:left", fmt.Sprintf(`label_replace(sum(errors), "slo_team", %q, "", "")`, team))
				}
				time.Sleep(6 * viewInterval)
				var list []viewedRule
				for i := range 12 {
					list = append(list, w.randomRule(fmt.Sprint("A", i)))
				}
				time.Sleep(2 * viewInterval)
				for _, r := range list {
					want := w.alertValues(r.name)
					firing += min(len(want), 1)
					require.Equal(t, want, r.preview, "the preview of %+v", r)
					for _, v := range w.viewers() {
						w.checkViewer(v, r, want)
					}
					edited, _ := w.graph(viewer{token: "admin"}, ruleView{Kind: groupKind, Team: &r.team, ID: "ns/" + r.name, Draft: true}, r.expr)
					require.Equal(t, want, edited, "the preview of an admin who edits %+v", r)
				}
			})
		})
	}
	require.Greater(t, firing, 70, "rules with alerts")
}

func TestViewOfConfinedGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newViewWorld(t, 1)
		confined := []GroupSpec{{File: "shop-dev/rules", Name: "g", Interval: viewInterval}}
		Confine(confined, labels.Label{Name: "namespace", Value: "shop-dev"})
		w.previews.Catalog.SetConfigured(append(w.inputs(), confined...))
		time.Sleep(3 * viewInterval)
		got, warnings := w.graph(viewer{token: "admin"}, ruleView{File: "shop-dev/rules", Group: "g"}, "count(errors)")
		require.Equal(t, []float64{1}, got)
		require.Empty(t, warnings)

		got, warnings = w.graph(viewer{token: "shop reader"}, ruleView{File: "inputs.yml", Group: "inputs"}, "count(errors)")
		require.Equal(t, []float64{2}, got, "the part of the operator's view that a team can read")
		require.Equal(t, []string{partialViewWarning}, warnings)
	})
}

func FuzzRuleView(f *testing.F) {
	f.Add(`{"kind":"groups","team":"shop","tenant":"a","id":"ns/g","draft":true}`)
	f.Add(`{"file":"a.yml","group":"g","expr":"up"}`)
	f.Add(`{"team":null,"unknown":1}`)
	f.Fuzz(func(t *testing.T, input string) {
		v, err := decodeView(input)
		if err != nil {
			return
		}
		text, err := json.Marshal(v)
		require.NoError(t, err)
		var again ruleView
		require.NoError(t, json.Unmarshal(text, &again))
		require.Equal(t, v, again)
	})
}
