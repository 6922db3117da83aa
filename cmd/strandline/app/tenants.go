package app

import (
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/tenants"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func newTenants(env *environment, front *frontend, store *storage) *tenants.Service {
	t := &tenants.Service{Label: env.cfg.TenantLabel, Storage: store.db, Quotas: front.server.Quotas(), Logger: env.log}
	if store.cluster != nil {
		t.Cluster = store.cluster
	}
	t.SetTeams(teamsOf(env.cfg))
	env.reg.MustRegister(t)
	return t
}

// teamsOf returns the selectors in the scopes of each team's credentials.
func teamsOf(c *config.Config) tenants.Teams {
	teams, seen := tenants.Teams{}, map[[2]string]bool{}
	eachScope(c, func(team string, s *scope.Scope) {
		if key := [2]string{team, s.String()}; team != "" && s != nil && !seen[key] {
			teams[team], seen[key] = append(teams[team], slices.Concat(s.Unions()...)...), true // A credential has one union.
		}
	})
	return teams
}

// eachScope calls add with the team and the scope of each credential. Either can be missing.
func eachScope(c *config.Config, add func(team string, s *scope.Scope)) {
	for _, u := range c.Users {
		add(u.Team, u.Scope)
	}
	for _, t := range c.Tokens {
		add(t.Team, t.Scope)
	}
	mappings := c.ClientCertificates
	for _, p := range c.OIDCProviders {
		mappings = slices.Concat(mappings, p.Mappings)
	}
	for _, m := range mappings {
		add(m.Team, m.Scope)
	}
}

// tenantSampleLimits returns the maximum number of samples per second by tenant.
func tenantSampleLimits(c *config.Config) map[string]float64 {
	limits := map[string]float64{}
	for _, l := range c.TenantLimits {
		if l.Samples > 0 {
			limits[l.Tenant] = l.Samples
		}
	}
	return limits
}
