package wire

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrRefused is cluster.ErrRefused.
var ErrRefused = errors.New("refused")

// ErrIdentity is cluster.ErrIdentity.
var ErrIdentity = errors.New("cluster identity")

// ErrNotLeader means that a request for a group's leader went to another member.
var ErrNotLeader = fmt.Errorf("%w: this node is not the leader of the Raft group", model.ErrUnavailable)

// ErrNoReplica means that a request for a group went to a node without a usable replica.
var ErrNoReplica = fmt.Errorf("%w: this node has no replica of the Raft group", model.ErrUnavailable)

// ErrBehind means that a node is not ready for the next step of a membership change.
var ErrBehind = errors.New("the node has not caught up")

// ErrLeaderUnreachable means that a replica receives no heartbeats, so another replica should serve the read.
var ErrLeaderUnreachable = fmt.Errorf("%w: the leader of a shard has not been heard of", model.ErrUnavailable)

// ErrNeedsObjects means that a read must be repeated with the mode ReadObjects.
var ErrNeedsObjects = errors.New("the read requires the object store")

// Unavailable returns a model.ErrUnavailable without that error's text, for causes other than unreachable
// replicas. It must not be sent to a peer, which recognizes errors by their text.
func Unavailable(format string, args ...any) error {
	return fmt.Errorf("%.0w%s", model.ErrUnavailable, fmt.Sprintf(format, args...))
}
