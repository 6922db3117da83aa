package app

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/alerts"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/wal/clock"
)

// standbyWarning accompanies the rules and alerts that a standby lists.
const standbyWarning = "this server is a standby, so it evaluates only the built-in alerts about itself; query its primary for the state of other rules"

// standbyFeature maintains the role of this server, and serves its routes. Its service starts before the collector and
// all features, because they depend on the role.
type standbyFeature struct {
	featureDefaults
	*standby.Service

	compared struct { // the inputs of the last call of SetSettings
		sync.Mutex
		loaded    *settings
		retention engine.RetentionSettings
	}
}

func (f *standbyFeature) startTasks(s *services) (stop func()) {
	return wiring.Background(f.Run, func(ctx context.Context) { f.followRetention(ctx, s) })
}

func (f *standbyFeature) reload(s *services, c *settings) {
	if !s.front.gate.hasPeer {
		return
	}
	f.compared.Lock()
	defer f.compared.Unlock()
	f.compared.loaded = c
	f.setSettingsLocked(s)
}

// followRetention updates the compared settings when the recorded retention policy changes. A new cluster records it only after
// its nodes have started.
func (f *standbyFeature) followRetention(ctx context.Context, s *services) {
	for s.front.gate.hasPeer && clock.Sleep(ctx, clock.Real{}, time.Second) {
		f.compared.Lock()
		if f.compared.loaded != nil && !reflect.DeepEqual(f.compared.retention, s.store.db.Retention()) {
			f.setSettingsLocked(s)
		}
		f.compared.Unlock()
	}
}

func (f *standbyFeature) setSettingsLocked(s *services) {
	f.compared.retention = s.store.db.Retention()
	f.SetSettings(pairSettings(f.compared.loaded, s.env.cfg, f.compared.retention))
}

// callActive returns the result of standby.Service.Active on a node.
var callActive = httpjson.Call[httpjson.NoQuery, bool]{Path: "/standby/active", Timeout: time.Second}

// Calls implements wiring.Service.
func (f *standbyFeature) Calls() []httpjson.CallHandler {
	return []httpjson.CallHandler{callActive.Handle(func(context.Context, httpjson.NoQuery) (bool, error) { return f.Active(), nil })}
}

// othersActive is standby.Options.OthersActive.
func (s *storage) othersActive(ctx context.Context) bool {
	if s.cluster == nil {
		return false
	}
	active, _ := callActive.OnOthers(ctx, s.cluster, httpjson.NoQuery{}) // A node that fails counts as inactive.
	return slices.Contains(slices.Collect(maps.Values(active)), true)
}

func (s *services) startStandby() (err error) {
	env := s.env
	o := standby.Options{
		Settings:     env.cfg.Standby,
		DB:           s.store.db,
		Reader:       s.store.reader(),
		Budget:       env.budget,
		Ingest:       s.Ingest,
		Dial:         env.dial,
		Leads:        func() bool { return true },
		OthersActive: s.store.othersActive,
		Sync:         func(context.Context) error { return nil },
		Observing:    func(next ingest.Appender) ingest.Appender { return s.Arrivals.Observing(next) },
		Targets:      s.scrapedTargets,
		RuleGroups:   func() []rules.GroupSpec { return s.Rules.Catalog.Groups() },
		Promoted:     func(missingSince time.Time) { s.Outages.Record(missingSince, env.clock().Now()) },
		Now:          env.clock().Now,
		Logger:       env.log,
		Registerer:   env.reg,
	}
	if node := s.store.cluster; node != nil {
		o.Leads = node.LeadsMetadata
		o.Sync = assignCluster{node}.SyncMetadata
	}
	if s.standby.Service, err = standby.New(context.Background(), o); err != nil {
		return err
	}
	s.front.gate.role.Store(s.standby.Service)
	return nil
}

// scrapedTargets is standby.Options.Targets.
func (s *services) scrapedTargets(ctx context.Context) (list []labels.Labels, _ error) {
	targets, err := s.collector.Scraper().Targets(ctx, api.TargetQuery{Active: true})
	if err != nil {
		return nil, err
	}
	for _, target := range targets.Active {
		list = append(list, target.Labels)
	}
	if s.env.cfg.SelfScrapeInterval > 0 { // Both sides can listen on the same address.
		list = append(list, s.Target())
	}
	return list, nil
}

// writeGate rejects the writes of clients on a standby. It is safe for concurrent use.
type writeGate struct {
	hasPeer bool
	role    atomic.Pointer[standby.Service] // nil until the storage is open
}

// CheckWrite implements ingest.Gate.
func (g *writeGate) CheckWrite() error {
	if role := g.role.Load(); role != nil {
		return role.CheckWrite()
	}
	if g.hasPeer {
		return standby.ErrStarting
	}
	return nil
}

// checkPrimary is server.Options.Primary. A primary that has just started may be about to learn of a promotion.
func (g *writeGate) checkPrimary() error {
	if role := g.role.Load(); role != nil && role.Waiting() {
		return standby.ErrStarting
	}
	return g.CheckWrite()
}

// activeRole is the rules.Leadership of a server that evaluates rules unless it is a standby.
type activeRole struct {
	role    *standby.Service
	changed <-chan struct{}
}

// Leads implements rules.Leadership.
func (a activeRole) Leads() bool { return a.role.Active() }

// Changed implements rules.Leadership.
func (a activeRole) Changed() <-chan struct{} { return a.changed }

// standbyRules returns the function for rules.Options.StandbyRules.
func standbyRules(c *config.Config, role *standby.Service) (func() []rules.Spec, error) {
	parser, defaults := ruleDefaults(c)
	groups, err := rules.Parse(selfAlertsFile, condition.StandbyRules(), parser, defaults)
	if err != nil {
		return nil, err
	}
	return func() []rules.Spec {
		if role.CheckWrite() == nil {
			return nil
		}
		return groups[0].Rules
	}, nil
}

// activeAssignment withholds the alert subscriptions from a standby.
type activeAssignment struct {
	role    *standby.Service
	cluster alerts.Assignment // nil in standalone mode
	changed chan struct{}
}

func newActiveAssignment(role *standby.Service, member *assign.Member) *activeAssignment {
	a := &activeAssignment{role: role, changed: make(chan struct{})}
	if member != nil {
		a.cluster = member.Subscriptions()
	}
	return a
}

// Grant implements alerts.Assignment.
func (a *activeAssignment) Grant() uint64 {
	switch {
	case !a.role.Active():
		return 0
	case a.cluster == nil:
		return 1
	}
	return a.cluster.Grant()
}

// Changed implements alerts.Assignment.
func (a *activeAssignment) Changed() <-chan struct{} { return a.changed }

// run announces the changes of the role and of the cluster's grant until ctx ends.
func (a *activeAssignment) run(ctx context.Context) {
	role := a.role.Watch()
	var granted <-chan struct{}
	if a.cluster != nil {
		granted = a.cluster.Changed()
	}
	for ctx.Err() == nil {
		select {
		case a.changed <- struct{}{}:
		case <-ctx.Done():
		}
		select {
		case <-role:
		case <-granted:
		case <-ctx.Done():
		}
	}
}
