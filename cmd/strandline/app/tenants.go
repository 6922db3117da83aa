package app

import (
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/tenants"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// tenantFeature measures the usage of tenants and teams, and shares their rate limits between nodes.
type tenantFeature struct {
	featureDefaults
	*tenants.Service
}

func (f *tenantFeature) start(s *services) error {
	f.Service = &tenants.Service{Label: s.env.cfg.TenantLabel, Storage: s.store.db, Quotas: s.HTTP.Quotas(), Logger: s.env.log}
	if s.store.cluster != nil {
		f.Cluster = s.store.cluster
	}
	f.SetTeams(teamsOf(s.HTTP.Authenticator()))
	s.env.reg.MustRegister(f.Service)
	return nil
}

func (f *tenantFeature) startTasks(s *services) (stop func()) {
	if s.store.cluster == nil {
		return wiring.Background(f.Measure)
	}
	return wiring.Background(f.Measure, f.ShareRates)
}

func (f *tenantFeature) reload(s *services, _ *settings) {
	f.SetTeams(teamsOf(s.HTTP.Authenticator()))
}

// teamsOf returns the selectors of each team's series. a may be nil.
func teamsOf(a *auth.Authenticator) tenants.Teams {
	if a == nil {
		return tenants.Teams{}
	}
	return a.TeamScopes()
}

// eachScope calls add with each scope of a team or a credential. The team or the scope can be missing.
func eachScope(c *config.Config, add func(team string, s *scope.Scope)) {
	for _, t := range c.Teams {
		add(t.Name, t.Scope)
		add(t.Name, t.AlsoReads)
	}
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
