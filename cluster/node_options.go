package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Options configure a node. Name, Listen, and Peers or Join are required.
type Options struct {
	Name      string // of this node
	Listen    string // host:port for the other nodes
	Advertise string // host:port that other nodes dial. Default: this node's address in Peers, or Listen
	// Peers maps the names of the nodes that bootstrap the cluster, including this one, to
	// host:port. After the bootstrap, the addresses are only hints.
	Peers map[string]string
	// Without lists unavailable peers, so that the others can bootstrap without them. All other
	// peers must use the same list. It is ignored after the bootstrap.
	Without []string
	// Founding confirms a bootstrap with Without. It is the bootstrap ID that OnWait and the server
	// log report, and is valid only for the founding nodes' current data directories.
	Founding string
	Join     string // host:port of any node of a cluster to join, instead of Peers
	HTTP     string // client address of this node; used only in the status
	Dir      string // the engine's data directory, which also stores the node's identity

	// AutoShards lets the node choose the shards of a new data directory: it joins with the number of the cluster, and bootstraps
	// with placement.DefaultShards if all Peers have this option.
	AutoShards bool
	// ExpectedNodes is the size of the cluster for AutoShards, if more nodes than Peers will join.
	ExpectedNodes int

	// Zone is the failure domain of this node, such as an availability zone or a rack. Replicas and
	// metadata voters are spread across zones.
	Zone string
	// Weight is this node's share of the replicas, relative to the weights of the other nodes. Default:
	// placement.DefaultWeight.
	Weight int
	// HealAfter is how long a node must be down before its replicas are rebuilt on other nodes. 0: never.
	// The coordinator's value applies.
	HealAfter time.Duration
	// HealRate is like FetchRate, but applies only to the replicas that are rebuilt after HealAfter.
	HealRate int64
	// AutoAdd starts a rebalance when a member has no replicas. The coordinator's value applies.
	AutoAdd bool
	// SeriesCapacity is the number of active series that fit on this node. If it is positive,
	// engine.Options.MaxSeries is replaced with the capacity of the cluster, which follows from the
	// capacities of the nodes and the placement of the shards. See placement.Map.SeriesCapacity.
	SeriesCapacity int
	// Settings are the initial values of the settings that must be equal on all nodes. See Node.SetSettings.
	Settings map[string]Setting

	FS      vfs.FS      // default: the operating system's file system
	Network rpc.Network // default: TCP
	Logger  *slog.Logger
	// Tracer records shard moves, and this node's part of requests that other nodes trace. If it is
	// nil, tracing is disabled.
	Tracer trace.Tracer

	// Heartbeat is how long a follower waits for the leader before it starts an election. Default:
	// 500ms.
	Heartbeat time.Duration
	// CommitTimeout is how long a write waits for a leader and a quorum before it fails with
	// model.ErrUnavailable. Default: 5s.
	CommitTimeout time.Duration
	// TrailingLogs is the number of Raft log entries per group that are kept after a flush, so that
	// lagging replicas can catch up. Default: 1024.
	TrailingLogs uint64
	// FetchRate is the maximum rate, in bytes per second, at which blocks are fetched from other
	// nodes. 0: no limit.
	FetchRate int64
	// Isolated is the server's isolated setting. It is only reported in Status.
	Isolated bool
	// OnWait, if set, is called with a description of what Start is waiting for and how to resolve
	// it, and with "" when the wait ends. It must not block.
	OnWait func(why string)
	// OnConversionWait, if set, is called with true while Start waits for the remaining peers of a node with standalone data, and
	// with false otherwise. A server should then report that it is ready, because those peers may be started only
	// afterwards. It must not block.
	OnConversionWait func(waiting bool)
	// Budget, if set, limits the reads that this node serves for other nodes, in class budget.Peer,
	// or in class budget.Rule if the sender used rpc.WithRule.
	Budget *budget.Budget
	// MemoryBytes is the memory for the Raft log cache, which gets a ninth, and for the send queues of
	// connections, of which two can be full at the same time. The writes that a leader has not committed
	// yet are limited to another two ninths. Default: 144 MiB.
	MemoryBytes int64
	// Registerer, if set, registers the node's metrics.
	Registerer prometheus.Registerer

	recovering   bool          // see Recover
	compareEvery time.Duration // see repair_compare.go; tests wait less

	passed  func() time.Duration         // what has passed since some moment; clock.SinceBoot outside tests
	tap     tap                          // nil outside tests
	onPhase func(*Node, *placement.Move) // tests hear of a move before its next phase is written down
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Network == nil {
		o.Network = rpc.TCP{}
	}
	if o.Tracer == nil {
		o.Tracer = noop.Tracer{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Advertise = cmp.Or(o.Advertise, o.Peers[o.Name], o.Listen)
	if simulated, ok := o.Network.(interface{ Elapsed() time.Duration }); ok {
		o.passed = simulated.Elapsed // The boot clock is not virtual in a synctest bubble.
	}
	if o.passed == nil {
		o.passed = clock.SinceBoot
	}
	if o.Heartbeat == 0 {
		o.Heartbeat = 500 * time.Millisecond
	}
	if o.CommitTimeout == 0 {
		o.CommitTimeout = 5 * time.Second
	}
	if o.MemoryBytes == 0 {
		o.MemoryBytes = 144 << 20
	}
	if o.TrailingLogs == 0 {
		o.TrailingLogs = 1024
	}
	if o.compareEvery == 0 {
		o.compareEvery = compareEvery
	}
}

// Validate reports all invalid options in one error.
func (o *Options) Validate() error {
	var errs []error
	if o.Name == "" || strings.ContainsAny(o.Name, "@=,:/ ") {
		errs = append(errs, fmt.Errorf("cluster-node: invalid node name %q; the name must not be empty or contain spaces or any of @ = , : /", o.Name))
	}
	switch {
	case o.Join != "" && len(o.Peers) > 0:
		errs = append(errs, errors.New("cluster-join and cluster-peers are both set; use cluster-join to join a running cluster, or cluster-peers to bootstrap one"))
	case o.Join == "" && o.Peers[o.Name] == "":
		errs = append(errs, fmt.Errorf("cluster-peers: the list does not include this node, %q; add it, or set cluster-join to join a running cluster", o.Name))
	}
	if _, _, err := net.SplitHostPort(o.Join); err != nil && o.Join != "" {
		errs = append(errs, fmt.Errorf("cluster-join: %w", err))
	} else if o.Join != "" && (o.Join == o.Listen || o.Join == o.Advertise) {
		errs = append(errs, fmt.Errorf("cluster-join: %s is this node's own address; specify the address of a cluster member", o.Join))
	}
	if _, _, err := net.SplitHostPort(o.Listen); err != nil && (o.Listen != "" || o.Join != "") {
		errs = append(errs, fmt.Errorf("cluster-listen: %w", err))
	}
	if host, _, err := net.SplitHostPort(o.Advertise); err != nil {
		errs = append(errs, fmt.Errorf("cluster-advertise: %w", err))
	} else if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		errs = append(errs, fmt.Errorf("cluster-advertise: other nodes cannot connect to %s; specify an address of this host", o.Advertise))
	}
	for _, name := range o.Without {
		if name == o.Name {
			errs = append(errs, fmt.Errorf("cluster-without: %q is this node; start it without the setting to join the cluster of the other nodes", name))
		} else if _, listed := o.Peers[name]; !listed {
			errs = append(errs, fmt.Errorf("cluster-without: %q is not another node in cluster-peers", name))
		}
	}
	if 2*len(o.Without) >= len(o.Peers) && len(o.Without) > 0 {
		errs = append(errs, errors.New("cluster-without: more than half of cluster-peers must bootstrap the cluster, so that the excluded nodes cannot bootstrap a second one"))
	}
	at := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(o.Peers)) {
		addr := o.Peers[name]
		if _, _, err := net.SplitHostPort(addr); err != nil {
			errs = append(errs, fmt.Errorf("cluster-peers: %s: %w", name, err))
		}
		if other, twice := at[addr]; twice {
			errs = append(errs, fmt.Errorf("cluster-peers: %s and %s have the same address %s", other, name, addr))
		}
		at[addr] = name
	}
	if o.Weight < 0 || o.HealAfter < 0 {
		errs = append(errs, errors.New("cluster-weight and cluster-heal-after must not be negative"))
	}
	if o.Heartbeat < 50*time.Millisecond || o.CommitTimeout <= 0 {
		errs = append(errs, errors.New("cluster-heartbeat must be at least 50ms, and cluster-commit-timeout must be positive"))
	}
	return errors.Join(errs...)
}

