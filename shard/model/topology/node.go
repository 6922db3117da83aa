package topology

import (
	"context"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// Node is the server on which a feature runs. Any goroutine may call any method, and only those with a context may block.
//
// The write endpoints run while the storage is opening. They may call only NodeName, Now, SyncMetadata and CheckWrite,
// which fail where the result is not known yet.
type Node interface {
	// NodeName returns the name of this node in its cluster, or "" on a standalone server. It never changes.
	NodeName() string
	// Members returns the members of the cluster, including this node, and whether each should be spared work. A standalone
	// server has none. The caller may modify the map.
	Members() map[string]bool
	// Down returns the HTTP addresses of the members that are down, by name. Only the leader of the metadata group returns
	// any, so that each is reported once.
	Down() map[string]string
	// Now returns the time for timestamps. It is that of the other nodes while the local clock is wrong, so it can go backwards.
	Now() time.Time
	// LeadsMetadata reports whether this node does the work that only one node may do. A former leader can briefly
	// believe that it still leads, so changes of records must be conditional.
	LeadsMetadata() bool
	// PushGroupSupport reports whether all members are known to keep Pushgateway groups, and whether any is known not to,
	// which means that it runs version 0.8.0.
	PushGroupSupport() (all, anyLacks bool)

	// Sync waits until a read can meet the requirements, and returns the context for that read and the maximum age of its
	// data, which can be UnknownAge. It fails with model.ErrUnavailable if a required shard has no quorum.
	Sync(ctx context.Context, f Freshness) (_ context.Context, age time.Duration, _ error)
	// SyncMetadata waits until this node has all records that any node has acknowledged before the call. It fails with
	// model.ErrUnavailable if the metadata group has no quorum, even if ctx has no deadline.
	SyncMetadata(ctx context.Context) error
	// Warnings describes the data that the reads with a context from Sync have omitted so far, or found outdated.
	Warnings(ctx context.Context) []string
	// Age returns the maximum age of the data that the reads with a context from Sync have seen so far, or UnknownAge.
	// It exceeds the result of Sync if a read has failed over to an older replica.
	Age(ctx context.Context) time.Duration
	// UnavailableSeries returns a function that reports whether a series key belongs to a shard without a quorum. It
	// returns nil unless some shards have lost theirs while others are available.
	UnavailableSeries() func(key []byte) bool
	// CheckDiskQuorums returns an error that wraps model.ErrReadOnly if the full disks of members keep any shard from
	// accepting writes.
	CheckDiskQuorums() error

	// AskNode sends one request to the call handlers of a member. Use it through httpjson.Call.
	AskNode(ctx context.Context, name, path, query string) (status int, body []byte, err error)
	// AskMetadataLeader is AskNode for the leader of the metadata group. It repeats the request if the leader changes, so
	// the call must be idempotent. A node that leads must do the work itself instead.
	AskMetadataLeader(ctx context.Context, path, query string) (status int, body []byte, err error)

	Role

	// Work returns this node's lease on a kind of work. It ignores the Role, so work may run only if both allow it.
	Work(Kind) Lease
	// Subscriptions grants all alert subscriptions to the leader of the metadata group, for its term. It ignores the Role too.
	Subscriptions() Grants
}

// Role is the part of a Node that depends on its side of a standby pair. A server without a pair is always the primary.
type Role interface {
	// CheckWrite returns an error if neither clients nor features may store samples or records, as on a standby.
	CheckWrite() error
	// Active reports whether this node may scrape, evaluate rules and send notifications. A primary that has just
	// started can accept writes before it is active.
	Active() bool
	// WatchActive returns a new channel that receives a value after a promotion, a demotion or another change of Active.
	// The channel is never released, so call it once per component.
	WatchActive() <-chan struct{}
}

// InCluster reports whether a node belongs to a cluster, even one that has no other member yet.
func InCluster(n Node) bool { return n.NodeName() != "" }

// WhileActive runs a task in each period in which the role is active, until ctx is canceled. The task must return when
// its context is canceled.
func WhileActive(ctx context.Context, role Role, task func(context.Context)) {
	// The watch begins before the first call of Active, so that no change is missed.
	changed := role.WatchActive()

	for ctx.Err() == nil {
		period, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		if role.Active() {
			running.Go(func() { task(period) })
		}

		select {
		case <-changed:
		case <-ctx.Done():
		}
		cancel()
		running.Wait()
	}
}

// SyncSamples waits at most for timeout until reads on a node see the samples that the leaders have committed, and those
// of applied, which can be nil.
func SyncSamples(ctx context.Context, n Node, applied model.Applied, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	_, _, err := n.Sync(ctx, Freshness{Level: Leader, Applied: applied})
	return err
}

// Clock returns a clock whose current time is that of a node.
func Clock(n Node) clock.Clock { return nodeClock{node: n} }

type nodeClock struct {
	clock.Real
	node Node
}

// Now implements clock.Clock.
func (c nodeClock) Now() time.Time { return c.node.Now() }
