package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	promstorage "github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/alerts"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// The values of rules.GroupSpec.File for the groups that are not from rule-files.
const (
	selfAlertsFile = "self-alerts" // see rules.Own
	sloFile        = rules.SLOFile
)

// ruleDefaults returns the parser and the defaults with which all rules are loaded.
func ruleDefaults(c *config.Config) (parser.Parser, rules.Defaults) {
	return query.NewParser(queryOptions(c, nil)), rules.Defaults{Interval: c.RuleInterval, Offset: c.RuleQueryOffset}
}

// loadRules reads rule-files, and adds the self-monitoring alerts and the rules generated for SLOs.
func loadRules(c *config.Config) ([]rules.GroupSpec, error) {
	p, d := ruleDefaults(c)
	groups, err := rules.Load(c.RuleFiles, p, d)
	if err != nil {
		return nil, err
	}
	if c.SelfAlerts {
		own, err := rules.Own(p, d)
		if err != nil {
			return nil, err
		}
		groups = append(groups, own...)
	}
	own, err := slo.Groups(c.Objectives, p)
	if err != nil {
		return nil, err
	}
	more, err := rules.Specs(sloFile, own, p, d)
	return append(groups, more...), err
}

// ruleFeature evaluates rules and sends alert notifications.
type ruleFeature struct {
	featureDefaults
	manager   *rules.Manager
	catalog   *rules.Catalog
	api       *rules.API
	sender    *alertmanager.Sender
	alerts    *alerts.Service
	backfills *rules.Backfills
	previews  *rules.Previews
	cutoff    httpjson.CallHandler

	subscriptions *activeAssignment
	// stopWatch stops the detection of outages. It is nil until that has started.
	stopWatch func()
}

// Routes implements server.Feature.
func (r *ruleFeature) Routes() []api.Route {
	return slices.Concat(r.api.Routes(), r.alerts.Routes(), rules.Ruler{Catalog: r.catalog}.Routes(), r.backfills.Routes(), r.previews.Routes())
}

// Calls implements feature.
func (r *ruleFeature) Calls() []httpjson.CallHandler { return append(r.api.Calls(), r.cutoff) }

func (r *ruleFeature) reload(s *services, c *settings) {
	if s.store.cluster == nil { // A new owner restarts a group, which would interrupt the restoration of its alerts.
		s.updateOwners(context.Background())
	}
	r.catalog.SetDefaults(ruleDefaults(c.Config))
}

// start starts the rule manager, which has no rules and no Alertmanagers until the first reload.
func (r *ruleFeature) start(s *services) (err error) {
	env, front, store, q := s.env, s.front, s.store, s.query
	defer func() {
		if err != nil {
			err = errors.Join(err, r.drain())
		}
	}()
	c := env.cfg
	r.sender, err = alertmanager.New(&alertmanager.Options{QueueBytes: env.memory().ruleState, Clock: env.clock(), Logger: env.log, Registerer: env.reg})
	if err != nil {
		return err
	}
	o := &rules.Options{Query: ruleQuery(q, "rules"), Queryable: ruleQueryable{q.Queryable()}, Appender: front.ingest.WithDrops(s.documents()), Store: s.documents(), Notifier: r.sender,
		Budget: env.budget, StateBytes: env.memory().ruleState, AccessOf: front.server.AccessOf, Quotas: front.server.Quotas(),
		TeamDiffers: func(team string) bool { return env.accessDiffers(auth.TeamSetting(team), false) },
		ExternalURL: publicURL(c, front.addr), ExternalLabels: env.externalLabels, ResendDelay: c.AlertResendDelay, OutageTolerance: c.AlertOutageTolerance,
		Outages:  s.outages,
		Arrivals: front.arrivals, RepairWindow: c.RuleRepairWindow,
		StateDir: c.Data,
		Starting: s.collector.Starting,
		Gatherer: env.reg, Target: newSelfScrape(env, front, store, q).Target(),
		Clock: env.clock(), Logger: env.log, Registerer: env.reg}
	o.SkippedTargets = s.collector.SkippedTargets
	o.Leadership = activeRole{s.standby.Service, s.standby.Watch()}
	if o.StandbyRules, err = standbyRules(c, s.standby.Service); err != nil {
		return err
	}
	r.subscriptions = newActiveAssignment(s.standby.Service, s.assignment)
	subscriptions := alerts.Assignment(r.subscriptions)
	if c.Isolated {
		o.Leadership = neverLeads{}
		o.StandbyRules = nil
		subscriptions = neverLeads{}
	} else if store.cluster != nil {
		work := s.assignment.Work(assign.RuleGroups)
		o.Cluster = work
		o.Outages.Cluster = work
		o.Leased = func() bool { return work.Epoch() != 0 }
		o.Sync = func(ctx context.Context, w model.Applied) error {
			ctx, cancel := context.WithTimeout(ctx, c.QueryTimeout)
			defer cancel()
			_, _, err := store.cluster.Sync(ctx, cluster.Wanted{Level: cluster.Leader, Applied: w})
			return err
		}
		if o.Partial, err = partialRules(env, store.cluster, o.Appender); err != nil {
			return err
		}
	}
	if r.manager, err = rules.New(o); err != nil {
		return err
	}
	r.stopWatch = background(func(ctx context.Context) {
		o.Outages.Watch(ctx, o.Clock, func(ctx context.Context) error { return checkStorage(ctx, store, o) })
	})
	catalog := rules.CatalogOptions{Store: s.documents(), Kinds: []rules.Kind{slo.Kind()}, TenantLabel: c.TenantLabel}
	if store.cluster != nil {
		catalog.Sync = assignCluster{store.cluster}.SyncMetadata
	}
	catalog.SetOwners = func(owners []*auth.Owner) { front.server.Authenticator().SetStoredOwners(owners) }
	catalog.CheckRelease = store.db.EnableStoredRules
	catalog.EnableWebhooks = store.db.EnableRuleWebhooks
	catalog.WebhookPolicy = webhook.Policy{Allow: c.WebhookAllow}
	catalog.Audit = front.audit
	catalog.Alertmanagers = r.sender.URLs
	r.catalog = rules.NewCatalog(r.manager, catalog)
	r.previews = rules.NewPreviews(r.manager, q)
	r.previews.Catalog = r.catalog
	r.api = rules.NewAPI(r.manager, q.Parser(), r.sender.URLs)
	r.api.DroppedAlertmanagers = r.sender.DroppedURLs
	r.api.NotEvaluated = standbyWarning
	if c.Isolated {
		r.api.NotEvaluated = config.IsolatedWarning
	}
	if store.cluster != nil {
		r.api.Leader = store.cluster
	}
	webhooks := webhook.Options{Policy: catalog.WebhookPolicy, Logger: env.log, Registerer: env.reg}
	if env.dial != nil {
		webhooks.Dialer = env.dial
	}
	r.alerts, err = alerts.New(&alerts.Options{Store: s.documents(), Query: ruleQuery(q, "alerts"), Parser: q.Parser(), Manager: r.manager, Catalog: r.catalog,
		AccessOf: front.server.AccessOf, TeamDiffers: o.TeamDiffers, Assignment: subscriptions,
		MaxSubscriptions: c.AlertMaxSubscriptions, Clock: o.Clock, Logger: env.log, Audit: front.audit, Registerer: env.reg,
		Webhook: webhooks})
	if err != nil {
		return err
	}
	env.reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_rules_suspended",
		Help: "Number of stored rule groups, SLOs and alert subscriptions that this node cannot evaluate, because they are invalid or their team is not configured."},
		func() float64 { return float64(len(r.suspended())) }))
	r.backfills = newBackfills(front, store, q, r.catalog)
	r.cutoff = handleCutoff(store)
	return nil
}

