package app

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

func TestReloadDoesNotOpenAccess(t *testing.T) {
	t.Parallel()
	tokens := "tokens:\n" + token("shop", "read", "team: shop")
	const teams = `teams: [{name: shop, scope: ['{namespace="shop"}']}]` + "\n"
	c := startCompany(t, teams+tokens)
	c.as("admin").write(`load{namespace="shop"} 1`, `load{namespace="pay"} 2`)
	for file, reason := range map[string]string{
		"":                                 "a reload never turns authentication off",
		"teams: [{name: shop}]\n" + tokens: "which has no scope",
		tokens:                             "which has no scope",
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
}

func TestTeamWithoutScopeIsRejected(t *testing.T) {
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	require.NoError(t, err)
	pem := filepath.Join(t.TempDir(), "unused.pem")
	tls := fmt.Sprintf("tls-cert: %q\ntls-key: %[1]q\ntls-client-ca: %[1]q\n", pem)

	for _, credential := range []string{
		"tokens: [{name: a, sha256: " + strings.Repeat("ab", 32) + ", MEMBER}]",
		"users: [{name: a, password-hash: '" + string(hash) + "', MEMBER}]",
		"oidc-providers: [{issuer: 'https://id.example', audiences: [a], mappings: [{group: a, MEMBER}]}]",
		tls + "client-certificates: [{subject: a, MEMBER}]",
	} {
		load := func(teams, scope string) error {
			_, err := config.Load([]byte(teams+"\n"+strings.Replace(credential, "MEMBER", "role: read, team: shop"+scope, 1)), nil)
			return err
		}

		for _, teams := range []string{"", "teams: [{name: shop}]"} {
			require.ErrorContains(t, load(teams, ""), `the team "shop", which has no scope`, credential)
			require.NoError(t, load(teams, ", scope: everything"), credential)
			require.NoError(t, load(teams, `, scope: ['{namespace="shop"}']`), credential)
		}
		require.NoError(t, load("teams: [{name: shop, scope: everything}]", ""), credential)
		require.NoError(t, load(`teams: [{name: shop, scope: ['{namespace="shop"}']}]`, ""), credential)
	}
}

func TestForeignHostIsRejectedByDefault(t *testing.T) {
	t.Parallel()
	listen := testport.Addr(t)
	s := startEmbedded(t, embeddedConfig(t, t.TempDir(), "listen", listen))
	status := func(host string) int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listen+"/api/v1/labels", nil)
		require.NoError(t, err)
		req.Host = host

		res, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		return res.StatusCode
	}
	machine, err := os.Hostname()
	require.NoError(t, err)

	require.Equal(t, http.StatusMisdirectedRequest, status("program.example"))
	require.Equal(t, http.StatusOK, status(machine))

	// The handler is behind the sign-in of the program.
	w := serveRequest(s.Handler("/"), "POST", "https://program.example/api/v1/import", "m 1", "Origin", "https://program.example")
	require.Equal(t, http.StatusNoContent, w.Code, w.Body.String())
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
		_, err = Check(c)
		return err
	}

	err := check("insecure: true")
	require.ErrorIs(t, err, errOpenCluster)
	require.NotErrorIs(t, err, server.ErrOpenListener)

	err = check("cluster-insecure: true")
	require.ErrorIs(t, err, server.ErrOpenListener)
	require.NotErrorIs(t, err, errOpenCluster)

	require.NoError(t, check("insecure: true\ncluster-insecure: true"))
}
