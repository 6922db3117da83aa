package app

import (
	"context"
	"errors"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// extendAPI is wiring.Extensions.API.
func (s *services) extendAPI(o *api.Options) {
	env, store := s.env, s.store
	o.MaxResponseBytes = int(env.cfg.QueryMaxResponseBytes)
	o.Config = func() string { return env.reportedSettings(store).YAML() }
	o.Flags = func() map[string]string {
		return withRecordedRetention(env.reportedSettings(store).Values(), env.reloads.current(), store.db.Retention())
	}
	o.Reloads = env.reloads.last
	o.Consistency = env.cfg.Consistency
	o.Node = env.cfg.ClusterNode
	o.Scraper = s.collector.Scraper()

	o.PendingDeletes = func() (int, int) { return store.db.Stats().Deletes, engine.MaxPendingDeletes }
	o.Delete = s.deleteSeries
	o.TryDelete = s.admin.PreviewDelete
	o.Purge = s.admin.Purge
	o.Snapshot = s.admin.Snapshot

	if c := store.cluster; c != nil {
		o.Sync = func(ctx context.Context, w api.Freshness) (context.Context, time.Duration, error) {
			level, err := cluster.ParseLevel(w.Level)
			if err != nil {
				return ctx, 0, err
			}
			ctx, age, err := c.Sync(ctx, cluster.Wanted{Level: level, MaxStaleness: w.MaxStaleness, Applied: w.Applied, Partial: w.Partial,
				NoWarnings: w.NoWarnings, Metadata: w.Metadata})
			return ctx, age, classifySyncError(err)
		}
		o.Warnings = cluster.Warnings
		o.Age = cluster.Age
	}
}

// deleteSeries is api.Options.Delete.
func (s *services) deleteSeries(ctx context.Context, d *api.Deletion) error {
	err := s.Pushes.RemoveSeries(ctx, d.Selectors, d.MinT, d.MaxT)
	if errors.Is(err, model.ErrReadOnly) { // A deletion can be the remedy for a full disk.
		s.env.log.Warn("deleted series remain in their push groups; delete them again when writes are possible", "err", err)
	} else if err != nil {
		return err
	}

	deleted := narrowToStored(ctx, s.store.reader(), d)
	if err := s.standby.Delete(ctx, d, s.admin.Delete); err != nil {
		return err
	}

	if err := s.Rules.Backfills.RecordDeletion(context.WithoutCancel(ctx), deleted, d.MinT, d.MaxT); err != nil {
		s.env.log.Warn("failed to record a deletion; recomputing the history of rules will use the remaining samples", "err", err)
	}
	return nil
}

// classifySyncError reports a consistency token from another cluster as a client error.
func classifySyncError(err error) error {
	if errors.Is(err, cluster.ErrForeign) {
		return &query.Error{Kind: query.BadData, Err: err}
	}
	return err
}