func (r *ruleFeature) startTasks(s *services) (stop func()) {
	stopCatalog := background(r.catalog.Run, r.subscriptions.run, s.updateOwnersPeriodically)
	return func() {
		r.backfills.Close()
		stopCatalog()
	}
}

// checkStorage returns an error if samples may not be scraped or stored at the moment.
func checkStorage(ctx context.Context, store *storage, o *rules.Options) error {
	switch {
	case store.db.Stats().ReadOnly:
		return model.ErrReadOnly
	case o.Cluster == nil:
		return nil
	case !o.Leased(): // scrapes need the same lease
		return model.ErrUnavailable
	}
	if err := store.cluster.CheckDiskQuorums(); err != nil {
		return err
	}
	return o.Sync(ctx, nil)
}

// suspended describes each stored group, SLO and subscription that this node cannot evaluate, for example after a change
// of promql-features or the removal of a team.
func (r *ruleFeature) suspended() (list []string) {
	for _, d := range r.catalog.Suspended() {
		list = append(list, fmt.Sprintf("%s: %.300s", d.ID, r.catalog.Problem(d)))
	}
	for name, err := range r.alerts.Suspended() {
		list = append(list, fmt.Sprintf("%s: %.300s", name, err))
	}
	return list
}

// Problems reports the stored rules that this node cannot evaluate, alerts that it cannot deliver, and unrepaired results.
func (r *ruleFeature) Problems() []condition.Problem {
	list := append(deliveryProblems(r.sender.Problem()), condition.RuleResultsOutdated.From(r.backfills.Notifications())...)
	suspended := r.suspended()
	if len(suspended) == 0 {
		return list
	}
	text := fmt.Sprintf("%d stored rule groups, SLOs or alert subscriptions are not evaluated, such as %s", len(suspended), slices.Min(suspended))
	return append(list, condition.RulesSuspended.Problem(text, time.Now()))
}

// ruleQuery is rules.EngineQuery, but the operator's rules also use the reserve for rules on other nodes.
func ruleQuery(q *query.Engine, client string) rules.QueryFunc {
	run := rules.EngineQuery(q, client)
	return func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
		if read := budget.Of(ctx); read == nil || read.HasPriority() {
			ctx = rpc.WithRule(ctx)
		}
		return run(ctx, expr, t)
	}
}

// ruleQueryable uses the reserve for rules on other nodes to restore the state of alerts.
type ruleQueryable struct{ promstorage.Queryable }

// Querier implements storage.Queryable.
func (q ruleQueryable) Querier(minT, maxT int64) (promstorage.Querier, error) {
	querier, err := q.Queryable.Querier(minT, maxT)
	return ruleQuerier{querier}, err
}

type ruleQuerier struct{ promstorage.Querier }

// Select implements storage.Querier.
func (q ruleQuerier) Select(ctx context.Context, sorted bool, hints *promstorage.SelectHints, ms ...*labels.Matcher) promstorage.SeriesSet {
	return q.Querier.Select(rpc.WithRule(ctx), sorted, hints, ms...)
}

// drain stops all evaluations, and sends the queued notifications.
func (r *ruleFeature) drain() error {
	var errs []error
	if r.stopWatch != nil {
		r.stopWatch()
	}
	if r.alerts != nil {
		errs = append(errs, r.alerts.Close())
	}
	if r.manager != nil {
		errs = append(errs, r.manager.Close())
	}
	if r.sender != nil {
		errs = append(errs, r.sender.Close())
	}
	return errors.Join(errs...)
}
