package cluster

import (
	"context"
	"encoding/json"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
)

// helloAnswer is the answer to a hello: who a node is, and how its folder places series.
type helloAnswer struct {
	self
	PairLabel string `json:"pairLabel,omitempty"`
	Waits     string `json:"waits,omitempty"` // what the start waits for
	Now       int64  `json:"now,omitempty"`   // by its clock, in milliseconds
	Level     int    `json:"level,omitempty"` // of log entries, the newest that it understands
	Held      bool   `json:"held,omitempty"`  // max-feature-level limits Level
	// Defaults is the newest engine.CreationDefaults that the node supports. Releases before 0.9.0 omit it.
	Defaults int `json:"defaults,omitempty"`
	// Protocol is the node's wire.ProtocolVersion. Releases before 0.7.0 omit it.
	Protocol uint64 `json:"protocol,omitempty"`
	// LevelHold is set in the week after the node was upgraded.
	LevelHold *engine.LevelHold `json:"levelHold,omitempty"`
	// Known is what the node remembers of the one that asks; see logrecovery_rollback.go.
	Known *lastStart `json:"known,omitempty"`
	// Connected are the nodes that it has a connection to.
	Connected []string `json:"connected,omitempty"`
	// Placement has the zone, weight and free disk space of the node.
	Placement *mover.PlacementReport `json:"placement,omitempty"`
	// BaseShards is the number of shards before any split.
	BaseShards int `json:"baseShards,omitempty"`
	// PreferredShards is set by a new node with Options.AutoShards; see member_shardcount.go.
	PreferredShards int `json:"preferredShards,omitempty"`
	// Advertised has the addresses of the node and of the peers that have connected to it.
	Advertised map[string]string `json:"advertised,omitempty"`
	// Split is nil until a split has been requested.
	Split *engine.SplitStatus `json:"split,omitempty"`
	// Settings changes whenever the node's settings do. It is 0 if the node does not report them.
	Settings uint64 `json:"settings,omitempty"`
	// Retention has the retention settings of the node.
	Retention engine.RetentionReport `json:"retention,omitzero"`
	// FreeSeriesBytes is the memory left for new series, which can be negative. It is nil if there is no limit,
	// or if the disk is full.
	FreeSeriesBytes *int64 `json:"freeSeriesBytes,omitempty"`
	// HistoryFull reports that imports must wait until the node has flushed. It is false if the disk is full.
	HistoryFull bool `json:"historyFull,omitempty"`
	// Health is set only in the response to a member's probe.
	Health *health.Report `json:"health,omitempty"`
	// ProbeVersion is the newest probe.Version that the node accepts. It is set with Health. Release 0.8.0 sends
	// compact probes only after it has received this.
	ProbeVersion int `json:"probeVersion,omitempty"`
}

// shards returns the number of shards that the node knows of, or 0 if it knows of no split.
func (a *helloAnswer) shards() int {
	if a.Split == nil {
		return 0
	}
	return a.Split.Shards
}

// hello requests the identity and the capabilities of a node, which may be this one.
func (n *Node) hello(ctx context.Context, to string) (helloAnswer, error) {
	if to == n.name {
		return n.sayHello(to), nil
	}
	return helloOn(ctx, n.peers.Link(to))
}

// helloOn sends a hello to the node at the other end of a link.
func helloOn(ctx context.Context, l *rpc.Link) (helloAnswer, error) { return helloWith(ctx, l, nil) }

// helloWith is like helloOn, for a hello with a body.
func helloWith(ctx context.Context, l *rpc.Link, request []byte) (s helloAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, peers.HelloWait)
	defer cancel()
	b, err := l.Call(ctx, rpc.KindHello, 0, request)
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(b, &s)
}

// sayHello returns the identity and the capabilities of this node, for the node named to.
func (n *Node) sayHello(to string) helloAnswer {
	a := helloAnswer{self: n.identity.get(), PairLabel: n.replicas.PairLabel(), Now: n.replicas.Options().Clock.Now().UnixMilli(), Level: n.storage.replicas.MaxLevel(),
		Held: n.storage.held(), Known: n.starts.remembered(to), Connected: n.peers.Connected(), Settings: n.settings.Report(n.name).Revision}
	a.Defaults = engine.DefaultsLabels
	a.Protocol = n.protocol.Version
	a.LevelHold = n.replicas.LevelHold()
	a.BaseShards = n.storage.baseShards()
	a.Advertised = n.addresses.Advertised(n.name, n.addr)
	a.PreferredShards = n.storage.preferredShards()
	a.Placement = &mover.PlacementReport{Topology: n.opts.topology(), Spare: n.replicas.Disk().SpareBytes, Healing: n.mover.HealingStatus()}
	a.Placement.SeriesBytes = n.seriesMemory.byShard()
	a.Split = new(n.replicas.SplitStatus())
	a.Retention = *n.replicas.RetentionReport()
	a.FreeSeriesBytes = n.seriesMemory.localFree()
	a.HistoryFull = n.seriesMemory.localHistoryFull()
	if why := n.waits.Load(); why != nil {
		a.Waits = *why
	}
	return a
}
