package app

import (
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const importPath = "/api/v1/import/prometheus"

// requireOtherTenant requires that a request is rejected because of its tenant.
func (m member) requireOtherTenant(status int, method, target, body string) {
	m.t.Helper()
	got, text := m.send(method, target, body)
	require.Equal(m.t, status, got, "%s %s: %s", method, target, text)
	require.Contains(m.t, text, "tenant-label is not set")
}

func TestOnlyFirstTenantIsServed(t *testing.T) {
	c := startCompany(t, "tokens:\n"+token("reader", "read", ""))
	admin := c.as("admin")
	a, b := admin.in("a"), admin.in("b")

	// Only a permitted write makes a tenant the first.
	require.Empty(t, b.query("m"))
	c.as("reader").in("b").expect(403, "POST", importPath, "m 999\n")
	c.as("unknown").in("b").expect(401, "POST", importPath, "m 999\n")
	admin.in("a|b").expect(400, "POST", importPath, "m 999\n")
	b.get("/api/v1/import/limit")

	a.write("m 10")
	for _, path := range []string{importPath, "/api/v1/write", "/write", "/v1/metrics", "/metrics/job/j"} {
		b.requireOtherTenant(503, "POST", path, "m 999\n")
	}
	require.Contains(t, admin.get("/metrics"), `strandline_write_requests_total{credential="admin",outcome="other_tenant"} 5`)

	for _, other := range []member{b, admin.in("a|b")} {
		for _, target := range []string{"/api/v1/query?query=m", "/api/v1/export?match[]=m", "/api/v1/live/sse?query=m", "/config/v1/rules"} {
			other.requireOtherTenant(403, "GET", target, "")
		}
		other.requireOtherTenant(403, "POST", "/api/v1/admin/tsdb/delete_series?match[]=m", "")
	}

	admin.write("without_header 1")
	for _, reader := range []member{a, admin} {
		require.Equal(t, []string{`{__name__="m"} 10`}, reader.query("m"))
	}
}

func TestFirstTenantSurvivesRestartUntilReset(t *testing.T) {
	dir := t.TempDir()
	write := func(s *Server, tenant string) int {
		return serveRequest(s.Handler(""), "POST", importPath, "m 1\n", "THANOS-TENANT", tenant).Code
	}
	s := startEmbedded(t, embeddedConfig(t, dir))
	require.Equal(t, 204, write(s, "prdo"))
	require.NoError(t, s.Close())

	s = startEmbedded(t, embeddedConfig(t, dir))
	require.Equal(t, 503, write(s, "prod"))
	require.Equal(t, 204, serveRequest(s.Handler(""), "DELETE", "/api/v1/admin/first_tenant", "").Code)
	require.Equal(t, 204, write(s, "prod"))
	require.Equal(t, 503, write(s, "prdo"))
	require.NoError(t, s.Close())

	s = startEmbedded(t, embeddedConfig(t, dir, "tenant-label", "tenant"))
	require.Equal(t, 204, write(s, "dev"))
}

func TestTeamCannotClaimFirstTenantForOthers(t *testing.T) {
	c := startCompany(t, "tokens:\n"+token("shop", "admin", `team: shop, scope: ['{ns="shop"}']`)+token("bank", "admin", `team: bank, scope: ['{ns="bank"}']`))
	admin, shop := c.as("admin"), c.as("shop")

	shop.in("a").write("m 1")
	shop.in("b").requireOtherTenant(503, "POST", importPath, "m 2\n")
	admin.in("b").requireOtherTenant(403, "GET", "/api/v1/query?query=m", "")
	shop.expect(403, "DELETE", "/api/v1/admin/first_tenant", "")

	c.as("bank").in("b").write("m 3")
	admin.in("prod").write("m 4")
	shop.in("a").requireOtherTenant(503, "POST", importPath, "m 5\n")
	shop.in("prod").write("m 6")
}

func TestFirstTenantEndsLiveQueriesOfOthers(t *testing.T) {
	c := startCompany(t, "")
	req, err := http.NewRequest("GET", c.urls[0]+"/api/v1/live/sse?query=m", nil)
	require.NoError(t, err)
	req.Header.Set("X-Scope-OrgID", "b")
	res, err := (&http.Client{Timeout: time.Minute}).Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	require.Equal(t, 200, res.StatusCode)

	c.as("").in("a").write("m 1")
	_, err = io.ReadAll(res.Body)
	require.NoError(t, err, "the server must end the stream")
}

//tier:long
func TestNodesAgreeOnFirstTenant(t *testing.T) {
	c := startCompany(t, "", "", "")
	tenants := []string{"a", "b", "c"}
	for node := range tenants {
		c.as("").on(node).in("reader").get("/api/v1/labels") // until the nodes have compared their settings
	}

	statuses := make([]int, len(tenants))
	var writes sync.WaitGroup
	for node, tenant := range tenants {
		writes.Go(func() { statuses[node], _ = c.as("").on(node).in(tenant).send("POST", importPath, "m 1\n") })
	}
	writes.Wait()
	require.ElementsMatch(t, []int{204, 503, 503}, statuses)

	for node := range tenants {
		for i, tenant := range tenants {
			if m := c.as("").on(node).in(tenant); statuses[i] == 204 {
				m.write("m 1")
			} else {
				m.requireOtherTenant(503, "POST", importPath, "m 2\n")
			}
		}
	}
}

//tier:long
func TestStandbyHasFirstTenantOfPrimary(t *testing.T) {
	t.Parallel()
	p := newStandbyPair(t)
	c := &company{t: t, urls: []string{p.first.start().url, p.second.start().url}}
	p.first.awaitCopy(p.second)
	primary, standby := c.as(fixtureToken), c.as(fixtureToken).on(1)

	require.Contains(t, standby.in("b").expect(503, "POST", importPath, "m 999\n"), "is a standby")
	require.Contains(t, standby.expect(503, "DELETE", "/api/v1/admin/first_tenant", ""), "is a standby")
	standby.in("a").get("/api/v1/labels")

	primary.in("a").write("m 10")
	c.until("the standby to reject the other tenant", func() (bool, any) {
		status, text := standby.in("b").send("GET", "/api/v1/labels", "")
		return status == 403, text
	})
}
