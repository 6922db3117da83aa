package mover

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// Intervals of the coordinator.
const (
	CoordinateEvery  = time.Second            // between rounds, in addition to a round after each change of the map
	coordinateSoon   = 100 * time.Millisecond // between the steps of a move
	strayEvery       = 30 * time.Second       // between searches for members that are not in the map
	moveErrorEvery   = 5 * time.Second        // between updates of a move's recorded error
	moveBlockedAfter = 2 * time.Second        // of failing steps, after which other moves may use a move's destination
	moveTurn         = 5 * time.Minute        // after which they may do so in any case
	autoAddHealAfter = time.Minute            // replaces a longer HealAfter if AutoAdd has a new member for the replicas
	SurveyEvery      = 5 * time.Second        // between checks whether to start an automatic plan
)

// Map is the replicated cluster map.
type Map interface {
	// Current returns the local copy, which may be outdated. It must not be modified.
	Current() *placement.Map
	// Fresh returns a private copy with all changes that were acknowledged before the call.
	Fresh(context.Context) (*placement.Map, error)
	// Term returns the Raft term in which this node leads the metadata group, or 0 if it does not lead.
	Term() uint64
	// AsLeader is like Fresh, but trusts that this node still leads.
	AsLeader(context.Context) (*placement.Map, error)
	// Change commits a change. It fails with model.ErrConflict if a guard does not hold.
	Change(build func(*model.RecordChange) error) error
	// IgnoreConflictIf returns the error of Change, or nil for a conflict after which done holds.
	IgnoreConflictIf(ctx context.Context, err error, done func(*placement.Map) bool) error
	// Wait blocks until the map has changed since *seen, or for the timeout. It returns false if ctx has ended.
	Wait(ctx context.Context, seen *uint64, timeout time.Duration) bool
}

// Membership reads and changes the members of a Raft group through its leader.
type Membership interface {
	View(ctx context.Context, group uint64) (*wire.GroupView, error)
	Change(ctx context.Context, group uint64, c *wire.GroupChange) error
	// CaughtUp reports whether a node's replica is close to the leader in v.
	CaughtUp(ctx context.Context, name string, group uint64, v *wire.GroupView) bool
}

// Peers sends requests to nodes, as peers.Pool does.
type Peers interface {
	Self() string
	Reachable(name string) bool
	Call(ctx context.Context, name string, k rpc.Kind, group uint64, data []byte) ([]byte, error)
	Progress(ctx context.Context, name string, groups ...uint64) ([]peers.Progress, error)
}

// Prober reports the state of the nodes, including this one.
type Prober interface {
	Survey(ctx context.Context, names []string) *Survey
	Ping(ctx context.Context, name string) error
	Addresses(name string) []string // the most likely first
	Draining() bool                 // whether this node is shutting down or low on disk space
}

// Options configure a Mover. The interfaces, Logger and Tracer are required.
type Options struct {
	Map        Map
	Membership Membership
	Peers      Peers
	Prober     Prober
	HealAfter  time.Duration // see cluster.Options
	AutoAdd    bool
	Logger     *slog.Logger
	Tracer     trace.Tracer
	OnPhase    func(*placement.Move) // if set, called before the next phase of a move is recorded

	// InitialRecords, if set, returns the records that are stored in the same change as the first map.
	InitialRecords func() []model.Change
}

// Mover handles requests to change the placement, and runs plans while this node leads the metadata group.
type Mover struct {
	Options
	healing atomic.Pointer[healingReport] // set only on the coordinator
}

// healingReport is the outcome of the coordinator's last survey. It is immutable.
type healingReport struct {
	text string
	down []string // the nodes that text assumes to be down
}

// New returns a Mover. It moves nothing until Coordinate and RunPlans are running.
func New(o Options) *Mover { return &Mover{Options: o} }

// HealingStatus returns the text for cluster.Status.Healing. It is empty on all nodes but the coordinator, and
// between the return of a node and the next survey.
func (mv *Mover) HealingStatus() string {
	report := mv.healing.Load()
	if report == nil || slices.ContainsFunc(report.down, mv.Peers.Reachable) {
		return ""
	}
	return report.text
}
