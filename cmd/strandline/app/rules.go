package app

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model/topology"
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

// standbyWarning accompanies the rules and alerts that a standby lists.
const standbyWarning = "this server is a standby, so it evaluates only the built-in alerts about itself; query its primary for the state of other rules"

// ruleFeature applies the settings to the rules and SLOs.
type ruleFeature struct {
	wiring.Rules
	env           *environment
	collector     *collectorFeature
	embeddedFiles *embeddedFilesFeature
}

// Start implements wiring.Feature.
func (f *ruleFeature) Start(core *wiring.Core) (err error) {
	env := f.env
	c := env.cfg
	f.Settings = wiring.RuleSettings{
		StateBytes:       env.memory().ruleState,
		QueueBytes:       env.memory().ruleState,
		ExternalURL:      publicURL(c, core.Addr),
		ResendDelay:      c.AlertResendDelay,
		TenantLabel:      c.TenantLabel,
		MaxSubscriptions: c.AlertMaxSubscriptions,
		WebhookPolicy:    webhook.Policy{Allow: c.WebhookAllow},
		Prioritize:       rpc.WithRule,
		TeamDiffers:      func(team string) bool { return env.node.accessDiffers(auth.TeamSetting(team), false) },
		Starting:         f.collector.service.Starting,
		SkippedTargets:   f.collector.service.SkippedTargets,
	}
	if env.dial != nil {
		f.Settings.WebhookDialer = env.dial
	}

	if c.Isolated {
		f.Settings.Isolated = true
		f.Settings.NotEvaluated = config.IsolatedWarning
		return f.Rules.Start(core)
	}

	f.Settings.NotEvaluated = standbyWarning
	if f.Settings.StandbyRules, err = standbyRules(c, core.Node); err != nil {
		return err
	}
	if topology.InCluster(core.Node) {
		if f.Settings.Partial, err = f.partialRules(core); err != nil {
			return err
		}
	}
	return f.Rules.Start(core)
}

// StartTasks implements wiring.Feature.
func (f *ruleFeature) StartTasks(c *wiring.Core) (stop func()) {
	stopRules := f.Rules.StartTasks(c)
	stopOwners := wiring.Background(func(ctx context.Context) { updateOwnersPeriodically(ctx, f.env, c) })
	return func() {
		stopOwners()
		stopRules()
	}
}

// Reload implements wiring.Feature.
func (f *ruleFeature) Reload(c *wiring.Core) {
	loaded := f.env.settings
	c.Query.SetSubqueryStep(loaded.RuleInterval)
	if !topology.InCluster(c.Node) { // A new owner restarts a group, which would interrupt the restoration of its alerts.
		updateOwners(context.Background(), f.env, c)
	}

	f.Relay.SetTarget(loaded.AlertWebhook)
	f.Catalog.SetDefaults(ruleDefaults(loaded.Config))
	c.SLO.Set(slices.Concat(loaded.Objectives, f.embeddedFiles.objectives))
}

// Problems implements wiring.Feature.
func (f *ruleFeature) Problems() []condition.Problem {
	return append(f.Rules.Problems(), notificationProblems(f.env, &f.Rules)...)
}

// standbyRules returns the function for rules.Options.StandbyRules.
func standbyRules(c *config.Config, role topology.Role) (func() []rules.Spec, error) {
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
