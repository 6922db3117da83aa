package dashboards

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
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

func TestSharingWithAllTeams(t *testing.T) {
	f := newFixture(t)
	f.write("file.yaml", "title: File")
	admin := f.as(auth.Admin, "", "")
	shop := f.as(auth.Editor, "shop", `{a="1"}`)
	guest := f.as(auth.Read, "", `{a="2"}`)
	storedTitles := func(f *fixture) (titles []string) {
		for _, e := range f.ask(200, "GET", "?all_teams=true", "").Data.Dashboards {
			if e.Source == fromStore {
				titles = append(titles, fmt.Sprint(e.Title, " ", e.Team, " ", e.Shared))
			}
		}
		return titles
	}
	shopVersion := shop.ask(200, "PUT", "/d", "title: Shop").Data.Version
	version := admin.ask(200, "PUT", "/d", "title: Fleet").Data.Version
	require.Equal(t, []string{"Fleet  false", "Shop shop false"}, storedTitles(admin))
	require.Equal(t, []string{"Shop shop false"}, storedTitles(shop))
	shop.ask(403, "GET", "/d?team=", "")
	shop.ask(200, "GET", "/file?team=", "")
	shop.ask(403, "PUT", "/d?shared=true&version="+shopVersion, "title: Shop")

	version = admin.ask(200, "PUT", "/d?shared=true&version="+version, "title: Fleet").Data.Version
	version = admin.ask(200, "PUT", "/d?version="+version, "title: Fleet 2").Data.Version
	require.Equal(t, []string{"Shop shop false", "Fleet 2  true"}, storedTitles(shop))
	require.Equal(t, "Fleet 2", shop.ask(200, "GET", "/d?team=", "").Data.Dashboard.Title)
	require.Equal(t, "Fleet 2", guest.ask(200, "GET", "/d?team=", "").Data.Dashboard.Title)
	require.Equal(t, "Shop", shop.ask(200, "GET", "/d", "").Data.Dashboard.Title)
	shop.ask(403, "PUT", "/d?team=&version="+version, "title: Mine")
	shop.request(403, "GET", historyPath+"?team=&dashboard=d", "")
	guest.ask(403, "GET", "/d?team=shop", "")

	admin.ask(200, "PUT", "/d?team=shop&shared=true&version="+shopVersion, "title: Shop")
	admin.ask(200, "PUT", "/d?shared=false&version="+version, "title: Fleet 2")
	require.Equal(t, []string{"Shop shop true"}, storedTitles(guest))

	// An earlier release deletes the dashboard, but not its mark.
	deletion := model.Change{Key: teamPrefix + prefix + "shop/d", Delete: true}
	require.NoError(t, f.store.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{deletion}}))
	shop.ask(200, "PUT", "/d", "title: Private")
	require.Empty(t, storedTitles(guest))
	guest.ask(403, "GET", "/d?team=shop", "")
}

func TestAdminListsDeletedDashboardsOfAllTeams(t *testing.T) {
	f := newFixture(t)
	admin := f.as(auth.Admin, "", "")
	shop := f.as(auth.Editor, "shop", `{a="1"}`)
	for title, owner := range map[string]*fixture{"Fleet": admin, "Shop": shop, "Bank": f.as(auth.Editor, "bank/eu", "")} {
		owner.ask(200, "PUT", "/d", "title: "+title)
		owner.ask(200, "DELETE", "/d", "")
	}
	deleted := func(f *fixture) (list []string) {
		for _, v := range f.request(200, "GET", historyPath+"?all_teams=true", "").Data.Versions {
			list = append(list, v.Title+" "+v.Team)
		}
		return list
	}

	require.ElementsMatch(t, []string{"Fleet ", "Shop shop", "Bank bank/eu"}, deleted(admin))
	require.ElementsMatch(t, deleted(admin), deleted(f.as(auth.Admin, "shop", "")))
	require.Equal(t, []string{"Fleet"}, admin.pastTitles(""))
	require.Equal(t, []string{"Shop shop"}, deleted(shop))
	require.Equal(t, []string{"Shop shop"}, deleted(f.as(auth.Admin, "shop", `{a="1"}`)))
}

func TestRestoreKeepsSharing(t *testing.T) {
	f := newFixture(t)
	admin := f.as(auth.Admin, "", "")
	shop := f.as(auth.Editor, "shop", `{a="1"}`)
	guest := f.as(auth.Read, "", `{a="2"}`)
	deleteShop := func() (wasShared bool) {
		shop.ask(200, "DELETE", "/d", "")
		guest.ask(403, "GET", "/d?team=shop", "")
		return shop.request(200, "GET", historyPath, "").Data.Versions[0].Shared
	}

	shop.ask(403, "PUT", "/d?shared=true", "title: Shop")
	admin.ask(200, "PUT", "/d?team=shop&shared=true", "title: Shop")
	require.True(t, deleteShop())
	f.as(auth.Editor, "bank", "").ask(403, "PUT", "/d?shared=true", "title: Bank")
	version := shop.ask(200, "PUT", "/d?shared=true", "title: Shop").Data.Version
	guest.ask(200, "GET", "/d?team=shop", "")
	shop.ask(403, "PUT", "/d?shared=false&version="+version, "title: Shop")

	// The earlier versions were shared, but the last decision of an admin counts.
	admin.ask(200, "PUT", "/d?team=shop&shared=false&version="+version, "title: Private")
	shop.ask(403, "PUT", "/d?shared=true", "title: Private")
	require.False(t, deleteShop())
	shop.ask(403, "PUT", "/d?shared=true", "title: Private")
}
