package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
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
	"github.com/strandline-db/strandline/shard/model/topology"
)

// RuleSettings are the program's values for the rules and their notifications. All are optional, and rules.Options or
// alerts.Options describes those without a comment.
type RuleSettings struct {
	// Isolated keeps this node from evaluating rules and calling webhooks.
	Isolated bool
	// NotEvaluated is the warning in the lists of rules and alerts of a node that is not active.
	NotEvaluated string
	// StateBytes limits the state of the rules. QueueBytes limits the alerts that wait for Alertmanager.
	StateBytes, QueueBytes int64

	ExternalURL      *url.URL
	ResendDelay      time.Duration
	TenantLabel      string
	MaxSubscriptions int
	WebhookPolicy    webhook.Policy
	WebhookDialer    webhook.Dialer

	// Notifier receives the alerts instead of the Alertmanagers.
	Notifier rules.Notifier
	// Prioritize marks the context of a read for a rule, so that other nodes serve it from their reserve for rules.
	Prioritize func(context.Context) context.Context

	TeamDiffers    func(team string) bool
	Starting       func() bool
	SkippedTargets func() []labels.Labels
	StandbyRules   func() []rules.Spec
	Partial        *rules.Partial
}

// Rules evaluates rules and sends alert notifications.
type Rules struct {
	FeatureDefaults
	Settings RuleSettings

	// Start sets these.
	Manager   *rules.Manager
	Catalog   *rules.Catalog
	API       *rules.API
	Sender    *alertmanager.Sender
	Relay     *relay.Relay
	Alerts    *alerts.Service
	Backfills *rules.Backfills
	previews  *rules.Previews
	db        *engine.DB

	// stopWatch stops the detection of outages. It is nil until that has started.
	stopWatch func()
}

// Routes implements server.Feature.
func (r *Rules) Routes() []api.Route {
	return slices.Concat(r.API.Routes(), r.Alerts.Routes(), rules.Ruler{Catalog: r.Catalog}.Routes(), r.Backfills.Routes(), r.previews.Routes())
}

// Calls implements Feature.
func (r *Rules) Calls() []httpjson.CallHandler { return append(r.API.Calls(), handleCutoff(r.db)) }

// Start starts the rule manager, which has no rules and no Alertmanagers until the program passes them to Catalog and Sender.
func (r *Rules) Start(c *Core) (err error) {
	c.Rules = r
	r.db = c.DB
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Drain())
		}
	}()

	s := &r.Settings
	node := c.Node
	if s.Isolated {
		node = isolatedNode{node}
	}
	if err := r.startManager(c, node); err != nil {
		return err
	}

	catalog := rules.CatalogOptions{Store: c.documents(), Kinds: []rules.Kind{slo.Kind()}, TenantLabel: s.TenantLabel,
		SetOwners:     func(owners []*auth.Owner) { c.HTTP.Authenticator().SetStoredOwners(owners) },
		WebhookPolicy: s.WebhookPolicy, Audit: c.Audit}
	if s.Notifier == nil { // Otherwise, saving an alert would warn that nobody will be notified.
		catalog.Alertmanagers = r.Sender.URLs
	}
	r.Catalog = rules.NewCatalog(r.Manager, catalog)
	r.previews = rules.NewPreviews(r.Manager, c.Query)
	r.previews.Catalog = r.Catalog
	r.API = rules.NewAPI(r.Manager, c.Query.Parser(), r.Sender.URLs)
	r.API.DroppedAlertmanagers = r.Sender.DroppedURLs
	r.API.NotEvaluated = s.NotEvaluated

	subscriptions := &alerts.Options{Store: c.documents(), Query: s.Query(c.Query, "alerts"), Parser: c.Query.Parser(),
		Manager: r.Manager, Catalog: r.Catalog, AccessOf: c.HTTP.AccessOf,
		Node: node, TeamDiffers: s.TeamDiffers, MaxSubscriptions: s.MaxSubscriptions,
		Webhook: webhook.Options{Policy: s.WebhookPolicy, Dialer: s.WebhookDialer, Logger: c.o.Log, Registerer: c.o.Registry},
		Clock:   c.Clock, Logger: c.o.Log, Audit: c.Audit, Registerer: c.o.Registry}
	if r.Alerts, err = alerts.New(subscriptions); err != nil {
		return err
	}

	c.o.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_rules_suspended",
		Help: "Number of stored rule groups, SLOs and alert subscriptions that this node cannot evaluate, because they are invalid or their team is not configured."},
		func() float64 { return float64(len(r.suspended())) }))
	r.Backfills = c.newBackfills(r.Catalog)
	return nil
}

