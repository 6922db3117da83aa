package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
)

// An outdated node runs a release that is older than oldestPeerRelease. It cannot join, and no node joins through it
// or bootstraps a cluster with it. If it is already a member, it counts as down in both directions, so it cannot stop the
// other members:
//
//  1. Its rpc.KindProtocol has an older version, or it responds without that message. The links to it then fail all requests.
//  2. A probe records that failure, and this node then rejects its requests.
//
// This node does not exit, because one outdated member could then stop the whole cluster. If this node was upgraded too
// early itself, it has no quorum and stays unready.

// The oldest release that can share a cluster with this one, and its wire.ProtocolVersion.
const (
	oldestPeerRelease  = "0.8.0"
	oldestPeerProtocol = 3
)

// errOutdated follows the name of an outdated node.
var errOutdated = errors.New("runs a version of strandline older than " + oldestPeerRelease +
	", which cannot share a cluster with versions after " + oldestPeerRelease + "; upgrade all nodes to " + oldestPeerRelease +
	" first, or stop the older nodes and upgrade them together")

// outdatedReason names an outdated node and the remedy.
func outdatedReason(name string) error { return fmt.Errorf("node %s %w", name, errOutdated) }

// outdatedError returns the error for a request from or to an outdated node.
func outdatedError(name string) error {
	return fmt.Errorf("%w: %w", model.ErrUnavailable, outdatedReason(name))
}

// requireProtocol implements rpc.LinkOptions.RequireProtocol. A peer sends rpc.KindProtocol only if the greeting names a cluster.
func (n *Node) requireProtocol(to string) error {
	if n.identity.get().Cluster == "" {
		return nil
	}
	return outdatedError(to)
}

// acceptProtocol implements rpc.LinkOptions.AcceptProtocol.
func acceptProtocol(body []byte) bool { return !isOutdated(wire.Decode(body).Protocol().Version) }

// isOutdated reports whether a protocol version is that of an outdated node. The version is 0 if a message omits it.
func isOutdated(protocol uint64) bool { return protocol < oldestPeerProtocol }

// outdatedMembers has the members that were outdated at their latest probe. It is safe for concurrent use.
type outdatedMembers struct {
	logger *slog.Logger
	names  sync.Map // a set
}

// observe records the result of a probe.
func (o *outdatedMembers) observe(name string, err error) {
	if !errors.Is(err, errOutdated) {
		o.names.Delete(name)
		return
	}
	if _, known := o.names.LoadOrStore(name, struct{}{}); !known {
		o.logger.Error("cluster: rejected a node, which counts as down", "node", name, "err", outdatedReason(name))
	}
}

func (o *outdatedMembers) contains(name string) bool {
	_, ok := o.names.Load(name)
	return ok
}
