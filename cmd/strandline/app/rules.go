package app

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	promstorage "github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/alerts"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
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
	return query.NewParser(queryOptions(c)), rules.Defaults{Interval: c.RuleInterval, Offset: c.RuleQueryOffset}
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
	more, err := wiring.SLOGroups(c.Objectives, p, d)
	return append(groups, more...), err
}

// ruleFeature applies the settings, the role of this server and the state of the cluster to the rules and SLOs.
type ruleFeature struct {
	featureDefaults
	calls         []httpjson.CallHandler
	subscriptions *activeAssignment          // set by extendAlerts
	problems      func() []condition.Problem // set by start
}

// extendRules is wiring.Extensions.Rules.
func (s *services) extendRules(o *rules.Options) (err error) {
	c := s.env.cfg
	o.Query = ruleQuery(o.Query)
	o.Queryable = ruleQueryable{o.Queryable}
	o.StateBytes = s.env.memory().ruleState
	o.TeamDiffers = s.env.teamDiffers
	o.ExternalURL = publicURL(c, s.Addr)
	o.ResendDelay = c.AlertResendDelay
	o.Starting = s.collector.Starting
	o.SkippedTargets = s.collector.SkippedTargets
	if c.Isolated {
		o.Leadership = neverLeads{}
		return nil
	}

	o.Leadership = activeRole{s.standby.Service, s.standby.Watch()}
	if o.StandbyRules, err = standbyRules(c, s.standby.Service); err != nil {
		return err
	}
	node := s.store.cluster
	if node == nil {
		return nil
	}

	work := s.assignment.Work(assign.RuleGroups)
	o.Cluster = work
	o.Outages.Cluster = work
	o.Leased = func() bool { return work.Epoch() != 0 }
	o.Exclusive = func(unit uint64) bool {
		_, exclusive := work.Fence(unit)
		return exclusive
	}
	o.Sync = func(ctx context.Context, w model.Applied) error {
		ctx, cancel := context.WithTimeout(ctx, c.QueryTimeout)
		defer cancel()
		_, _, err := node.Sync(ctx, cluster.Wanted{Level: cluster.Leader, Applied: w})
		return err
	}
	o.Partial, err = partialRules(s, node, o.Appender)
	return err
}

// extendCatalog is wiring.Extensions.Catalog.
func (s *services) extendCatalog(o *rules.CatalogOptions) {
	o.TenantLabel = s.env.cfg.TenantLabel
	o.WebhookPolicy = webhook.Policy{Allow: s.env.cfg.WebhookAllow}
	node := s.store.cluster
	if node == nil {
		return
	}

	o.Sync = assignCluster{node}.SyncMetadata
	o.CheckDocumentWebhooks = func(context.Context) error {
		if _, hasOlderNode := node.PushGroupSupport(); hasOlderNode { // Both features are from version 0.9.0.
			return errors.New("an SLO cannot have a webhook until all nodes run version 0.9.0 or later; finish the upgrade first")
		}
		return nil
	}
}

// extendAlerts is wiring.Extensions.Alerts.
func (s *services) extendAlerts(o *alerts.Options) {
	o.Query = ruleQuery(o.Query)
	o.TeamDiffers = s.env.teamDiffers
	o.MaxSubscriptions = s.env.cfg.AlertMaxSubscriptions
	if s.env.dial != nil {
		o.Webhook.Dialer = s.env.dial
	}

	s.rules.subscriptions = newActiveAssignment(s.standby.Service, s.assignment)
	o.Assignment = s.rules.subscriptions
	if s.env.cfg.Isolated {
		o.Assignment = neverLeads{}
	}
}

func (e *environment) teamDiffers(team string) bool {
	return e.accessDiffers(auth.TeamSetting(team), false)
}

func (r *ruleFeature) start(s *services) error {
	r.problems = s.notificationProblems
	r.calls = []httpjson.CallHandler{handleCutoff(s.store)}
	s.Rules.API.NotEvaluated = standbyWarning
	if s.env.cfg.Isolated {
		s.Rules.API.NotEvaluated = config.IsolatedWarning
	}
	if s.store.cluster != nil {
		s.Rules.API.Leader = s.store.cluster
	}
	return nil
}

// Calls implements wiring.Service.
func (r *ruleFeature) Calls() []httpjson.CallHandler { return r.calls }

// Problems implements wiring.Service.
func (r *ruleFeature) Problems() []condition.Problem { return r.problems() }

func (r *ruleFeature) startTasks(s *services) (stop func()) {
	return wiring.Background(r.subscriptions.run, s.updateOwnersPeriodically)
}

func (r *ruleFeature) reload(s *services, c *settings) {
	s.Query.SetSubqueryStep(c.RuleInterval)
	if s.store.cluster == nil { // A new owner restarts a group, which would interrupt the restoration of its alerts.
		s.updateOwners(context.Background())
	}
	s.Rules.Relay.SetTarget(c.AlertWebhook)
	s.Rules.Catalog.SetDefaults(ruleDefaults(c.Config))
	s.SLO.Set(slices.Concat(c.Objectives, s.embeddedFiles.objectives))
}

// checkCluster is wiring.Extensions.CheckCluster.
func (s *services) checkCluster(ctx context.Context, o *rules.Options) error {
	if o.Cluster == nil {
		return nil
	}
	if !o.Leased() { // scrapes need the same lease
		return model.ErrUnavailable
	}
	if err := s.store.cluster.CheckDiskQuorums(); err != nil {
		return err
	}
	return o.Sync(ctx, nil)
}

// ruleQuery lets the operator's rules use the reserve for rules on other nodes.
func ruleQuery(run rules.QueryFunc) rules.QueryFunc {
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
