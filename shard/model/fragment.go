package model

import "context"

// Size limits, in bytes, for the request and the response of one fragment.
const (
	MaxFragmentRequest = 128 << 10 // without the operands of joins
	MaxFragmentAnswer  = 32 << 20
	// MaxExtendedFragmentRequest is the maximum size of a request that has the operands of joins, in bytes.
	MaxExtendedFragmentRequest = 4 << 20
)

// Scatterer is a Reader whose data is spread over several nodes. It can run a computation on the
// nodes that store the data, so that only results cross the network. Callers define the format of
// requests and responses. It is safe for concurrent use.
type Scatterer interface {
	Reader
	// Elsewhere reports whether some of the data is currently on other nodes. If not, Scatter has
	// no benefit.
	Elsewhere() bool
	// Scatter sends a request to a set of nodes that covers every shard exactly once, and returns
	// their responses. The read consistency is that of a Select with ctx, and canceling ctx cancels
	// the work. If any node fails, Scatter returns an error, and the caller can fall back to
	// Select.
	Scatter(ctx context.Context, request []byte) ([][]byte, error)
}

// Placed is a Reader of one partition of the data that reports how series are partitioned.
type Placed interface {
	Reader
	// PairLabel returns the label that partitioning ignores, or "" if there is none. Series that
	// differ only in this label are in the same partition.
	PairLabel() string
}

// FragmentFunc evaluates a Scatter request on r, which reads one partition of the data. It must be
// safe for concurrent use and return promptly when ctx is canceled. It returns ErrOverloaded or
// ErrUnavailable if the request can be retried on another node.
type FragmentFunc func(ctx context.Context, r Reader, request []byte) ([]byte, error)
