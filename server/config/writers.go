package config

import (
	"slices"

	"github.com/strandline-db/strandline/server/auth"
)

const noWriterWarning = "no user, token or mapping has the role write or admin, and nothing is scraped, " +
	"so the server cannot receive samples; add a token with role: write"

// cannotReceiveSamples reports whether authentication rejects every sender, and the server fetches no samples itself.
func (c *Config) cannotReceiveSamples() bool {
	var roles []auth.Role
	for _, u := range c.Users {
		roles = append(roles, u.Role)
	}
	for _, entry := range c.tokenEntries {
		roles = append(roles, entry.token.Role)
	}

	mappings := slices.Clone(c.ClientCertificates)
	for _, p := range c.OIDCProviders {
		mappings = append(mappings, p.Mappings...)
	}
	for _, m := range mappings {
		roles = append(roles, m.Role)
	}

	canWrite := len(roles) == 0 || slices.ContainsFunc(roles, func(r auth.Role) bool { return r.Allows(auth.Write) })
	scrapes := len(c.ScrapeTargets) > 0 || c.ScrapeConfig != "" || c.ConfigFile != "" || c.Kubernetes.Enabled()
	return !canWrite && !scrapes && len(c.Kafka.Brokers) == 0
}
