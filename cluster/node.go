package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/cluster/internal/fingerprint"
	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/rounds"
	"github.com/strandline-db/strandline/cluster/internal/settings"
	"github.com/strandline-db/strandline/cluster/internal/transport"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// metaStream is the log stream, and the number, of the metadata's group.
const metaStream = wal.StreamID(wire.MetaGroup)

// Node is a member of a cluster, and the engine's Committer. Each of its components is documented with its type.
type Node struct {
	opts     Options
	replicas *engine.Replicas
	storage  *storage
	metrics  *metrics

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	once   sync.Once // of Close

	// Identity.
	name          string
	raftID        raft.ServerID
	addr          string // the address at which other nodes reach this one
	identity      *identity
	life          uint64 // random ID of this process
	starts        *starts
	logRecovery   *logRecovery
	recoveryToken chan struct{} // held while a request of a live recovery is handled

	// Startup and shutdown.
	waits    atomic.Pointer[string] // what startup is waiting for; see waitsFor
	started  atomic.Bool            // all existing replicas are running
	draining atomic.Bool

	conversionNoted atomic.Pointer[time.Time] // when the latest conversionNotice arrived

	// The other nodes.
	listener      net.Listener
	addresses     *peers.AddressBook
	peers         *peers.Pool
	liveness      *peers.Liveness
	settings      *settings.Watcher
	health        *health.Monitor
	probed        sync.Map // the probedProcess of each member that has responded to its latest probe
	outdated      outdatedMembers
	conditions    atomic.Pointer[conditionSource]
	discovered    atomic.Bool // service discovery has synchronized since the start
	buffers       rpc.Buffers
	traffic       traffic
	protocol      wire.Protocol
	refusedOthers *rate.Limiter // limits warnings, because a rejected node retries twice per second
	refusedUs     *rate.Limiter // limits warnings about nodes that reject this one
	answerer      atomic.Pointer[Answerer]

	// The cluster's map.
	clusterMap *clusterMap
	registrar  *registrar
	mover      *mover.Mover

	// Raft groups, their members and leaders.
	leaders       *leaders
	membership    *membership
	heartbeats    *transport.Ticker
	announcements *announcements
	ageClock      *transport.Clock
	groups        groups
	shards        *localShards
	balancer      *balancer
	runner        *groupRunner
	reconciler    *reconciler

	// Writes.
	requests     *rounds.Queue[*request]
	forwarder    *forwarder
	hasher       *fingerprint.Hasher // for protocol.Secret; nil without one
	queue        *proposalQueue
	pendingBytes atomic.Int64 // the sum of group.pendingBytes
	numbers      numbers
	seriesMemory *seriesMemory

	// Reads, and feeds of subscribers.
	readIndex *readIndex
	reads     *reads.Service

	// Repairs.
	repairer *blockRepairer
	fetches  *fetches
	offers   *offers
	notes    *notes
}

var _ engine.Committer = (*Node)(nil)

// Start starts a node. It returns when the cluster has bootstrapped and all groups are running, so
// it may wait indefinitely for other nodes. Call it from engine.Options.Replicate.
func Start(ctx context.Context, o *Options, r *engine.Replicas) (_ *Node, err error) {
	n, err := newNode(ctx, o, r)
	if err != nil {
		return nil, err
	}
	if n.starts, err = newStarts(r.Log(), n.identity.get().Incarnation); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()
	n.wg.Go(n.commitRounds) // Writes are forwarded while the replicas load.
	if err := n.loadReplicas(); err != nil {
		return nil, err
	}
	if err := n.storage.checkRestored(); err != nil {
		return nil, err
	}
	if err := n.checkMayGrow(ctx); err != nil {
		return nil, err
	}
	if err := n.storage.adoptStandaloneData(); err != nil {
		return nil, err
	}
	if n.listener, err = n.opts.Network.Listen(n.opts.Listen); err != nil {
		return nil, fmt.Errorf("cluster-listen: %w", err)
	}
	n.wg.Go(func() { n.accept(n.ctx, n.listener) })
	b := &bootstrap{opts: &n.opts, storage: n.storage, peers: n.peers, waitsFor: n.waitsFor, awaitsConversion: n.awaitsConversion}
	if err := b.run(ctx); err != nil {
		return nil, err
	}
	n.peers.Reconnect() // with the cluster's id
	n.noteAddresses()
	changed, stop := n.replicas.WatchRecords(placement.Prefix)
	err = n.clusterMap.load()
	n.wg.Go(func() { n.clusterMap.watch(changed, stop) })
	if err != nil {
		return nil, err
	}
	n.wg.Go(n.discoverAddresses) // log recovery may have to reach the other nodes
	if err := n.logRecovery.resolve(ctx); err != nil {
		return nil, err
	}
	if err := n.runner.dropLost(); err != nil {
		return nil, err
	}
	if err := n.storage.grow(ctx); err != nil {
		return nil, err
	}
	if err := n.storage.adoptRestored(ctx); err != nil {
		return nil, err
	}
	if err := n.runner.startGroups(); err != nil {
		return nil, err
	}
	if err := n.metrics.register(n.opts.Registerer); err != nil {
		return nil, err
	}
	n.started.Store(true)
	n.runAll()
	<-n.health.Probed() // so that Now is correct; a probe times out after a second
	return n, nil
}

