package app

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/shard/model"
)

// services are the components that this package adds to those of the Core.
type services struct {
	*wiring.Core
	env   *environment
	front *frontend
	store *storage // nil until the storage is open

	// All features share these.
	assignment *assign.Member // nil in standalone mode
	collector  *collect.Collector

	standby       standbyFeature
	node          nodeFeature
	admin         adminFeature
	tenants       tenantFeature
	remoteWrite   remoteWriteFeature
	ownSeries     ownSeriesFeature
	embeddedFiles embeddedFilesFeature
	rules         ruleFeature
	collection    collectFeature
}

// newServices returns services of which nothing is running yet.
func newServices(env *environment, o wiring.Options) *services {
	s := &services{env: env, front: &frontend{}}
	s.Core = wiring.New(o, s.extensions())
	s.front.Core = s.Core
	return s
}

// features lists the features in the order in which they start and reload; see wiring.Extensions for the three places.
// They stop in reverse order. A feature must follow those that its start uses. The comments give the other constraints.
func (s *services) features() (first, early, last []feature) {
	first = []feature{memoryFeature{}} // because the tasks of all others need the pool until they have stopped
	early = []feature{
		&s.standby,
		backupFeature{},
		&s.node,
		&s.admin,
		&s.tenants,
		&s.remoteWrite,
		&s.ownSeries,
	}
	last = []feature{
		dashboardFeature{},
		&s.embeddedFiles, // Its reload loads groups and SLOs for those of the rules and the collection.
		&s.rules,
		liveFeature{},
		manualFeature{},
		// Its reload starts the scrapes and the rules, so the limits, the remote write destinations and the defaults
		// of rules must be in effect. It stops before the rules, which it configures.
		&s.collection,
		assignmentFeature{}, // last, so that this node reports to the leader only while it can do the work
	}
	return first, early, last
}

// extensions returns everything that this package adds to the Core. The functions use s only when they are called.
func (s *services) extensions() wiring.Extensions {
	first, early, last := s.features()
	return wiring.Extensions{
		Writes: s.front,
		First:  s.bind(first),
		Early:  s.bind(early),
		Last:   s.bind(last),

		Pushes:     s.extendPushes,
		API:        s.extendAPI,
		Waste:      s.extendWaste,
		Values:     s.extendValues,
		Dashboards: s.extendDashboards,
		Sender:     func(o *alertmanager.Options) { o.QueueBytes = s.env.memory().ruleState },
		Rules:      s.extendRules,
		Catalog:    s.extendCatalog,
		Alerts:     s.extendAlerts,
		Backfills:  s.extendBackfills,
		Live:       s.extendLive,
		Scrape:     s.extendScrape,

		RelabelConfigs: func() []*relabel.Config { return s.env.reloads.current().WriteRelabelConfigs },
		CheckWrite:     func() error { return s.standby.CheckWrite() },
		CheckBackfill:  func(b *model.Batch) error { return s.remoteWrite.forwarder.ImportLimit().CheckBackfill(b) },
		CheckCluster:   s.checkCluster,
		WhileActive:    func(ctx context.Context, task func(context.Context)) { s.standby.WhileActive(ctx, task) },
		TasksStopped:   func() { s.store.drain() },
	}
}

// start starts all features. It takes ownership of store, and closes it if it fails.
func (s *services) start(store *storage) (err error) {
	s.store = store
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()

	store.checkShardsSetting(s.env.log, s.env.cfg.Shards)
	s.env.warnAboutUnusedGatherer()
	if err := s.StartQueries(store.db, store.reader(), queryOptions(s.env.cfg)); err != nil {
		return err
	}
	if store.cluster != nil {
		store.cluster.Work(s.Query.Fragment)
	}

	s.assignment = newAssignment(s.env, store.cluster)
	if err := s.startStandby(); err != nil {
		return err
	}
	if err := s.startCollector(); err != nil {
		return err
	}
	return s.Start()
}

// apply applies the reloadable settings, at startup and after each reload.
func (s *services) apply(c *settings) {
	for _, f := range slices.Concat(s.features()) {
		f.reload(s, c)
	}
}

// shutdown stops the server gracefully.
func (s *services) shutdown() error {
	if s.assignment != nil { // It transfers the targets and rule groups, while this node still runs them.
		s.assignment.Leave()
	}
	return s.Shutdown()
}

// close stops the features that have started, and closes the storage without a flush.
func (s *services) close() error {
	if s.collector != nil { // it runs even if a later start has failed
		s.collector.Close()
	}
	return s.Close()
}
