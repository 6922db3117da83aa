// Package topologytest has a topology.Node whose answers a test controls.
package topologytest

import (
	"cmp"
	"context"
	"time"

	"github.com/strandline-db/strandline/shard/model/topology"
)

// Node behaves like topology.Standalone, except for the fields that are set. A test that needs to replace another method
// embeds it. The functions are called concurrently.
type Node struct {
	topology.Standalone
	Name  string         // makes it a member of a cluster
	Lease topology.Lease // for all kinds of work
	Role  topology.Role

	OnNow          func() time.Time
	OnSync         func(context.Context, topology.Freshness) error
	OnSyncMetadata func(context.Context) error
}

// NodeName implements topology.Node.
func (n Node) NodeName() string { return n.Name }

// Work implements topology.Node.
func (n Node) Work(kind topology.Kind) topology.Lease {
	if n.Lease == nil {
		return n.Standalone.Work(kind)
	}
	return n.Lease
}

// Subscriptions implements topology.Node.
func (n Node) Subscriptions() topology.Grants { return n.Work(topology.RuleGroups) }

// Now implements topology.Node.
func (n Node) Now() time.Time {
	if n.OnNow == nil {
		return n.Standalone.Now()
	}
	return n.OnNow()
}

// Sync implements topology.Node.
func (n Node) Sync(ctx context.Context, f topology.Freshness) (context.Context, time.Duration, error) {
	if n.OnSync == nil {
		return n.Standalone.Sync(ctx, f)
	}
	return ctx, topology.UnknownAge, n.OnSync(ctx, f)
}

// SyncMetadata implements topology.Node.
func (n Node) SyncMetadata(ctx context.Context) error {
	if n.OnSyncMetadata == nil {
		return nil
	}
	return n.OnSyncMetadata(ctx)
}

func (n Node) role() topology.Role { return cmp.Or[topology.Role](n.Role, n.Primary) }

// CheckWrite implements topology.Node.
func (n Node) CheckWrite() error { return n.role().CheckWrite() }

// Active implements topology.Node.
func (n Node) Active() bool { return n.role().Active() }

// WatchActive implements topology.Node.
func (n Node) WatchActive() <-chan struct{} { return n.role().WatchActive() }
