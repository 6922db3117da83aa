package backfill

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Client is the name of backfills in the budget of reads and in the list of queries.
const Client = "backfill"

// SLOTeamLabel is the label with the team of a stored SLO.
const SLOTeamLabel = "slo_team"

// Host has what backfills share with live evaluation. All fields except Budget are required, and are used concurrently.
type Host struct {
	// Groups returns the groups that a request may backfill, and all others, including those of paused rules.
	Groups func(request context.Context) (permitted, excluded []Group)
	// Query runs an instant query as live evaluation does, on behalf of Client.
	Query    func(ctx context.Context, expr string, t time.Time) (promql.Vector, Estimates, error)
	Appender Appender
	// Node.SyncMetadata makes Store and Groups reflect all earlier changes on any node.
	Node        topology.Node
	SyncTimeout time.Duration // of the wait for earlier samples
	Store       model.RecordStore
	Budget      *budget.Budget
	Clock       clock.Clock
	Logger      *slog.Logger
}

// sync waits until this node sees all earlier samples, and those of applied.
func (h *Host) sync(ctx context.Context, applied model.Applied) error {
	return topology.SyncSamples(ctx, h.Node, applied, h.SyncTimeout)
}

// Estimates are the annotations of a query about downsampled data.
type Estimates struct{ Warnings, Infos []string }

// Appender stores the results of rules.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// Group is an immutable snapshot of a rule group.
type Group struct {
	Name, File string
	Team       string
	Tenant     string
	SLO        bool // it was generated for an SLO
	Interval   time.Duration
	Offset     time.Duration // of the sample times before the slots
	Access     *auth.Access
	Saved      time.Time // when its stored document was saved; zero for other groups
	Rules      []Rule    // the recording rules, in the order of evaluation
	Live       LiveGroup
}

// LiveGroup is the live evaluation of a Group. Its methods are called concurrently.
type LiveGroup interface {
	// Slot returns the last evaluation time at or before t.
	Slot(t time.Time) time.Time
	// NextSlot returns the first slot for which results can still be stored, or zero if no reachable node evaluates the group.
	NextSlot(ctx context.Context) time.Time
	// Changed reports whether the rules or the scope differ from the snapshot, or the group was removed.
	Changed() bool
}

// Rule is a recording rule.
type Rule struct {
	Name     string
	Query    string
	Labels   labels.Labels
	Recorder Recorder // that has not stored anything
}

// QueryFunc returns the result of an instant query.
type QueryFunc func(ctx context.Context, expr string, t time.Time) (promql.Vector, error)

// Recorder evaluates a rule with the code of live evaluation. It remembers the series that it has last stored, to mark
// those that disappear as stale. It is not safe for concurrent use.
type Recorder interface {
	// Expression returns the expression that Record passes to its QueryFunc.
	Expression(ctx context.Context) string
	// Record returns the results of the rule at t.
	Record(ctx context.Context, run QueryFunc, t time.Time) (promql.Vector, error)
	// Store appends the results, and the stale markers for the previous results that they lack.
	Store(ctx context.Context, to Appender, results promql.Vector, t time.Time) error
	// AssumeStored has the effect of Store on the Recorder, but appends nothing.
	AssumeStored(results promql.Vector)
	// Clone returns an independent Recorder in the same state.
	Clone() Recorder
}
