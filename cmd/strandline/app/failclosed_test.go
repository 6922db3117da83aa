package app

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/config"
)

func TestReloadDoesNotOpenAccess(t *testing.T) {
	t.Parallel()
	tokens := "tokens:\n" + token("shop", "read", "team: shop")
	const teams = `teams: [{name: shop, scope: ['{namespace="shop"}']}]` + "\n"
	c := startCompany(t, teams+tokens)
	c.as("admin").write(`load{namespace="shop"} 1`, `load{namespace="pay"} 2`)
	for file, reason := range map[string]string{
		"":                                 "a reload never turns authentication off",
		"teams: [{name: shop}]\n" + tokens: "no longer has a scope",
		tokens:                             "no longer has a scope",
		teams + "tokens:\n" + token("shop", "read", ""): "no longer has a scope or a team",
	} {
		require.Contains(t, c.refuseReload(0, file), reason)
		c.as("unknown").expect(401, "GET", "/api/v1/query?query=load", "")
		c.as("shop").awaitResult("sum(load)", "{} 1")
	}

	c.reload(0, teams+"tokens:\n"+token("shop", "read", "scope: everything"))
	c.as("shop").awaitResult("sum(load)", "{} 3")
	c.reload(0, teams+tokens)
	c.reload(0, "teams: [{name: shop, scope: everything}]\n"+tokens)
	c.as("shop").awaitResult("sum(load)", "{} 3")
	require.NotContains(t, c.as("admin").get("/api/v1/notifications"), "has no scope")
}

func TestTeamWithoutScopeIsReported(t *testing.T) {
	t.Parallel()
	file := "teams: [{name: shop}, {name: pay}, {name: ops, scope: everything}]\ntokens:\n" + token("shop", "read", "team: shop") +
		token("pay", "read", `team: pay, scope: ['{namespace="pay"}']`) + token("ops", "read", "team: ops")
	settings, err := config.Load([]byte(file), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"team \"shop\" has no scope, so it has access to all series; add its scope, or confirm this with `scope: everything`"}, settings.Warnings())
	require.Contains(t, startCompany(t, file).as("admin").get("/api/v1/notifications"), `The team \"shop\" has no scope`)
}

func TestEverythingInAListIsRejected(t *testing.T) {
	t.Parallel()
	_, err := config.Load([]byte("teams: [{name: ops, scope: [everything]}]\ntokens:\n"+token("ops", "read", "team: ops")), nil)
	require.ErrorContains(t, err, "without brackets")
}

func TestEachPortHasItsOwnInsecureSetting(t *testing.T) {
	t.Parallel()
	check := func(settings string) error {
		const node = "listen: 0.0.0.0:9595\ncluster-node: n1\ncluster-peers: n1=192.0.2.1:9701\n"
		c, err := config.Load([]byte(node+settings), map[string]string{"data": t.TempDir()})
		require.NoError(t, err)
		return Check(c)
	}

	err := check("insecure: true")
	require.ErrorIs(t, err, errOpenCluster)
	require.NotErrorIs(t, err, server.ErrOpenListener)

	err = check("cluster-insecure: true")
	require.ErrorIs(t, err, server.ErrOpenListener)
	require.NotErrorIs(t, err, errOpenCluster)

	require.NoError(t, check("insecure: true\ncluster-insecure: true"))
}
