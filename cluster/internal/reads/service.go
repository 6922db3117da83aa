package reads

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// feedWait and workWait are below rpc.SilenceTimeout, so a node without a result responds before it counts as silent.
const (
	viaPeerEvery      = time.Second            // between searches for shards whose feeds must come from a peer
	reconcileEvery    = 2 * time.Second        // between checks of a feed's sources, if the map does not change
	feedRetry         = 200 * time.Millisecond // between those checks while a source is missing
	feedWait          = time.Second            // maximum duration of a poll
	feedIdle          = 30 * time.Second       // without a poll, after which a feed is closed
	feedAwaited       = 30 * time.Second       // after a wait for a write, during which new feeds must include it
	feedLeaderTimeout = 3 * time.Second        // without contact to a leader, after which served feeds are closed
	workWait          = time.Second            // maximum duration of a poll for a result
	workIdle          = 20 * time.Second       // without a poll, after which a result is discarded
)

// Replica is the local replica of a Raft group. Two values are equal only if they are the same run of it.
type Replica interface {
	ID() uint64
	Applied() uint64
	// Staleness returns the maximum age of its data, or wire.NeverFresh.
	Staleness(now time.Time) time.Duration
	NeverCaughtUp() bool
	// Recovering reports whether it may lack entries that it had before it restarted.
	Recovering() bool
	// OutOfContact reports whether it is a follower whose staleness exceeds the liveness timeout.
	OutOfContact(now time.Time) bool
	// StaysOutOfContact waits for up to that timeout, and reports whether OutOfContact still holds.
	StaysOutOfContact() bool
	// LeaderSilentFor reports whether it is a follower that has received nothing for a duration.
	LeaderSilentFor(time.Duration) bool
}

// Locator finds the local replicas.
type Locator interface {
	Replica(group uint64) Replica // nil if there is none
	Holds(shard int) bool         // whether the local replica serves reads
	Readable() []Replica          // all that serve reads, including the metadata; the caller owns the slice
	AwaitSplit(context.Context)   // waits briefly while a split is being applied
}

// Freshness waits for local replicas to catch up.
type Freshness interface {
	// Sync waits until they have the consistency w, and returns their maximum staleness.
	Sync(ctx context.Context, w *topology.Freshness, replicas []Replica) (time.Duration, error)
	// CatchUp waits until they have applied the read index of their leaders.
	CatchUp(ctx context.Context, level topology.Level, replicas []Replica) error
}

// Map is the local copy of the cluster map.
type Map interface {
	Current() *placement.Map
	Holders(group uint64) []string // the nodes that have a replica
	Raised() <-chan struct{}       // is closed at the next change or call of Raise
	Raise()
}

// Liveness detects unreachable nodes, as peers.Liveness does.
type Liveness interface {
	Unresponsive(name string) bool
	WithQuorum(ctx context.Context, timeout time.Duration, groups []uint64) (context.Context, context.CancelFunc)
}

// Options configure a Service. All but Budget are required.
type Options struct {
	Map       Map
	Locator   Locator
	Freshness Freshness
	Liveness  Liveness
	Healthy   func(name string) bool // reports whether a node is fit to serve clients
	Peers     *peers.Pool
	Replicas  *engine.Replicas
	Life      uint64             // random ID of this process; see Source
	Now       func() time.Time   // the clock for Replica.Staleness
	Budget    *budget.Budget     // limits the reads for other nodes
	Fragments prometheus.Counter // counts the fragments that are evaluated for other nodes
	Logger    *slog.Logger

	Heartbeat, LivenessTimeout, CommitTimeout time.Duration
}

// Service reads from the whole cluster, and serves the reads of other nodes.
type Service struct {
	opts       Options
	ctx        context.Context // ends with the node
	name       string
	local      *server
	feeds      openFeeds
	feedRoutes *feedRoutes
	feedServer *feedServer
	preference atomic.Pointer[preference]
}

// New returns a Service that works until ctx ends. The caller must run RouteFeeds.
func New(ctx context.Context, o Options) *Service {
	svc := &Service{opts: o, ctx: ctx, name: o.Peers.Self()}
	svc.local = newServer(o.Life, o.Replicas, svc.holdsAll, o.Budget, o.Fragments)
	svc.feedRoutes, svc.feedServer = newFeedRoutes(svc), newFeedServer(svc)
	return svc
}

// WithPeer returns the context for the requests of another node.
func WithPeer(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, peerKey{}, name)
}

// Handle is a peers.Handler. It returns false, and does not respond, if the request is not for this package.
func (svc *Service) Handle(ctx context.Context, from *rpc.Wire, m *rpc.Message, respond func([]byte, error)) bool {
	switch m.Kind {
	case rpc.KindSync:
		svc.serveRead(ctx, m, respond, func(ctx context.Context) ([]byte, error) { return svc.handleSync(ctx, m.Data) })
	case rpc.KindOpenSelect:
		svc.handleOpen(ctx, from, m, respond, svc.local.openSelect)
	case rpc.KindOpenFragment:
		svc.handleOpen(ctx, from, m, respond, svc.local.openFragment)
	case rpc.KindNext:
		go func() { withFailover(respond)(svc.local.handleNext(from, m.Data)) }()
	case rpc.KindEnd:
		go func() { respond(nil, svc.local.handleEnd(from, m.Data)) }()
	case rpc.KindNames:
		svc.serveRead(ctx, m, respond, func(ctx context.Context) ([]byte, error) { return svc.local.handleNames(ctx, m.Data) })
	case rpc.KindChanges:
		go func() { respond(svc.local.handleChanges(ctx, m.Data)) }()
	case rpc.KindFeed:
		svc.serveRead(ctx, m, respond, func(ctx context.Context) ([]byte, error) { return svc.feedServer.open(ctx, from, m.Data) })
	case rpc.KindFeedPoll:
		go func() { withFailover(respond)(svc.feedServer.poll(ctx, from, m.Data)) }()
	case rpc.KindFeedNudge:
		respond(nil, svc.feedServer.nudge(from, m.Data))
	case rpc.KindFeedClose:
		respond(svc.feedServer.feeds.handleEnd(from, m.Data))
	case rpc.KindWorkPoll:
		go func() { withFailover(respond)(svc.local.handleWorkPoll(from, m.Data)) }()
	case rpc.KindWorkEnd:
		respond(svc.local.works.handleEnd(from, m.Data))
	default:
		return false
	}
	return true
}

// Disconnect closes everything that another node has opened on a connection.
func (svc *Service) Disconnect(from *rpc.Wire) {
	svc.local.streams.end(0, from)
	svc.feedServer.feeds.end(0, from)
	svc.local.works.end(0, from)
}

// OpenHandles returns the numbers of reads and feeds that other nodes have open.
func (svc *Service) OpenHandles() (reads, feeds int) {
	return svc.local.streams.count() + svc.local.works.count(), svc.feedServer.feeds.count()
}