// newNode creates the components of a node, and starts none of them.
func newNode(ctx context.Context, o *Options, r *engine.Replicas) (*Node, error) {
	n := &Node{opts: *o, replicas: r}
	n.opts.EnsureDefaults()
	if err := n.opts.Validate(); err != nil {
		return nil, err
	}
	n.ctx, n.cancel = context.WithCancel(context.WithoutCancel(ctx))
	var err error
	if n.storage, err = openStorage(n.ctx, &n.opts, r); err != nil {
		return nil, err
	}
	n.identity = n.storage.identity
	n.raftID = wire.ServerID(n.opts.Name, n.identity.get().Incarnation)
	n.metrics = newMetrics(n)
	n.name = n.opts.Name
	n.addr = n.opts.Advertise
	n.life = rand.Uint64() | 1
	n.logRecovery, n.recoveryToken = newLogRecovery(n), make(chan struct{}, 1)

	n.addresses = peers.NewAddressBook(n.opts.Peers)
	n.outdated.logger = n.opts.Logger
	n.refusedOthers = newRefusalLimiter()
	n.refusedUs = newRefusalLimiter()
	n.peers = peers.NewPool(n.ctx, &n.wg, n.name, n.linkOptions(), n.handle)
	n.clusterMap = &clusterMap{n: n, changeSignal: newChangeSignal()}
	n.settings = settings.NewWatcher(n.peers, prober{n}, n.opts.Logger)
	n.settings.Set(n.opts.Settings)
	n.health = newHealthMonitor(n)
	r.SetWritePolicy(n.Now, n.keepsWriting)
	n.shards = &localShards{opts: &n.opts, storage: n.storage, groups: &n.groups, clusterMap: n.clusterMap}

	n.leaders = &leaders{peers: n.peers, groups: &n.groups, holders: n.clusterMap.Holders, heartbeat: n.opts.Heartbeat}
	n.membership = &membership{n.leaders}
	n.mover = mover.New(n.moverOptions())
	n.liveness = peers.NewLiveness(n.peers, n.leaders, n.opts.livenessTimeout())
	n.heartbeats = transport.NewTicker(n.opts.Heartbeat / heartbeatsPerTimeout)
	n.announcements = newAnnouncements()
	n.ageClock = transport.NewClock(n.opts.passed)
	n.balancer = &balancer{groups: &n.groups, clusterMap: n.clusterMap, replicas: r, settings: n.settings, health: n.health, self: n.name}
	n.runner = &groupRunner{ctx: n.ctx, wg: &n.wg, opts: &n.opts, storage: n.storage, groups: &n.groups, repairs: n.metrics.repairs, startStopToken: make(chan struct{}, 1),
		newGroup: func(id uint64) *group { return newGroup(n, id, n.storage.machine(id), r.Log()) }}
	n.registrar = &registrar{ctx: n.ctx, opts: &n.opts, storage: n.storage, shards: n.shards, clusterMap: n.clusterMap}
	n.registrar.seriesCapacity.Store(int64(n.opts.SeriesCapacity))
	n.reconciler = &reconciler{ctx: n.ctx, wg: &n.wg, opts: &n.opts, raftID: n.raftID, storage: n.storage, groups: &n.groups, shards: n.shards,
		runner: n.runner, registrar: n.registrar, clusterMap: n.clusterMap, membership: n.membership, peers: n.peers}

	n.protocol, n.hasher = newProtocol()
	n.requests = rounds.NewQueue[*request](n.opts.requestRounds())
	n.queue = &proposalQueue{rounds: rounds.NewQueue[[]*proposal](n.opts.proposalRounds())}
	n.forwarder = &forwarder{ctx: n.ctx, silence: n.opts.livenessTimeout() / 2, leaders: n.leaders, queue: n.queue}
	n.buffers.MaxQueued = int(n.opts.MemoryBytes / 9 * 4)
	n.seriesMemory = newSeriesMemory(n)

	n.readIndex = &readIndex{n.leaders}
	n.reads = reads.New(n.ctx, n.readsOptions())

	n.fetches = newFetches(n.peers, n.opts.FetchRate, n.metrics.fetched)
	n.fetches.healLimit = fetchLimiter(n.opts.HealRate)
	n.fetches.healing = func(shard uint64) bool { return mover.IsHealing(n.clusterMap.Current(), shard, n.name) }
	n.storage.prepareInstall = func(ctx context.Context, shard uint64, from string, offer []byte) (shard.Fetch, error) {
		if g := n.groups.get(shard); g != nil {
			g.noteOffer(offer)
		}
		return n.fetches.blocksOf(shard, from), n.shards.awaitChildren(ctx, int(shard), offer)
	}
	n.repairer = &blockRepairer{ctx: n.ctx, storage: n.storage, groups: &n.groups, peers: n.peers, fetches: n.fetches, repairs: n.metrics.repairs}
	n.offers = newOffers(n.ctx, r, n.opts.Logger)
	n.notes = newNotes()
	return n, nil
}

