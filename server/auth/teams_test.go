package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func scopeFrom(t *testing.T, text string) *scope.Scope {
	s, err := scope.FromString(text)
	require.NoError(t, err)
	return s
}

// editorToken returns a token whose name is its secret. Without scopeText, it has the scope of its team, or all series.
func editorToken(t *testing.T, name, team, scopeText string) Token {
	return Token{Name: name, Hash: fmt.Sprintf("%x", sha256.Sum256([]byte(name))), Role: Editor, Team: team, Scope: scopeFrom(t, scopeText),
		Everything: scopeText == ""}
}

func withTeams(t *testing.T, teams []Team, tokens ...Token) *Authenticator {
	a, err := New(&Options{Teams: teams, Tokens: tokens, TenantLabel: "tenant"})
	require.NoError(t, err)
	return a
}

func requestOf(t *testing.T, a *Authenticator, token, narrowing string) context.Context {
	id, err := a.Identify("Bearer " + token)
	require.NoError(t, err)
	id = id.Narrow(scopeFrom(t, narrowing))
	return scope.With(context.WithValue(t.Context(), IdentityKey{}, id), id.Reads())
}

func TestScopeOfStoredWork(t *testing.T) {
	const narrow, wide, other = `{ns=~"a.*"}`, `{ns=~"a.*|b.*"}`, `{ns=~"c.*"}`
	shop := func(name, scopeText string) Token { return editorToken(t, name, "shop", scopeText) }
	defined := []Team{{Name: "shop", Scope: scopeFrom(t, wide)}}
	reader := shop("reader", other)
	reader.Role = Read
	one, two := withTeams(t, nil, shop("ci", narrow)), withTeams(t, nil, shop("ci", narrow), shop("dev", other))
	released := &Owner{Author: Author{Name: "ci", Team: "shop"}, Scope: narrow}
	for name, c := range map[string]struct {
		owner *Owner
		now   *Authenticator
		want  string // "suspended", or the scope
	}{
		"renamed and widened":            {OwnerOf(requestOf(t, one, "ci", "")), withTeams(t, nil, shop("new", wide)), wide},
		"defined later":                  {OwnerOf(requestOf(t, one, "ci", "")), withTeams(t, defined, shop("new", "")), wide},
		"keeps the filter of a proxy":    {OwnerOf(requestOf(t, one, "ci", `{a="1"}`)), withTeams(t, nil, shop("ci", wide)), `{a="1"} and ` + wide},
		"another editor is added":        {OwnerOf(requestOf(t, one, "ci", "")), two, narrow},
		"only an unrestricted one left":  {OwnerOf(requestOf(t, one, "ci", "")), withTeams(t, nil, shop("root", "")), narrow},
		"only a reader left":             {OwnerOf(requestOf(t, one, "ci", "")), withTeams(t, nil, reader), narrow},
		"team removed":                   {OwnerOf(requestOf(t, one, "ci", "")), withTeams(t, nil, editorToken(t, "ci", "bank", narrow)), "suspended"},
		"authentication removed":         {OwnerOf(requestOf(t, one, "ci", "")), nil, "suspended"},
		"editors differ, one renamed":    {OwnerOf(requestOf(t, two, "ci", "")), withTeams(t, nil, shop("new", narrow), shop("dev", other)), narrow},
		"editors differ, one removed":    {OwnerOf(requestOf(t, two, "ci", "")), withTeams(t, nil, shop("dev", other)), narrow},
		"defined with a narrower author": {OwnerOf(requestOf(t, one, "ci", "")), withTeams(t, defined, shop("ci", narrow)), narrow + " and " + wide},
		"tenant changed":                 {OwnerOf(requestOf(t, withTeams(t, nil, shop("ci", `{tenant="a"}`)), "ci", "")), withTeams(t, nil, shop("ci", `{tenant="b"}`)), "suspended"},
		"released":                       {released, one, narrow},
		"released, renamed":              {released, withTeams(t, nil, shop("new", narrow)), narrow},
		"released, widened":              {released, withTeams(t, defined, shop("ci", "")), wide},
		"released with a filter":         {&Owner{Author: released.Author, Scope: `{a="1"} and ` + narrow}, withTeams(t, nil, shop("ci", "")), `{a="1"} and ` + narrow},
	} {
		access, err := c.now.AccessOf(c.owner)
		if c.want == "suspended" {
			require.ErrorIs(t, err, ErrSuspended, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, c.want, access.Scope.String(), name)
	}
}

func TestConfine(t *testing.T) {
	const mixed = `({job="node"} or {ns=~"shop-.*"})`
	support := editorToken(t, "support", "support", `{ns="f"}`)
	support.Role = Read // It does not take the selector from its owner.
	a := withTeams(t, nil, editorToken(t, "shop", "shop", mixed), editorToken(t, "platform", "platform", `{job="node"}`),
		editorToken(t, "fixed", "fixed", `{ns="f"}`), editorToken(t, "multi", "multi", `{tenant=~"a|b"}`),
		editorToken(t, "prod", "envs", `{env="prod"}`), editorToken(t, "dev", "envs", `{env="dev"}`),
		editorToken(t, "ab", "saas", `{org=~"a|b"}`), editorToken(t, "cd", "saas", `{org=~"c|d"}`), editorToken(t, "broad", "broad", `{app=~"x|y"}`), editorToken(t, "y", "y", `{app="y"}`),
		editorToken(t, "one", "one", `({job="node"} or {ns="one"})`), editorToken(t, "mixed", "mixed", `({job="m"} or {ns=~"m.*"})`), support)
	owner := func(token, narrowing string) *Owner { return OwnerOf(requestOf(t, a, token, narrowing)) }
	released := &Owner{Author: Author{Name: "shop", Team: "shop"}, Scope: mixed}
	savedAgain := OwnerAfter(requestOf(t, a, "shop", ""), released, []string{"old"})
	savedAgain = OwnerAfter(requestOf(t, a, "shop", ""), savedAgain, []string{"old", "added"})
	require.Equal(t, []string{"saas"}, a.DividedTeams())
	for _, c := range []struct {
		owner        *Owner
		result, want string
	}{
		{owner("shop", ""), `{ns="shop-a"}`, `{ns="shop-a"}`},
		{owner("shop", ""), `{}`, `{strandline_team="shop"}`},
		{owner("shop", ""), `{job="node"}`, `{job="node", strandline_team="shop"}`},
		{owner("shop", ""), `{job="node",ns="shop-a"}`, `{job="node", ns="shop-a", strandline_team="shop"}`},
		{owner("shop", ""), `{ns="shop-a",strandline_team="platform"}`, `{ns="shop-a", strandline_team="shop"}`},
		{owner("shop", `{tenant="a"}`), `{ns="shop-a"}`, `{ns="shop-a", tenant="a"}`},
		{owner("shop", `{tenant="a"}`), `{ns="shop-a",tenant="b"}`, `{exported_tenant="b", ns="shop-a", tenant="a"}`},
		{released, `{job="node"}`, `{job="node"}`},
		{released, `{}`, `{strandline_team="shop"}`},
		{owner("fixed", ""), `{}`, `{ns="f"}`},
		{owner("fixed", ""), `{ns="other"}`, `{exported_ns="other", ns="f"}`},
		{owner("multi", ""), `{tenant="c"}`, `{exported_tenant="c", strandline_team="multi"}`},
		{owner("dev", ""), `{env="prod"}`, `{env="dev", exported_env="prod"}`},
		{owner("shop", ""), `{ns="pay"}`, `{exported_ns="pay", strandline_team="shop"}`},
		{owner("shop", ""), `{job="node",ns="pay"}`, `{job="node", ns="pay", strandline_team="shop"}`},
		{owner("ab", ""), `{}`, `{strandline_team="saas/DIGEST"}`},
		{owner("broad", ""), `{app="x"}`, `{app="x"}`},
		{owner("broad", ""), `{app="y"}`, `{app="y", strandline_team="broad"}`},
		{owner("y", ""), `{app="y"}`, `{app="y"}`},
		{owner("one", ""), `{}`, `{ns="one"}`},
		{owner("one", ""), `{job="node"}`, `{job="node", strandline_team="one"}`},
		{owner("mixed", ""), `{job="api"}`, `{job="api", strandline_team="mixed"}`},
		{owner("mixed", ""), `{ns="f"}`, `{exported_ns="f", strandline_team="mixed"}`},
		{savedAgain, `old{job="node"}`, `{__name__="old", job="node"}`},
		{savedAgain, `added{job="node"}`, `{__name__="added", job="node", strandline_team="shop"}`},
	} {
		access, err := a.AccessOf(c.owner)
		require.NoError(t, err)
		result, err := parser.NewParser(parser.Options{}).ParseMetric(c.result)
		require.NoError(t, err)
		b := labels.NewBuilder(result)
		require.NoError(t, access.Confine(b))
		require.Equal(t, c.want, regexp.MustCompile(`/[0-9a-f]{8}`).ReplaceAllString(b.Labels().String(), "/DIGEST"), "%s of %+v", c.result, c.owner)
		for _, viewer := range []string{"shop", "platform", "fixed", "multi", "prod", "dev", "ab", "cd", "broad", "y", "one", "mixed"} {
			if sees := scope.Of(requestOf(t, a, viewer, "")).Matches(b.Labels()); b.Get(TeamLabel) != "" {
				require.Equal(t, viewer == c.owner.Author.Name, sees, "whether %s sees %s", viewer, c.want)
			}
		}
	}
}

func TestAlertThatTwoTeamsOwn(t *testing.T) {
	a := withTeams(t, nil, editorToken(t, "shop", "shop", `{ns="shop"}`), editorToken(t, "db", "db", `{job="postgres"}`), editorToken(t, "sre", "sre", `{ns=~".+"}`))
	for _, c := range []struct{ team, job, want string }{{"shop", "postgres", "shop"}, {"db", "postgres", "db"}, {"shop", "api", ""}} {
		access, err := a.AccessOf(OwnerOf(requestOf(t, a, c.team, "")))
		require.NoError(t, err)
		alert := labels.NewBuilder(labels.FromStrings("ns", "shop", "job", c.job))
		require.NoError(t, access.ConfineAlert(alert))
		require.Equal(t, c.want, alert.Get(TeamLabel), "the label of an alert of %s about %s", c.team, c.job)
	}
}

func TestInvalidTeams(t *testing.T) {
	shop := Team{Name: "shop", Scope: scopeFrom(t, `{ns="shop"}`)}
	for want, o := range map[string]*Options{
		"listed twice":             {Teams: []Team{shop, shop}},
		"empty":                    {Teams: []Team{{}}},
		"requires a scope":         {Teams: []Team{{Name: "a", AlsoReads: shop.Scope}}},
		`"shpo" is not listed`:     {Teams: []Team{shop}, Tokens: []Token{editorToken(t, "ci", "shpo", "")}},
		"id of another team":       {Teams: []Team{shop, {Name: "store", ID: "shop"}}},
		"outside that of its team": {Teams: []Team{shop}, Tokens: []Token{editorToken(t, "ci", "shop", `{ns="bank"}`)}},
	} {
		_, err := New(o)
		require.ErrorIs(t, err, ErrBadOptions, want)
		require.ErrorContains(t, err, want)
	}
}

func TestCredentialsShareTheLimitsOfTheirTeam(t *testing.T) {
	own := editorToken(t, "own", "shop", "")
	own.Limits.Reads = 1
	a := withTeams(t, []Team{{Name: "shop", Limits: quota.Limits{Requests: 5, Reads: 9}}}, editorToken(t, "a", "shop", ""), editorToken(t, "b", "shop", ""), own)
	caller := func(token string) *quota.Caller { return Of(requestOf(t, a, token, "")).Caller() }
	require.Equal(t, caller("a"), caller("b"))
	require.NotEqual(t, caller("a").ID, caller("own").ID)
	require.Equal(t, quota.Limits{Requests: 5, Reads: 1}, caller("own").Limits)
}

func TestOverlappingSelectors(t *testing.T) {
	team := func(name, own, shared string) Team {
		return Team{Name: name, Scope: scopeFrom(t, own), AlsoReads: scopeFrom(t, shared)}
	}
	defined := withTeams(t, []Team{team("shop", `{ns=~"shop-.*"}`, ""), team("db", `{job="db"}`, ""), team("sre", `{ns="sre"}`, `({ns=~".+"} or {job="db"})`),
		team("bank", `{ns="bank"}`, `({job="node"} or {job="api",ns="shop-a"} or {job="db"})`)}, editorToken(t, "shop", "shop", ""), editorToken(t, "db", "db", ""))
	released := withTeams(t, nil, editorToken(t, "shop", "shop", `{ns=~"shop-.*"}`), editorToken(t, "db", "db", `({job="db"} or {job="node"})`),
		editorToken(t, "bank", "bank", `({ns="bank"} or {job="node"})`))
	everything := withTeams(t, []Team{team("shop", `{ns=~"shop-.*"}`, ""), team("ops", `{__name__!=""}`, ""),
		team("sre", `{ns="sre"}`, `{__name__=~".+"}`), team("noc", `{ns="noc"}`, `{cluster=~".*",job=~".+"}`)},
		editorToken(t, "shop", "shop", ""), editorToken(t, "sre", "sre", ""), editorToken(t, "ops", "ops", ""))
	old := &Owner{Author: Author{Name: "shop", Team: "shop"}, Scope: `{ns=~"shop-.*"}`}
	for name, c := range map[string]struct {
		a       *Authenticator
		token   string // or old
		result  string
		outcome string // "kept", "labeled" or a part of the warning
	}{
		"another team reads the job":        {defined, "shop", `m{job="node",ns="shop-a"}`, "labeled"},
		"another team owns the job":         {defined, "shop", `m{job="db",ns="shop-a"}`, "labeled"},
		"another team owns the namespace":   {defined, "db", `m{job="db",ns="shop-a"}`, "labeled"},
		"another team reads all namespaces": {defined, "shop", `m{ns="shop-a"}`, "kept"},
		"another team reads a part":         {defined, "shop", `m{job="api",ns="shop-a"}`, "kept"},
		"the other owner reads the job":     {defined, "db", `m{job="db",ns="bank"}`, "kept"},
		"undefined teams share the job":     {released, "shop", `m{job="node",ns="shop-a"}`, "labeled"},
		"an undefined team owns the job":    {released, "shop", `m{job="db",ns="shop-a"}`, "because of the label job"},
		"an old rule in a shared job":       {released, "", `m{job="node",ns="shop-a"}`, "stored by an earlier release"},
		"an old rule in its namespace":      {released, "", `m{ns="shop-a"}`, "kept"},
		"an old rule of a defined team":     {defined, "", `m{job="node",ns="shop-a"}`, "labeled"},
		"other teams have all series":       {everything, "shop", `m{job="api",ns="shop-a"}`, "kept"},
		"the team reads all series":         {everything, "sre", `m{job="api",ns="sre"}`, "kept"},
		"the team owns all series":          {everything, "ops", `m{job="api",ns="shop-a"}`, "labeled"},
	} {
		owner := old
		if c.token != "" {
			owner = OwnerOf(requestOf(t, c.a, c.token, ""))
		}
		access, err := c.a.AccessOf(owner)
		require.NoError(t, err, name)
		result, err := parser.NewParser(parser.Options{}).ParseMetric(c.result)
		require.NoError(t, err, name)
		b := labels.NewBuilder(result)
		require.NoError(t, access.Confine(b), name)
		if c.outcome == "labeled" {
			require.Equal(t, labels.NewBuilder(result).Set(TeamLabel, owner.Author.Team).Labels().String(), b.Labels().String(), name)
			require.Contains(t, access.Warning(b.Labels()), "so it is stored with strandline_team=", name)
			continue
		}
		require.Equal(t, result.String(), b.Labels().String(), name)
		if c.outcome == "kept" {
			require.Empty(t, access.Warning(result), name)
			continue
		}
		require.True(t, access.MayWarn(), name)
		require.Contains(t, access.Warning(result), c.outcome, name)
	}
}

func TestOnlyUnchangedRulesStayExempt(t *testing.T) {
	old := &Owner{Author: Author{Name: "shop", Team: "shop"}, Scope: `{job="node"}`}
	edited := old.ExemptOnly([]string{"kept"}) // by an admin, who does not become the owner
	require.True(t, edited.exemption().isExempt("kept"))
	require.False(t, edited.exemption().isExempt("added"))
	require.False(t, edited.ExemptOnly([]string{"kept", "added"}).exemption().isExempt("added"), "after another save")
	require.False(t, edited.ExemptOnly(nil).exemption().isExempt("kept"), "after all rules have changed")
}

func TestOriginalScopeKeepsItsLabel(t *testing.T) {
	ci := editorToken(t, "ci", "shop", `{ns=~"a|b"}`)
	reader := editorToken(t, "reader", "shop", `({ns=~"a|b"} or {ns="x"})`)
	reader.Role = Read
	before := withTeams(t, nil, ci)
	stored := OwnerOf(requestOf(t, before, "ci", ""))
	before.SetStoredOwners([]*Owner{stored})
	resultOf := func(a *Authenticator, o *Owner) labels.Labels {
		access, err := a.AccessOf(o)
		require.NoError(t, err)
		return access.resultLabels
	}
	for _, added := range []string{`{ns=~"c|d"}`, `{env="dev"}`, `({ns=~"a|b"} or {ns="c"})`} {
		a, err := New(&Options{Tokens: []Token{ci, reader, editorToken(t, "added", "shop", added)}, Previous: before, TenantLabel: "tenant"})
		require.NoError(t, err)
		reads := func(token string, ls labels.Labels) bool { return scope.Of(requestOf(t, a, token, "")).Matches(ls) }
		old := resultOf(a, stored)
		require.Equal(t, `{strandline_team="shop"}`, old.String(), "after adding %s", added)
		require.True(t, reads("ci", old) && reads("reader", old), "the members still read the result after adding %s", added)
		require.False(t, reads("added", old), "whether %s reads the result of ci", added)
		other := resultOf(a, OwnerOf(requestOf(t, a, "added", "")))
		require.True(t, reads("added", other), "whether %s reads its result", added)
		require.False(t, reads("ci", other), "whether ci reads the result of %s", added)
	}
}

func TestRenamedValuesOfReleasedRules(t *testing.T) {
	ci := editorToken(t, "ci", "shop", `{ns=~"a|b"}`)
	released := &Owner{Author: Author{Name: "ci", Team: "shop"}, Scope: `{ns=~"a|b"}`}
	before := withTeams(t, nil, ci)
	before.SetStoredOwners([]*Owner{released})
	require.Empty(t, before.RenamedValues("shop"), "while the team has one scope")

	after, err := New(&Options{Tokens: []Token{ci, editorToken(t, "added", "shop", `{ns=~"c|d"}`)}, Previous: before})
	require.NoError(t, err)
	access, err := after.AccessOf(released)
	require.NoError(t, err)
	require.Equal(t, []string{"shop"}, after.DividedTeams())
	require.Equal(t, []string{access.ResultLabel()}, after.RenamedValues("shop"), "after an editor was added")

	after.SetStoredOwners([]*Owner{released, OwnerOf(requestOf(t, before, "ci", ""))})
	require.Empty(t, after.RenamedValues("shop"), "if another group was saved before the editor was added")
}
