package topology

import (
	"context"
	"errors"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

var errNoCluster = errors.New("a standalone server has no other nodes")

// Standalone is the Node of a single server. It has all data, and does all work.
type Standalone struct{ Primary }

var _ Node = Standalone{}

// NodeName implements Node.
func (Standalone) NodeName() string { return "" }

// Members implements Node.
func (Standalone) Members() map[string]bool { return nil }

// Down implements Node.
func (Standalone) Down() map[string]string { return nil }

// Now implements Node.
func (Standalone) Now() time.Time { return time.Now() }

// LeadsMetadata implements Node.
func (Standalone) LeadsMetadata() bool { return true }

// PushGroupSupport implements Node.
func (Standalone) PushGroupSupport() (all, anyLacks bool) { return true, false }

// Sync implements Node. It reports no age, so that responses have no header about replication.
func (Standalone) Sync(ctx context.Context, _ Freshness) (context.Context, time.Duration, error) {
	return ctx, UnknownAge, nil
}

// SyncMetadata implements Node.
func (Standalone) SyncMetadata(context.Context) error { return nil }

// Warnings implements Node. Only corrupt or unreachable blocks can be omitted.
func (Standalone) Warnings(ctx context.Context) []string { return model.Omitted(ctx) }

// Age implements Node.
func (Standalone) Age(context.Context) time.Duration { return UnknownAge }

// UnavailableSeries implements Node.
func (Standalone) UnavailableSeries() func(key []byte) bool { return nil }

// CheckDiskQuorums implements Node.
func (Standalone) CheckDiskQuorums() error { return nil }

// AskNode implements Node.
func (Standalone) AskNode(context.Context, string, string, string) (status int, body []byte, err error) {
	return 0, nil, errNoCluster
}

// AskMetadataLeader implements Node.
func (Standalone) AskMetadataLeader(context.Context, string, string) (status int, body []byte, err error) {
	return 0, nil, errNoCluster
}

// Work implements Node.
func (Standalone) Work(Kind) Lease { return SoleLease{} }

// Subscriptions implements Node.
func (Standalone) Subscriptions() Grants { return SoleLease{} }

// Primary is the Role of a server without a standby pair.
type Primary struct{}

// CheckWrite implements Role.
func (Primary) CheckWrite() error { return nil }

// Active implements Role.
func (Primary) Active() bool { return true }

// WatchActive implements Role.
func (Primary) WatchActive() <-chan struct{} { return nil }

// SoleLease is the Lease of a node that shares its work with no other. It has every unit, permanently.
type SoleLease struct{}

// Offer implements Lease.
func (SoleLease) Offer(map[uint64]uint64, map[uint64]Source) {}

// Grant implements Lease.
func (SoleLease) Grant(uint64) uint64 { return 1 }

// Changed implements Lease.
func (SoleLease) Changed() <-chan struct{} { return nil }

// Epoch implements Lease.
func (SoleLease) Epoch() uint64 { return 1 }

// Fence implements Lease.
func (SoleLease) Fence(uint64) (after int64, exclusive bool) { return 0, true }

// Confirm implements Lease.
func (SoleLease) Confirm(context.Context, uint64, uint64) (bool, error) { return true, nil }

// SetCosts implements Lease.
func (SoleLease) SetCosts(map[uint64]float64) {}

// SetMemory implements Lease.
func (SoleLease) SetMemory(map[uint64]int64, int64) {}

// SetUnreachable implements Lease.
func (SoleLease) SetUnreachable([]uint64) {}

// AskPeers implements Lease.
func (SoleLease) AskPeers(context.Context, string, string) (bodies [][]byte, failed []string) {
	return nil, nil
}

// AskWitnesses implements Lease.
func (SoleLease) AskWitnesses(context.Context, string, string) (bodies [][]byte, failed []string) {
	return nil, nil
}