// runAll starts the background goroutines, which run until the node closes.
func (n *Node) runAll() {
	for _, run := range []func(){
		func() { n.queue.run(n.ctx) },        // combines writes into log entries
		n.announceCommits,                    // notifies followers of commits
		n.checkLeaders,                       // detects silent leaders
		func() { n.balancer.run(n.ctx) },     // transfers leadership to the preferred nodes
		n.watchDisk,                          // stops the node if the disk hangs
		func() { n.liveness.Run(n.ctx) },     // detects unresponsive nodes
		func() { n.health.Run(n.ctx) },       // maintains the health records
		n.reads.RouteFeeds,                   // routes feeds around unreachable leaders
		n.registrar.run,                      // maintains this node's record in the map
		n.watchSettings,                      // compares this node's settings with those of the others
		n.watchAlone,                         // stops a new cluster if its peers belong to another
		n.reconciler.run,                     // starts and stops replicas to match the map
		func() { n.mover.Coordinate(n.ctx) }, // maintains the membership, while this node leads the metadata
		func() { n.mover.RunPlans(n.ctx) },   // runs the moves, likewise
		n.reclaimSpace,                       // frees disk space while replication waits for it
		n.repairer.run,                       // repairs corrupt blocks
		n.compareReplicas,                    // compares the replicas of each shard
		n.runner.clearFloors,                 // ends the vote restrictions of replicas that have caught up
		n.logRecovery.watchStarts,            // detects a rollback of the data directory
	} {
		n.wg.Go(run)
	}
}

// linkOptions are what this node's links have in common.
func (n *Node) linkOptions() *rpc.LinkOptions {
	return &rpc.LinkOptions{
		Network:   n.opts.Network,
		Buffers:   &n.buffers,
		Logger:    n.opts.Logger,
		Addresses: n.addresses.Lookup,
		Greet: func(conn net.Conn, name string) error {
			return n.identity.sendGreeting(conn, n.addr, name, n.starts.greetingTo(name))
		},
		Gone:   n.onPeerGone,
		Warn:   func() bool { return n.refusedUs.Allow() },
		Errors: answeredErrors,

		RequireProtocol: n.requireProtocol,
		AcceptProtocol:  acceptProtocol,
		Traffic:         n.traffic.with,
	}
}

// answeredErrors are the errors that a node recognizes in the responses of its peers. Add new ones at
// the end, because the position is the error code. A node that does not know a code matches the start of the text.
var answeredErrors = []error{
	wire.ErrLeaderUnreachable, model.ErrUnavailable, model.ErrOverloaded, model.ErrFailed, model.ErrReadOnly, model.ErrLimit, model.ErrConflict,
	ErrIdentity, wire.ErrBehind, rpc.ErrMessage, model.ErrObjectStore, wire.ErrNeedsObjects, engine.ErrSplit, errRestoring,
}

func (n *Node) fail(err error) { n.storage.fail(err) }

// Flush implements engine.Committer.
func (n *Node) Flush(ctx context.Context, shard int) error {
	if g := n.groups.get(uint64(shard)); g != nil {
		if err := g.flush(ctx); err != nil {
			return err
		}
	}
	if shard == n.replicas.Len()-1 {
		return n.groups.meta().flush(ctx)
	}
	return nil
}

// Peers implements engine.Committer.
func (n *Node) Peers() engine.Peers { return allMembers{n} }

// allMembers implements engine.Peers with requests from a node to the members of its cluster.
type allMembers struct{ *Node }

// Leads implements engine.Committer.
func (n *Node) Leads(shard int) bool {
	g := n.groups.get(uint64(shard))
	return g != nil && g.leads()
}

// LeadsMetadata reports whether this node leads the metadata group. That node performs the tasks
// that must run on only one node of the cluster.
func (n *Node) LeadsMetadata() bool {
	g := n.groups.get(wire.MetaGroup)
	return g != nil && g.leads()
}

// MetadataTerm returns the Raft term in which this node leads the metadata group, or 0 if it does not
// lead. If two calls return the same term, no other node has led in between.
func (n *Node) MetadataTerm() uint64 {
	g := n.groups.get(wire.MetaGroup)
	if g == nil {
		return 0
	}
	if term := g.raft.CurrentTerm(); g.leads() && g.raft.CurrentTerm() == term {
		return term
	}
	return 0
}

// Close implements engine.Committer.
func (n *Node) Close() error {
	var err error
	n.once.Do(func() {
		n.cancel()
		n.runner.startStopToken <- struct{}{} // from here on no group starts
		order := n.groups.running()
		<-n.runner.startStopToken
		var futures []raft.Future
		for _, g := range order {
			futures = append(futures, g.raft.Shutdown())
		}
		for _, f := range futures {
			err = errors.Join(err, f.Error())
		}
		if n.listener != nil {
			err = errors.Join(err, n.listener.Close())
		}
		n.wg.Wait()
		n.offers.endAll()
		n.metrics.unregister(n.opts.Registerer)
	})
	return err
}
