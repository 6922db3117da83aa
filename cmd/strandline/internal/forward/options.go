package forward

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Shards is the part of engine.Tails that a Forwarder uses. Its methods are called concurrently.
type Shards interface {
	Layout() model.Layout
	Leads(i int) bool
	Current(i int) bool
	Open(i, maxBytes int) *shard.Tail
	SetRecorded(names map[string]bool)
	OpenedIndex(i int) (uint64, bool)
	RecoveredIndex(i int, rev uint64) uint64
	Imported() []model.TimeRange
}

// Store is the part of engine.DB that a Forwarder uses. Its methods are called concurrently.
type Store interface {
	model.RecordStore
	Metadata(ctx context.Context, metric string) ([]model.Metadata, error)
}

// Endpoint is one validated entry of the remote_write section.
type Endpoint struct {
	Name     string // identifies the cursors and the metrics; it is unique and not secret
	Contents string // changes whenever Config does
	Config   *config.RemoteWriteConfig

	peer remotewrite.Client // set by PeerEndpoint
}

// Options configure a Forwarder. Shards and Store are required.
type Options struct {
	Shards       Shards
	Store        Store
	Node         topology.Node // default: a standalone server
	Guard        *LoopGuard    // of the write endpoint; Forwarder.Apply configures it
	ReplicaLabel string        // distinguishes the senders of an HA pair
	OwnTarget    labels.Labels // of the server's own metrics; empty if it does not store them
	UserAgent    string
	MemoryBytes  int64          // for the buffers and caches of all destinations; default: 128 MiB
	Budget       *budget.Budget // for reads from storage; default: no limit
	Logger       *slog.Logger
	Registerer   prometheus.Registerer
	// Dial connects to the receivers. Default: the host's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Role is called concurrently, and must not block. Default: the zero Role.
	Role func() Role
	// RefreshRole makes Role reflect the records that Store has now. It is called concurrently. Default: Role always does.
	RefreshRole func()
	// PeerDelivered returns the last result of ReadDelivered on the former primary. It is required with Role.
	PeerDelivered func() Delivered
	// QueuedDeletions returns each deletion from before it begins until the peer has applied it. Default: none.
	QueuedDeletions func() ([]api.Deletion, error)
	// Recorded returns the metric names that the rules of this server record. It is called concurrently, for each step
	// of each shard, and its result must not be modified. Default: none.
	Recorded func() map[string]bool

	tick    time.Duration // the unit of the intervals below; default: 1s
	created time.Time     // approximately when this process loaded its replicas
}

// The intervals, in ticks.
const (
	saveTicks     = 5   // between two saves of a cursor
	takeoverTicks = 15  // without a save, after which the leader replaces the owner
	followerTicks = 5   // that other replicas wait longer than the leader
	fallbackTicks = 600 // after which an owner that is not the leader offers the shard to the leader
	patienceTicks = 60  // for which a request is retried before its shard is released
	pauseTicks    = 30  // for which a node that has failed leaves a shard to other replicas
	handoverTicks = 30  // for which a promoted side waits for the former primary at most
	discardTicks  = 60  // for which a receiver that has rejected corrections gets no others
	graceTicks    = 3   // for a worker to finish before it is canceled
)

// recordTimeout limits a change of records. It does not depend on the tick, because it includes an fsync.
const recordTimeout = 5 * time.Second

func (o *Options) ensureDefaults() {
	o.MemoryBytes = cmp.Or(o.MemoryBytes, 128<<20)
	o.tick = cmp.Or(o.tick, time.Second)
	if o.Guard == nil {
		o.Guard = new(LoopGuard)
	}
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.Role == nil {
		o.Role = func() Role { return Role{} }
	}
	if o.QueuedDeletions == nil {
		o.QueuedDeletions = func() ([]api.Deletion, error) { return nil, nil }
	}
	if o.Recorded == nil {
		o.Recorded = func() map[string]bool { return nil }
	}
	o.created = o.Node.Now()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

func (o *Options) ticks(n int) time.Duration { return time.Duration(n) * o.tick }

// owner returns the name of this node in records. It is never empty.
func (o *Options) owner() string { return cmp.Or(o.Node.NodeName(), "(standalone)") }

// setValue writes a record, or deletes it if value is empty.
func setValue(ctx context.Context, store model.RecordStore, table recordtable.Table[string], key, value string) error {
	change := model.Change{Key: key, Delete: true}
	if value != "" {
		change, _ = table.Put(key, value) // The store rejects the result for a key in another table.
	}
	return changeRecords(ctx, store, &model.RecordChange{Changes: []model.Change{change}})
}

func changeRecords(ctx context.Context, store model.RecordStore, c *model.RecordChange) error {
	if len(c.Changes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	return store.ChangeRecords(ctx, c)
}

// syncRecords waits until Store and Role reflect all earlier changes of records.
func (o *Options) syncRecords(ctx context.Context) error {
	if err := o.Node.SyncMetadata(ctx); err != nil {
		return err
	}

	if o.RefreshRole != nil {
		o.RefreshRole()
	}
	return nil
}

// syncShards waits until this node's replicas have all earlier writes.
func (o *Options) syncShards(ctx context.Context) error {
	_, _, err := o.Node.Sync(ctx, topology.Freshness{Level: topology.Linearizable, Held: true})
	return err
}
