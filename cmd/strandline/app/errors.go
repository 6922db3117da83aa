package app

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster"
)

// ErrStorage is returned by [Run] and [Server.Wait] when the storage stops while serving: a write or sync failed, or
// another data directory has replaced this node in the cluster.
var ErrStorage = errors.New("stopped unexpectedly")

// storageError wraps ErrStorage. It omits that text if the cluster has stopped the node intentionally.
func storageError(cause error) error {
	if errors.Is(cause, cluster.ErrIdentity) {
		return fmt.Errorf("%.0w%w", ErrStorage, cause)
	}
	return fmt.Errorf("%w: %w", ErrStorage, cause)
}

var (
	// errOpenCluster means that traffic between nodes would be unencrypted and unauthenticated.
	errOpenCluster = errors.New("a non-loopback cluster address requires cluster-tls-cert, cluster-tls-key and cluster-tls-ca (create them with `strandline cluster certs`), or cluster-insecure if only the nodes can reach that port")
	// errClusterDirectory means that a standalone server was started on a cluster node's data directory.
	errClusterDirectory = errors.New("the directory belongs to a cluster node: set cluster-node and the node's other cluster settings; to run standalone, restore a backup of the cluster into another directory; to bootstrap a new cluster after the other nodes are permanently lost, run `strandline cluster recover` first")
	// errAuthenticationRemoved means that a reload would make every client an admin.
	errAuthenticationRemoved = errors.New("the configuration has no users, tokens, providers or client certificates, and a reload never turns authentication off; restore them, or restart the server to allow access without credentials")
	// errClusterWithoutListener means that the cluster commands and the other nodes would have no HTTP address for this node.
	errClusterWithoutListener = errors.New("a cluster node needs its own HTTP address; specify the listen setting or Config.Listener")
	// errStoppedDuringStartup is the result of Start after POST /-/quit.
	errStoppedDuringStartup = errors.New("an administrator stopped the server before it had started")
	// errClosed is the logged reason for a shutdown by Server.Close.
	errClosed = errors.New("closed by the program")
	// errStopping means that the server is shutting down and should receive no more traffic.
	errStopping = errors.New("stopping")
)
