package dashboards

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// as returns the fixture for another caller.
func (f fixture) as(role auth.Role, team, scopeText string) *fixture {
	s, err := scope.FromString(scopeText)
	require.NoError(f, err)
	f.caller = auth.Identity{Role: role, Team: team, Scope: s}
	return &f
}

func TestTeamsHaveSeparateDashboards(t *testing.T) {
	f := newFixture(t)
	f.write("shared.yaml", "title: Shared")
	f.ask(200, "PUT", "/d", "title: No team")
	shop, nested := f.as(auth.Editor, "shop", `{a="1"}`), f.as(auth.Editor, "shop/d", "")
	version := shop.ask(200, "PUT", "/d", "title: Old").Data.Version
	shop.ask(200, "PUT", "/d?version="+version, "title: Shop")

	for _, other := range []*fixture{nested, f.as(auth.Admin, "sho", `{a="1"}`), f.as(auth.Read, "", `{a="1"}`)} {
		other.wantListed("shared", "file: Shared")
		other.wantListed("d")
		other.ask(404, "GET", "/d", "")
		other.ask(403, "GET", "/d?team=shop", "")
		require.Empty(t, other.pastTitles("?dashboard=d"))
		other.request(404, "GET", historyPath+"?dashboard=d&version="+version, "")
	}
	nested.ask(404, "DELETE", "/d", "")
	nested.request(404, "DELETE", historyPath+"?dashboard=d", "")
	nested.ask(403, "GET", "/d?team=", "")
	nested.ask(200, "PUT", "/d", "title: Nested")
	f.as(auth.Admin, "", `{a="1"}`).ask(403, "PUT", "/d", "title: Scoped")

	shop.wantListed("d", "stored: Shop")
	require.Equal(t, []string{"Old"}, shop.pastTitles("?dashboard=d"))
	f.wantListed("d", "stored: No team")
	require.Equal(t, "Shop", f.as(auth.Admin, "", "").ask(200, "GET", "/d?team=shop", "").Data.Dashboard.Title)
	require.Equal(t, "No team", f.as(auth.Admin, "shop", "").ask(200, "GET", "/d?team=", "").Data.Dashboard.Title)
	require.Len(t, f.store.Records(prefix), 1, "earlier releases list these records")
	require.Empty(t, f.store.Records(historyPrefix))
}

func TestTeamsHaveSeparateLimits(t *testing.T) {
	f := newFixture(t)
	shop := f.as(auth.Editor, "shop", "")
	for i := range maxStored {
		shop.ask(200, "PUT", fmt.Sprint("/d", i), "title: T")
	}
	shop.ask(422, "PUT", "/more", "title: T")
	f.as(auth.Editor, "bank", "").ask(200, "PUT", "/more", "title: T")
	f.ask(200, "PUT", "/more", "title: T")
}
