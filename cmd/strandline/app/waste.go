package app

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/waste"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// syncMetadata waits until this cluster node has received all earlier records.
func (env *environment) syncMetadata(ctx context.Context) error {
	node := env.health.cluster.Load()
	if node == nil {
		return errors.New("the node is starting")
	}
	return assignCluster{node}.SyncMetadata(ctx)
}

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

// extendWaste is wiring.Extensions.Waste.
func (s *services) extendWaste(o *waste.Options) {
	if s.store.cluster != nil {
		o.Cluster = s.store.cluster
		o.Warnings = cluster.Warnings
	}
}
