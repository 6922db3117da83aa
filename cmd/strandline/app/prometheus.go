package app

import (
	"context"
	"errors"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
)

// prometheusFeature serves the Prometheus HTTP API.
type prometheusFeature struct {
	featureDefaults
	*api.API
}

func (f *prometheusFeature) start(s *services) error {
	o := apiOptions(s.env, s.store)
	o.Routes = s.front.server.Routes()
	o.Notifications = s.notifications
	o.Scraper = s.collector.Scraper()
	o.PendingDeletes = func() (int, int) { return s.store.db.Stats().Deletes, engine.MaxPendingDeletes }
	// The rules start later, but before the first request.
	o.InView = func(ctx context.Context, p api.Params) (context.Context, string, []string, error) {
		return s.rules.previews.InView(ctx, p)
	}
	o.Delete = func(ctx context.Context, d *api.Deletion) error {
		deleted := narrowToStored(ctx, s.store.reader(), d)
		if err := s.standby.Delete(ctx, d, s.admin.Delete); err != nil {
			return err
		}
		if err := s.rules.backfills.RecordDeletion(context.WithoutCancel(ctx), deleted, d.MinT, d.MaxT); err != nil {
			s.env.log.Warn("failed to record a deletion; recomputing the history of rules will use the remaining samples", "err", err)
		}
		return nil
	}
	o.TryDelete = s.admin.PreviewDelete
	o.Purge = s.admin.Purge
	o.Snapshot = s.admin.Snapshot
	f.API = api.New(s.reader, s.query, o)
	return nil
}

func (f *prometheusFeature) reload(s *services, c *settings) { s.query.SetSubqueryStep(c.RuleInterval) }

func (f *prometheusFeature) close() error { return f.Close() }

func apiOptions(env *environment, store *storage) *api.Options {
	o := &api.Options{
		Clock:            env.clock(),
		MaxResponseBytes: int(env.cfg.QueryMaxResponseBytes),
		Version:          buildInfo(env.version),
		Config:           func() string { return env.reportedSettings(store).YAML() },
		Flags: func() map[string]string {
			return withRecordedRetention(env.reportedSettings(store).Values(), env.reloads.current(), store.db.Retention())
		},
		Reloads:           env.reloads.last,
		CurrentRetention:  func() string { return retention(store.db.Retention()) },
		ExternalLabels:    env.externalLabels,
		DownsampledBefore: store.db.DownsampledBefore,
		Corruptions:       store.db.Stats().Log.Damaged,
		Replayed:          store.db.Stats().Log.Segments,
		Blocks:            store.blocks,
		Gatherer:          env.reg,
		Consistency:       env.cfg.Consistency,
		Node:              env.cfg.ClusterNode,
		Budget:            env.budget,
		Logger:            env.log,
	}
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
	return o
}

// classifySyncError reports a consistency token from another cluster as a client error.
func classifySyncError(err error) error {
	if errors.Is(err, cluster.ErrForeign) {
		return &query.Error{Kind: query.BadData, Err: err}
	}
	return err
}
