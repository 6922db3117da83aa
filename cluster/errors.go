package cluster

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// Errors that callers can test for with errors.Is.
var (
	// ErrRefused means that the cluster is not in the state that the request requires.
	ErrRefused = wire.ErrRefused
	// ErrIdentity means that a data directory or a peer does not belong to this node or cluster.
	ErrIdentity = wire.ErrIdentity
	// ErrForeign means that a read requires entries of a shard that this cluster does not have.
	ErrForeign = errors.New("the token does not belong to this cluster; use the token from a write response of one of its nodes")
	// ErrDeclined means that a recovery was not confirmed, and nothing was changed.
	ErrDeclined = errors.New("not confirmed; nothing was changed")
)

// Who leads a group, and who is in it.
var (
	// errMoved: a group has another leader than the one that was asked.
	errMoved = fmt.Errorf("%w: the leader has changed", model.ErrUnavailable)
	// errSuccessorDemoted means that the target of a leadership transfer lost its vote before the transfer began.
	errSuccessorDemoted = fmt.Errorf("%w: the intended leader is no longer a voter", model.ErrUnavailable)
	// errTransferred: see group.transfer.
	errTransferred = fmt.Errorf("%w: a leadership transfer failed recently", model.ErrUnavailable)
	// errOtherCluster: a peer has a different cluster ID. Its text is that of ErrIdentity.
	errOtherCluster = fmt.Errorf("%w", ErrIdentity)
	// errForming: one of the two nodes belongs to no cluster yet, so there is nothing to say but
	// hello.
	errForming = fmt.Errorf("%w: the cluster is bootstrapping", rpc.ErrDown)
	// errRestoring means that a node belongs to no cluster, and is about to restore a backup or is restoring it.
	errRestoring = errors.New("the node is restoring a backup")
)

// Attempts to write.
var (
	// errAgain means that the delay after a rejection has elapsed.
	errAgain = fmt.Errorf("%w: the retry delay has elapsed", model.ErrUnavailable)
	// errSuperseded means that a later attempt or a leader change has superseded a proposal.
	errSuperseded = fmt.Errorf("%w: the write was superseded by a retry or addressed to a previous leader", model.ErrUnavailable)
)

// Rejected snapshots.
var (
	// errCovered and errOverruled refuse a leader's state; see sink.Write.
	errCovered   = errors.New("the Raft log already contains all entries of the snapshot")
	errOverruled = errors.New("the end of the Raft log conflicts with the snapshot and must be truncated first")
)

// Log recovery.
var (
	// errOldCopy: a node runs on an older copy of its folder, or a damaged one, and has not heard
	// yet what it lacks.
	errOldCopy = fmt.Errorf("%w: the requesting node has lost data since it last connected", model.ErrUnavailable)
	// errLateGreeting: the node that asks has said since, on another connection, that its log goes
	// further. This connection ends.
	errLateGreeting = fmt.Errorf("%w: the requesting node has reported a later Raft log position on another connection", model.ErrUnavailable)
)
