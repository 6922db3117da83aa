package app

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/wal/clock"
)

// standbyFeature maintains the role of this server, and serves its routes.
type standbyFeature struct {
	wiring.FeatureDefaults
	*standby.Service
	env       *environment
	collector *collectorFeature

	compared struct { // the inputs of the last call of SetSettings
		sync.Mutex
		loaded    *settings
		retention engine.RetentionSettings
	}
}

// Start implements wiring.Feature. The collector and the rules start later, but before the Service runs.
func (f *standbyFeature) Start(c *wiring.Core) (err error) {
	env := f.env
	f.Service, err = standby.New(context.Background(), standby.Options{
		Settings:   env.cfg.Standby,
		Node:       c.Node,
		DB:         c.DB,
		Reader:     c.Stored,
		Budget:     env.budget,
		Ingest:     c.Ingest,
		Dial:       env.dial,
		Observing:  func(next ingest.Appender) ingest.Appender { return c.Arrivals.Observing(next) },
		Targets:    func(ctx context.Context) ([]labels.Labels, error) { return f.scrapedTargets(ctx, c) },
		RuleGroups: func() []rules.GroupSpec { return c.Rules.Catalog.Groups() },
		Promoted:   func(missingSince time.Time) { c.Outages.Record(missingSince, c.Node.Now()) },
		Logger:     env.log,
		Registerer: env.reg,
	})
	if err != nil {
		return err
	}

	env.role.service.Store(f.Service)
	return nil
}

// StartTasks implements wiring.Feature.
func (f *standbyFeature) StartTasks(c *wiring.Core) (stop func()) {
	return wiring.Background(f.Run, func(ctx context.Context) { f.followRetention(ctx, c.DB) })
}

// Reload implements wiring.Feature.
func (f *standbyFeature) Reload(c *wiring.Core) {
	if !f.env.role.hasPeer {
		return
	}

	f.compared.Lock()
	defer f.compared.Unlock()
	f.compared.loaded = f.env.settings
	f.setSettingsLocked(c.DB)
}

// followRetention updates the compared settings when the recorded retention policy changes. A new cluster records it only after
// its nodes have started.
func (f *standbyFeature) followRetention(ctx context.Context, db *engine.DB) {
	for f.env.role.hasPeer && clock.Sleep(ctx, clock.Real{}, time.Second) {
		f.compared.Lock()
		if f.compared.loaded != nil && !reflect.DeepEqual(f.compared.retention, db.Retention()) {
			f.setSettingsLocked(db)
		}
		f.compared.Unlock()
	}
}

func (f *standbyFeature) setSettingsLocked(db *engine.DB) {
	f.compared.retention = db.Retention()
	f.SetSettings(pairSettings(f.compared.loaded, f.env.cfg, f.compared.retention))
}

// scrapedTargets is standby.Options.Targets.
func (f *standbyFeature) scrapedTargets(ctx context.Context, c *wiring.Core) (list []labels.Labels, _ error) {
	targets, err := f.collector.service.Scraper().Targets(ctx, api.TargetQuery{Active: true})
	if err != nil {
		return nil, err
	}

	for _, target := range targets.Active {
		list = append(list, target.Labels)
	}
	if f.env.cfg.SelfScrapeInterval > 0 { // Both sides can listen on the same address.
		list = append(list, c.Target())
	}
	return list, nil
}
