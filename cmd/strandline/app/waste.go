package app

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/waste"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/vfs"
)

// watchDrops applies the stored drops to the write path, starting before the first write during WAL replay.
func (f *frontend) watchDrops(ctx context.Context, db *engine.Starting) {
	store, err := db.Records(ctx)
	if err != nil {
		if ctx.Err() == nil {
			f.drops.Set(nil) // The storage has failed to open, and reports that to the writes that are waiting.
		}
		return
	}
	f.drops.Watch(ctx, store)
}

// syncMetadata waits until this cluster node has received all earlier records.
func (env *environment) syncMetadata(ctx context.Context) error {
	node := env.health.cluster.Load()
	if node == nil {
		return errors.New("the node is starting")
	}
	return assignCluster{node}.SyncMetadata(ctx)
}

// wasteFeature reports the cost and the use of metrics, and manages drops.
type wasteFeature struct {
	featureDefaults
	*waste.Service
	*api.WasteHandlers
}

func (f *wasteFeature) close() error {
	f.Close()
	return nil
}

// start must precede the first query. The features that it uses may start later, but before the first request.
func (f *wasteFeature) start(s *services) error {
	o := waste.Options{Storage: s.documents(), Query: s.query, FS: vfs.OS{}, File: filepath.Join(s.env.cfg.Data, "metric-usage.json"),
		Logger: s.env.log, Drops: s.front.drops, Reader: s.store.reader(), Appender: s.documents(),
		RuleAccess:         func(o *rules.Origin) (*auth.Access, error) { return s.rules.catalog.AccessOf(o) },
		OwnerAccess:        s.front.server.AccessOf,
		SubscriptionAccess: func(id string) *auth.Access { return s.rules.alerts.AccessOf(id) },
		Dashboards:         func(fn func(team, id string, text []byte)) error { return s.dashboards.Each(fn) },
		Subscriptions:      func(fn func(team, id, name, expr string)) { s.rules.alerts.EachQuery(fn) },
		Rules:              func() []rules.GroupSpec { return append(s.rules.catalog.Groups(), s.rules.catalog.InactiveGroups()...) },
	}
	if s.store.cluster != nil {
		o.Cluster = s.store.cluster
	}
	f.Service = waste.Open(o)
	f.WasteHandlers = s.api.NewWasteHandlers(f.Service, func() []*relabel.Config { return s.env.reloads.current().WriteRelabelConfigs })
	return nil
}

func (f *wasteFeature) startTasks(*services) (stop func()) { return background(f.MarkStaleSeries) }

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
