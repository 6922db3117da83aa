package rules

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/defaults"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Notifier receives the alerts to send. Send is called concurrently and does not block.
type Notifier interface {
	Send([]alertmanager.Alert)
}

// Relay is the operator's webhook. Its methods are called concurrently and do not block.
type Relay interface {
	Notifier
	// Status returns the origin of its URL, or "" if none is configured, and the undelivered messages.
	Status() (origin string, backlog webhook.Backlog)
}

// Options of a Manager. Nil and zero values mean the defaults named here.
type Options struct {
	Query     QueryFunc         // required
	Queryable storage.Queryable // required: the storage of Query
	Appender  Appender          // required
	Notifier  Notifier          // nil: alerts are not sent
	Relay     Relay             // also receives the built-in alerts and those of the operator's SLOs; can be nil
	Store     Store             // nil: only the start times of alerts outlast a restart
	// Budget, if set, is charged for the output of a rule until it is stored. It must be the budget of Query.
	Budget *budget.Budget
	// StateBytes limits the memory that stored groups and those of ParseUntrusted keep between evaluations. 0: no limit.
	StateBytes int64
	// Node decides which groups this node evaluates: those that its lease grants, while it is active. A unit of the lease
	// has one stored group, or all other groups with the same name. Default: a standalone server.
	Node topology.Node
	// SyncTimeout limits how long an evaluation waits for the writes of other nodes. Default 2m.
	SyncTimeout time.Duration
	ExternalURL *url.URL // of this server; nil: unknown
	// Starting reports whether the process has just started, and is still discovering its scrape targets. New alerts
	// on targets without current samples wait meanwhile, so it must become false in a bounded time. Nil means never.
	Starting func() bool
	// Outages, if set, keeps alerts active while samples are missing because of an outage or a silent sender.
	Outages *Outages
	// Arrivals, if set, makes each group without an offset wait for input that is steadily late by up to a minute.
	Arrivals *Arrivals
	// RepairWindow is the maximum age of the results that Backfills recompute after late samples or missed evaluations. It
	// requires Arrivals and Store. 0 disables that.
	RepairWindow time.Duration
	// SkippedTargets returns the job and instance labels of the targets that some node cannot scrape or store. It
	// requires Outages, and must not block. Nil means none.
	SkippedTargets func() []labels.Labels
	// SenderOf returns the labels of the sender of a target, which can be empty. Nil means that they always are.
	SenderOf func(target labels.Labels) labels.Labels
	// StateDir, if set, is a directory for the state that this node needs after a restart even without the storage.
	StateDir string
	// Partial, if set, lets some alerts fire while Node.Sync fails because of unavailable shards.
	Partial *Partial
	// Gatherer has the metrics of this process, and Target the labels that a scrape adds to them. They let every
	// node evaluate the built-in alerts about its own state without storage. Without a Gatherer, these are
	// evaluated like other rules.
	Gatherer prometheus.Gatherer
	Target   labels.Labels
	// StandbyRules returns nil unless this node belongs to a standby. Otherwise, its result replaces the built-in alerts
	// about the node's own state, and is evaluated although the node is not active. Node.WatchActive must announce a
	// change of the result. Nil means that the node never belongs to a standby.
	StandbyRules func() []Spec
	// ExternalLabels are added to each alert that does not have them itself, and known to
	// templates. Nil: none.
	ExternalLabels func() labels.Labels
	// AccessOf is auth.Authenticator.AccessOf for the current settings. If it is nil, the stored groups of teams are suspended.
	AccessOf func(*auth.Owner) (*auth.Access, error)
	// TeamDiffers reports whether most nodes of the cluster give a team another scope than this one does, which
	// then leaves the team's groups to them. Nil means never.
	TeamDiffers func(team string) bool
	// Quotas, if set, enforces the limits of teams on their stored groups.
	Quotas *quota.Quotas
	// ResendDelay is how long to wait before resending a firing alert. Default 1m.
	ResendDelay time.Duration
	// OutageTolerance is the maximum age of the state of alerts at a restart, and the maximum duration for which firing
	// alerts are resent while their rule cannot be evaluated. Default 1h.
	OutageTolerance time.Duration
	Clock           clock.Clock           // nil: the machine's
	Logger          *slog.Logger          // nil: discard
	Registerer      prometheus.Registerer // nil: no metrics

	isSubscription bool // see subscriptionOptions
}

type nobody struct{}

func (nobody) Send([]alertmanager.Alert) {}

// EnsureDefaults replaces zero values with the defaults.
func (o *Options) EnsureDefaults() {
	if o.Notifier == nil {
		o.Notifier = nobody{}
	}
	if o.ExternalLabels == nil {
		o.ExternalLabels = labels.EmptyLabels
	}
	if o.AccessOf == nil {
		o.AccessOf = (*auth.Authenticator)(nil).AccessOf
	}
	if o.TeamDiffers == nil {
		o.TeamDiffers = func(string) bool { return false }
	}
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.StandbyRules == nil {
		o.StandbyRules = func() []Spec { return nil }
	}
	if o.Starting == nil {
		o.Starting = func() bool { return false }
	}
	if o.SkippedTargets == nil {
		o.SkippedTargets = func() []labels.Labels { return nil }
	}
	if o.SenderOf == nil {
		o.SenderOf = func(labels.Labels) labels.Labels { return labels.EmptyLabels() }
	}
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.SyncTimeout = cmp.Or(o.SyncTimeout, defaults.QueryTimeout)
	o.ResendDelay = cmp.Or(o.ResendDelay, time.Minute)
	o.OutageTolerance = cmp.Or(o.OutageTolerance, defaults.OutageTolerance)
}

// lease returns this node's share of the groups.
func (o *Options) lease() topology.Lease { return o.Node.Work(topology.RuleGroups) }

// isDistributed reports whether the lease can move a group to another node, together with its state.
func (o *Options) isDistributed() bool { return topology.InCluster(o.Node) && !o.isSubscription }

// hasLease reports whether this node is in contact with the leader that assigns the groups. While it is not, possibly no
// node evaluates them, so it renews their firing alerts.
func (o *Options) hasLease() bool { return o.lease().Epoch() != 0 }

// sync waits until this node sees all samples that were written before, and those of applied.
func (o *Options) sync(ctx context.Context, applied model.Applied) error {
	return topology.SyncSamples(ctx, o.Node, applied, o.SyncTimeout)
}
