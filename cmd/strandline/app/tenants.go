package app

import (
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/tenants"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// tenantFeature measures the usage of tenants and teams, and shares their rate limits between nodes.
type tenantFeature struct {
	wiring.FeatureDefaults
	*tenants.Service
	env *environment
}

// Start implements wiring.Feature.
func (f *tenantFeature) Start(c *wiring.Core) error {
	f.Service = &tenants.Service{Label: f.env.cfg.TenantLabel, Storage: c.DB, Node: c.Node, Quotas: c.HTTP.Quotas(), Logger: f.env.log}
	f.SetTeams(teamsOf(c.HTTP.Authenticator()))
	f.env.reg.MustRegister(f.Service)
	return nil
}

// StartTasks implements wiring.Feature.
func (f *tenantFeature) StartTasks(c *wiring.Core) (stop func()) {
	if !topology.InCluster(c.Node) {
		return wiring.Background(f.Measure)
	}
	return wiring.Background(f.Measure, f.ShareRates)
}

// Reload implements wiring.Feature.
func (f *tenantFeature) Reload(c *wiring.Core) { f.SetTeams(teamsOf(c.HTTP.Authenticator())) }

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
