package app

import (
	"slices"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// requiredLabels returns the labels on which access control or HA deduplication depends, with the reason.
func requiredLabels(c, initial *config.Config) map[string]string {
	required := map[string]string{}
	eachScope(c, func(team string, s *scope.Scope) {
		if team != "" {
			required[auth.TeamLabel] = "it separates the results of the rules of different teams"
		}
		for _, m := range slices.Concat(slices.Concat(s.Unions()...)...) {
			required[m.Name] = "the scope of a team, user, token or mapping depends on it"
		}
	})
	required[initial.TenantLabel] = "it is the tenant-label"
	required[initial.ReplicaLabel] = "it is the replica-label"
	delete(required, "")
	return required
}
