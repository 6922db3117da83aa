package wire

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrRefused: the cluster is not in the state that the request needs.
var ErrRefused = errors.New("refused")

// ErrIdentity: the data folder, or a peer, is not the one that belongs here.
var ErrIdentity = errors.New("cluster identity")

// ErrNotLeader: a request for a group's leader went to another member.
var ErrNotLeader = fmt.Errorf("%w: this node is not the leader of the Raft group", model.ErrUnavailable)

// ErrNoReplica: a request for a group went to a node that has none of it.
var ErrNoReplica = fmt.Errorf("%w: this node has no replica of the Raft group", model.ErrUnavailable)

// ErrBehind: a node is not yet what the next step of a change needs.
var ErrBehind = errors.New("the node has not caught up")

// ErrLeaderUnreachable ends the waiting of replicas here that have not heard their leaders since it
// began.
var ErrLeaderUnreachable = fmt.Errorf("%w: the leader of a shard has not been heard of", model.ErrUnavailable)

var ErrNeedsObjects = errors.New("the read requires the object store")

// Unavailable returns a model.ErrUnavailable without that error's text, for causes other than unreachable
// replicas. It must not be sent to a peer, which recognizes errors by their text.
func Unavailable(format string, args ...any) error {
	return fmt.Errorf("%.0w%s", model.ErrUnavailable, fmt.Sprintf(format, args...))
}
