package wiring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/alerts"
	"github.com/strandline-db/strandline/server/alerts/relay"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
)

// ruleFeature evaluates rules and sends alert notifications.
type ruleFeature struct {
	FeatureDefaults
	Manager   *rules.Manager
	Catalog   *rules.Catalog
	API       *rules.API
	Sender    *alertmanager.Sender
	Relay     *relay.Relay
	Alerts    *alerts.Service
	Backfills *rules.Backfills
	previews  *rules.Previews

	// stopWatch stops the detection of outages. It is nil until that has started.
	stopWatch func()
}

// Routes implements server.Feature.
func (r *ruleFeature) Routes() []api.Route {
	return slices.Concat(r.API.Routes(), r.Alerts.Routes(), rules.Ruler{Catalog: r.Catalog}.Routes(), r.Backfills.Routes(), r.previews.Routes())
}

// Calls implements Feature.
func (r *ruleFeature) Calls() []httpjson.CallHandler { return r.API.Calls() }

// Start starts the rule manager, which has no rules and no Alertmanagers until the program passes them to Catalog and Sender.
func (r *ruleFeature) Start(c *Core) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Drain())
		}
	}()
	if err := r.startManager(c); err != nil {
		return err
	}

	catalog := extend(c.ext.Catalog, &rules.CatalogOptions{Store: c.documents(), Kinds: []rules.Kind{slo.Kind()},
		SetOwners:     func(owners []*auth.Owner) { c.HTTP.Authenticator().SetStoredOwners(owners) },
		Alertmanagers: r.Sender.URLs, Audit: c.Audit})
	r.Catalog = rules.NewCatalog(r.Manager, *catalog)
	r.previews = rules.NewPreviews(r.Manager, c.Query)
	r.previews.Catalog = r.Catalog
	r.API = rules.NewAPI(r.Manager, c.Query.Parser(), r.Sender.URLs)
	r.API.DroppedAlertmanagers = r.Sender.DroppedURLs

	subscriptions := &alerts.Options{Store: c.documents(), Query: rules.EngineQuery(c.Query, "alerts"), Parser: c.Query.Parser(),
		Manager: r.Manager, Catalog: r.Catalog, AccessOf: c.HTTP.AccessOf,
		Webhook: webhook.Options{Policy: catalog.WebhookPolicy, Logger: c.o.Log, Registerer: c.o.Registry},
		Clock:   c.o.Clock, Logger: c.o.Log, Audit: c.Audit, Registerer: c.o.Registry}
	if r.Alerts, err = alerts.New(extend(c.ext.Alerts, subscriptions)); err != nil {
		return err
	}

	c.o.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_rules_suspended",
		Help: "Number of stored rule groups, SLOs and alert subscriptions that this node cannot evaluate, because they are invalid or their team is not configured."},
		func() float64 { return float64(len(r.suspended())) }))
	r.Backfills = c.newBackfills(r.Catalog)
	return nil
}

// startManager starts the sender of notifications, the rule manager and the detection of outages.
func (r *ruleFeature) startManager(c *Core) (err error) {
	sender := &alertmanager.Options{Clock: c.o.Clock, Logger: c.o.Log, Registerer: c.o.Registry}
	if r.Sender, err = alertmanager.New(extend(c.ext.Sender, sender)); err != nil {
		return err
	}

	r.Relay = relay.New(relay.Options{Store: c.documents(), Clock: c.o.Clock, Logger: c.o.Log})

	o := &rules.Options{Query: rules.EngineQuery(c.Query, "rules"), Queryable: c.Query.Queryable(),
		Appender: c.Ingest.WithDrops(c.documents()), Store: c.documents(), StateDir: c.o.Dir, Notifier: r.Sender, Relay: r.Relay,
		Budget: c.o.Budget, AccessOf: c.HTTP.AccessOf, Quotas: c.HTTP.Quotas(), ExternalLabels: c.o.ExternalLabels,
		Outages: c.Outages, OutageTolerance: c.o.OutageTolerance, Arrivals: c.Arrivals, RepairWindow: c.o.RepairWindow,
		Gatherer: c.o.Registry, Target: c.Target(), SenderOf: c.Senders.SenderOf,
		Clock: c.o.Clock, Logger: c.o.Log, Registerer: c.o.Registry}
	if err := c.ext.Rules(o); err != nil {
		return err
	}
	if r.Manager, err = rules.New(o); err != nil {
		return err
	}

	checkStorage := func(ctx context.Context) error {
		if c.DB.Stats().ReadOnly {
			return model.ErrReadOnly
		}
		return c.ext.CheckCluster(ctx, o)
	}
	r.stopWatch = Background(func(ctx context.Context) { c.Outages.Watch(ctx, c.o.Clock, checkStorage) })
	return nil
}

func (r *ruleFeature) StartTasks(*Core) (stop func()) {
	stopTasks := Background(r.Catalog.Run, func(ctx context.Context) { r.Relay.Run(ctx, r.Alerts.Dispatcher()) })
	return func() {
		r.Backfills.Close()
		stopTasks()
	}
}

// suspended describes each stored group, SLO and subscription that this node cannot evaluate, for example after a change
// of promql-features or the removal of a team.
func (r *ruleFeature) suspended() (list []string) {
	for _, d := range r.Catalog.Suspended() {
		list = append(list, fmt.Sprintf("%s: %.300s", d.ID, r.Catalog.Problem(d)))
	}
	for name, err := range r.Alerts.Suspended() {
		list = append(list, fmt.Sprintf("%s: %.300s", name, err))
	}
	return list
}

// Problems reports the stored rules that this node cannot evaluate, alerts that it cannot deliver, and unrepaired results.
func (r *ruleFeature) Problems() []condition.Problem {
	list := append(deliveryProblems(r.Sender.Problem()), condition.RuleResultsOutdated.From(r.Backfills.Notifications())...)
	suspended := r.suspended()
	if len(suspended) == 0 {
		return list
	}
	text := fmt.Sprintf("%d stored rule groups, SLOs or alert subscriptions are not evaluated, such as %s", len(suspended), slices.Min(suspended))
	return append(list, condition.RulesSuspended.Problem(text, time.Now()))
}

// Drain stops all evaluations, and sends the queued notifications.
func (r *ruleFeature) Drain() error {
	var errs []error
	if r.stopWatch != nil {
		r.stopWatch()
	}
	if r.Alerts != nil {
		errs = append(errs, r.Alerts.Close())
	}
	if r.Manager != nil {
		errs = append(errs, r.Manager.Close())
	}
	if r.Sender != nil {
		errs = append(errs, r.Sender.Close())
	}
	return errors.Join(errs...)
}

// deliveryProblems reports that this node reaches no Alertmanager. Its health record omits that if no node does.
func deliveryProblems(cause string) []condition.Problem {
	if cause == "" {
		return nil
	}
	return []condition.Problem{condition.AlertsNotSent.WithRemedy(fmt.Sprintf("This server cannot deliver alerts: %s.", cause), time.Now())}
}
