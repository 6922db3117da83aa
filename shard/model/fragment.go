package model

import "context"

// Size limits, in bytes, for the request and the response of one fragment.
const (
	MaxFragmentRequest = 128 << 10 // without the operands of joins
	MaxFragmentAnswer  = 32 << 20
	// MaxExtendedFragmentRequest is the maximum size of a request that has the operands of joins, in bytes.
	MaxExtendedFragmentRequest = 4 << 20
)

// Placement describes where the series of a Reader are stored, so that a query engine can evaluate them there.
type Placement struct {
	// PairLabel is set by a Reader of local shards whose HA pairs are not deduplicated yet. It is the replica label, which
	// partitioning ignores: series that differ only in it are in the same shard.
	PairLabel string
	// Scatterer is set if the data is spread over several nodes. It reads the stored series without the Reader,
	// so a Reader that hides or changes series must leave it nil, unless Deduplicator describes the change.
	Scatterer Scatterer
	// Deduplicator is set if the Reader merges the series of HA pairs.
	Deduplicator Deduplicator
}

// Scatterer runs a computation on the nodes that store the data, so that only results cross the network. The query
// engine calls it, concurrently, and defines the format of requests and responses.
type Scatterer interface {
	// Elsewhere reports whether some of the data is currently on other nodes. If not, Scatter has
	// no benefit.
	Elsewhere() bool
	// Scatter sends a request to a set of nodes that covers every shard exactly once, and returns
	// their responses. The read consistency is that of a Select with ctx, and canceling ctx cancels
	// the work. If any node fails, Scatter returns an error, and the caller can fall back to
	// Select. It does not apply the scope of ctx, so the request must include that.
	Scatter(ctx context.Context, request []byte) ([][]byte, error)
}

// Deduplicator describes how a Reader merges the series of HA pairs, so that a fragment can merge them in the same way.
// The query engine calls it, concurrently.
type Deduplicator interface {
	// ReplicaLabel returns the label in which the merged series differ. It does not change.
	ReplicaLabel() string
	// Over returns a Reader that merges the series of r, and shares its statistics with the receiver.
	Over(r Reader) Reader
}

// FragmentFunc evaluates a Scatter request on r, which reads one partition of the data. It must be
// safe for concurrent use and return promptly when ctx is canceled. It returns ErrOverloaded or
// ErrUnavailable if the request can be retried on another node.
type FragmentFunc func(ctx context.Context, r Reader, request []byte) ([]byte, error)
