package app

import (
	"context"
	"errors"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// apiFeature adds the settings, the scrape targets and the administration to the Prometheus API.
type apiFeature struct {
	wiring.API
	env       *environment
	collector *collectorFeature
	admin     *adminFeature
	standby   *standbyFeature
}

// Start implements wiring.Feature.
func (f *apiFeature) Start(c *wiring.Core) error {
	env := f.env
	consistency, err := topology.ParseLevel(env.cfg.Consistency)
	if err != nil {
		return err
	}

	f.Options = api.Options{
		MaxResponseBytes: int(env.cfg.QueryMaxResponseBytes),
		Consistency:      consistency,
		Scraper:          f.collector.service.Scraper(),
		Reloads:          env.reloads.last,
		Config:           func() string { return env.reportedSettings(c.DB).YAML() },
		Flags: func() map[string]string {
			return withRecordedRetention(env.reportedSettings(c.DB).Values(), env.currentSettings(), c.DB.Retention())
		},

		PendingDeletes: func() (int, int) { return c.DB.Stats().Deletes, engine.MaxPendingDeletes },
		Delete:         func(ctx context.Context, d *api.Deletion) error { return f.deleteSeries(ctx, c, d) },
		TryDelete:      f.admin.PreviewDelete,
		Purge:          f.admin.Purge,
		Snapshot:       f.admin.Snapshot,
	}
	return f.API.Start(c)
}

// deleteSeries is api.Options.Delete.
func (f *apiFeature) deleteSeries(ctx context.Context, c *wiring.Core, d *api.Deletion) error {
	err := c.Pushes.RemoveSeries(ctx, d.Selectors, d.MinT, d.MaxT)
	if errors.Is(err, model.ErrReadOnly) { // A deletion can be the remedy for a full disk.
		f.env.log.Warn("deleted series remain in their push groups; delete them again when writes are possible", "err", err)
	} else if err != nil {
		return err
	}

	deleted := narrowToStored(ctx, c.Stored, d)
	if err := f.standby.Delete(ctx, d, f.admin.Delete); err != nil {
		return err
	}

	if err := c.Rules.Backfills.RecordDeletion(context.WithoutCancel(ctx), deleted, d.MinT, d.MaxT); err != nil {
		f.env.log.Warn("failed to record a deletion; recomputing the history of rules will use the remaining samples", "err", err)
	}
	return nil
}
