package app

import (
	"errors"
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/querytracker"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model"
)

// services are the components that need the open storage.
type services struct {
	env   *environment
	front *frontend
	store *storage

	// All features share these.
	reader     model.Reader // of all shards, with HA deduplication
	query      *query.Engine
	tracker    *querytracker.Tracker // nil if its file could not be created
	assignment *assign.Member        // nil in standalone mode
	collector  *collect.Collector

	node        nodeFeature
	admin       adminFeature
	tenants     tenantFeature
	remoteWrite remoteWriteFeature
	api         prometheusFeature
	waste       wasteFeature
	values      valuesFeature
	changes     changesFeature
	dashboards  dashboardFeature
	rules       ruleFeature
	slo         sloFeature
	silences    silenceFeature
	live        liveFeature
	collection  collectFeature

	started []feature
	tasks   []func() // each stops a background task and waits for it
}

// features lists the features in the order in which they start and reload. They stop in reverse order.
func (s *services) features() []feature {
	return []feature{
		&s.node,
		&s.admin,
		&s.tenants,
		&s.remoteWrite,
		&s.api,
		&s.waste,
		&s.values,
		&s.changes,
		&s.dashboards,
		&s.rules,
		&s.slo,
		&s.silences,
		&s.live,
		manualFeature{},
		&s.collection, // last, because its reload starts the scrapes and the rules
	}
}

// httpFeatures returns the features for the server's route table. It can be called before start.
func (s *services) httpFeatures() (list []server.Feature) {
	for _, f := range s.features() {
		list = append(list, f)
	}
	return list
}

// start starts all features. It takes ownership of store, and closes it if it fails.
func (s *services) start(front *frontend, store *storage) (err error) {
	s.front = front
	s.store = store
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()

	store.checkShardsSetting(s.env.log, s.env.cfg.Shards)
	if err := s.startQueryEngine(); err != nil {
		return err
	}
	s.assignment = newAssignment(s.env, store.cluster)
	if err := s.startCollector(); err != nil {
		return err
	}
	for _, f := range s.features() {
		if err := f.start(s); err != nil {
			return err
		}
		s.started = append(s.started, f)
	}
	if store.cluster != nil {
		store.cluster.Answer(httpjson.NewCallMux(s.calls()).Serve)
	}
	s.startTasks()
	return nil
}

// startTasks starts the background work that spans features. Tasks stop in the order of this list.
func (s *services) startTasks() {
	if s.store.cluster != nil {
		s.tasks = append(s.tasks, background(s.runAssignment), background(s.tenants.ShareRates))
	}
	s.tasks = append(s.tasks,
		s.collector.Close,
		s.rules.backfills.Close,
		background(s.rules.catalog.Run),
		background(s.tenants.Measure),
		background(s.waste.MarkStaleSeries),
		startBackups(s.env, s.store),
		startSelfScrape(s.env, s.front, s.store, s.query),
		startSessions(s.env, s.front, s.store, &s.live),
		s.shareMemory(s.front),
	)
}

func (s *services) calls() []httpjson.CallHandler {
	calls := s.assignment.Calls()
	for _, f := range s.features() {
		calls = append(calls, f.Calls()...)
	}
	return calls
}

func (s *services) notifications() (list []api.Notification) {
	for _, f := range s.features() {
		list = append(list, f.Notifications()...)
	}
	return list
}

// apply applies the reloadable settings, at startup and after each reload.
func (s *services) apply(c *settings) {
	for _, f := range s.features() {
		f.reload(s, c)
	}
}

func (s *services) stopTasks() {
	for _, stop := range s.tasks {
		stop()
	}
}

func (s *services) drainFeatures() (err error) {
	for _, f := range slices.Backward(s.started) {
		err = errors.Join(err, f.drain())
	}
	return err
}

func (s *services) closeFeatures() (err error) {
	for _, f := range slices.Backward(s.started) {
		err = errors.Join(err, f.close())
	}
	return errors.Join(err, s.tracker.Close())
}

// close closes the features that have started and the storage, without a flush.
func (s *services) close() error {
	s.stopTasks()
	if s.collector != nil { // also if its feature has not started
		s.collector.Close()
	}
	return errors.Join(s.drainFeatures(), s.closeFeatures(), s.store.db.Close())
}