// startManager starts the sender of notifications, the rule manager and the detection of outages.
func (r *Rules) startManager(c *Core, node topology.Node) (err error) {
	s := &r.Settings
	sender := &alertmanager.Options{QueueBytes: s.QueueBytes, Clock: c.Clock, Logger: c.o.Log, Registerer: c.o.Registry}
	if r.Sender, err = alertmanager.New(sender); err != nil {
		return err
	}

	r.Relay = relay.New(relay.Options{Store: c.documents(), Clock: c.Clock, Logger: c.o.Log})

	o := &rules.Options{
		Node: node, SyncTimeout: c.o.QueryTimeout, Partial: s.Partial, StandbyRules: s.StandbyRules,
		Query: s.Query(c.Query, "rules"), Queryable: s.queryable(c.Query), Budget: c.o.Budget,
		Appender: c.RuleAppender(), Store: c.documents(), StateDir: c.o.Dir, StateBytes: s.StateBytes,
		Notifier: cmp.Or[rules.Notifier](s.Notifier, r.Sender), Relay: r.Relay, ResendDelay: s.ResendDelay,
		ExternalURL: s.ExternalURL, ExternalLabels: c.o.ExternalLabels,
		AccessOf: c.HTTP.AccessOf, TeamDiffers: s.TeamDiffers, Quotas: c.HTTP.Quotas(),
		Outages: c.Outages, OutageTolerance: c.o.OutageTolerance, Arrivals: c.Arrivals, RepairWindow: c.o.RepairWindow,
		Starting: s.Starting, SkippedTargets: s.SkippedTargets, SenderOf: c.Senders.SenderOf,
		Gatherer: c.o.Registry, Target: c.Target(),
		Clock: c.Clock, Logger: c.o.Log, Registerer: c.o.Registry,
	}
	if r.Manager, err = rules.New(o); err != nil {
		return err
	}

	checkStorage := func(ctx context.Context) error {
		if c.DB.Stats().ReadOnly {
			return model.ErrReadOnly
		}
		return r.Manager.CheckCluster(ctx)
	}
	r.stopWatch = Background(func(ctx context.Context) { c.Outages.Watch(ctx, c.Clock, node, checkStorage) })
	return nil
}

// StartTasks implements Feature.
func (r *Rules) StartTasks(*Core) (stop func()) {
	stopTasks := Background(r.Catalog.Run, func(ctx context.Context) { r.Relay.Run(ctx, r.Alerts.Dispatcher()) })
	return func() {
		r.Backfills.Close()
		stopTasks()
	}
}

// suspended describes each stored group, SLO and subscription that this node cannot evaluate, for example after a change
// of promql-features or the removal of a team.
func (r *Rules) suspended() (list []string) {
	for _, d := range r.Catalog.Suspended() {
		list = append(list, fmt.Sprintf("%s: %.300s", d.ID, r.Catalog.Problem(d)))
	}
	for name, err := range r.Alerts.Suspended() {
		list = append(list, fmt.Sprintf("%s: %.300s", name, err))
	}
	return list
}

// Problems reports the stored rules that this node cannot evaluate, alerts that it cannot deliver, and unrepaired results.
func (r *Rules) Problems() []condition.Problem {
	list := append(deliveryProblems(r.Sender.Problem()), condition.RuleResultsOutdated.From(r.Backfills.Notifications())...)
	suspended := r.suspended()
	if len(suspended) == 0 {
		return list
	}
	text := fmt.Sprintf("%d stored rule groups, SLOs or alert subscriptions are not evaluated, such as %s", len(suspended), slices.Min(suspended))
	return append(list, condition.RulesSuspended.Problem(text, time.Now()))
}

// Drain stops all evaluations, and sends the queued notifications.
func (r *Rules) Drain() error {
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

// isolatedNode is the node of the rules of an isolated server.
type isolatedNode struct{ topology.Node }

// NodeName implements topology.Node. In a cluster, the rules would list the alerts of their checkpoints as those of another
// node, although the checkpoints of an isolated copy are the original's and never change.
func (isolatedNode) NodeName() string { return "" }

// Active implements topology.Node.
func (isolatedNode) Active() bool { return false }

// Work implements topology.Node. The node must not offer its groups to the cluster, because it would not evaluate those that it is granted.
func (isolatedNode) Work(topology.Kind) topology.Lease { return topology.SoleLease{} }
