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
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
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

// Leadership reports whether this node may evaluate rules and send alerts. Both
// methods are safe for concurrent use.
type Leadership interface {
	Leads() bool
	// Changed returns a channel that gets a value after Leads may have changed.
	Changed() <-chan struct{}
}

// Cluster assigns rule groups to the nodes of a cluster. It assigns units, each of which has one stored group, or all
// other groups with the same name. Its methods are called concurrently.
type Cluster interface {
	// Offer replaces the units that this node has: a digest of each, by ID. A changed unit loses its grant.
	Offer(versions map[uint64]uint64)
	// Grant returns 0 unless this node may evaluate a unit, and a different number after each interruption.
	Grant(id uint64) uint64
	// Changed receives a value after the result of Grant may have changed.
	Changed() <-chan struct{}
	// SetCosts reports the fraction of time for which each unit is busy.
	SetCosts(costs map[uint64]float64)
	// Confirm reports whether a unit no longer exists in the cluster, or is still this node's under the grant.
	Confirm(ctx context.Context, id, grant uint64) (bool, error)
	// AskPeers sends one of API.Calls to the other nodes. It returns the successful responses, and the nodes that failed.
	AskPeers(ctx context.Context, path, query string) (bodies [][]byte, failed []string)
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
	// Sync waits until this node sees all that was written before, and w. Nil: it always does.
	Sync        func(ctx context.Context, w model.Applied) error
	Leadership  Leadership // nil: always this node
	Cluster     Cluster    // distributes the groups while this node leads; nil: this node evaluates all
	ExternalURL *url.URL   // of this server; nil: unknown
	// Leased reports whether this node is in contact with the leader that assigns the groups of Cluster. While it
	// is not, possibly no node evaluates them, so it renews their firing alerts. Nil means always.
	Leased func() bool
	// Exclusive reports whether a unit that Cluster has granted to this node certainly has no later owner. A grant can
	// outlast that, so this node otherwise renews only the alerts that Alertmanager still has. Nil means always.
	Exclusive func(unit uint64) bool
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
	// Partial, if set, lets some alerts fire while Sync fails because of unavailable shards.
	Partial *Partial
	// Gatherer has the metrics of this process, and Target the labels that a scrape adds to them. They let every
	// node evaluate the built-in alerts about its own state without storage. Without a Gatherer, these are
	// evaluated like other rules.
	Gatherer prometheus.Gatherer
	Target   labels.Labels
	// StandbyRules returns nil unless this node belongs to a standby. Otherwise, its result replaces the built-in alerts
	// about the node's own state, and is evaluated although the node does not lead. Leadership must announce a change
	// of the result. Nil means that the node never belongs to a standby.
	StandbyRules func() []Spec
	// ExternalLabels are added to each alert that does not have them itself, and known to
	// templates. Nil: none.
	ExternalLabels func() labels.Labels
	// AccessOf is auth.Authenticator.AccessOf for the current settings. If it is nil, the stored groups of teams are suspended.
	AccessOf func(*auth.Owner) (*auth.Access, error)
	// TeamDiffers reports whether most nodes of the Cluster give a team another scope than this one does, which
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
	if o.Sync == nil {
		o.Sync = func(context.Context, model.Applied) error { return nil }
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
	if o.Leased == nil {
		o.Leased = func() bool { return true }
	}
	if o.Exclusive == nil {
		o.Exclusive = func(uint64) bool { return true }
	}
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.ResendDelay = cmp.Or(o.ResendDelay, time.Minute)
	o.OutageTolerance = cmp.Or(o.OutageTolerance, time.Hour)
}

// leads reports whether this node may evaluate groups and send their alerts.
func (o *Options) leads() bool { return o.Leadership == nil || o.Leadership.Leads() }