// topology returns the node's record, which is the zero value with the default settings.
func (o *Options) topology() placement.Topology {
	if o.Weight == placement.DefaultWeight {
		return placement.Topology{Zone: o.Zone}
	}
	return placement.Topology{Zone: o.Zone, Weight: o.Weight}
}

// MayForm returns an error if the peers should not bootstrap a cluster. It does not apply to a node
// of an existing cluster, which may have shrunk to that size.
func (o *Options) MayForm() error {
	if len(o.Peers) == 2 {
		return errors.New("cluster-peers: a cluster of two nodes cannot tolerate a failure; bootstrap with three nodes, or with one and add more; to join a running cluster, set cluster-join")
	}
	return nil
}

// ParsePeers parses a list such as "n1=host:port,n2=host:port".
func ParsePeers(s string) (map[string]string, error) {
	peers := map[string]string{}
	for _, part := range strings.Split(s, ",") {
		name, addr, ok := strings.Cut(strings.TrimSpace(part), "=")
		if !ok || name == "" || addr == "" {
			return nil, fmt.Errorf("cluster-peers: %q is not of the form name=host:port", part)
		}
		if _, twice := peers[name]; twice {
			return nil, fmt.Errorf("cluster-peers: %s is listed twice", name)
		}
		peers[name] = addr
	}
	return peers, nil
}
