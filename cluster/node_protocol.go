package cluster

import (
	"crypto/rand"

	"github.com/strandline-db/strandline/cluster/internal/fingerprint"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// newProtocol returns what this process reports on each connection that it accepts, and the Hasher for the
// fingerprints that it receives. If it cannot compute fingerprints, the Hasher is nil and its peers send labels.
func newProtocol() (wire.Protocol, *fingerprint.Hasher) {
	secret := make([]byte, fingerprint.SecretSize)
	_, _ = rand.Read(secret) // never fails
	h, err := fingerprint.NewHasher(secret)
	if err != nil {
		secret = nil
	}
	return wire.Protocol{Version: wire.ProtocolVersion, Secret: secret}, h
}

// PushGroupSupport reports whether all members are known to keep Pushgateway groups, and whether any is known not to. Nothing
// is known about a member to which this node has no connection. It sends no request.
func (n *Node) PushGroupSupport() (all, anyLacks bool) {
	members := n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining)
	all = len(members) > 0
	for _, name := range members {
		if name == n.name {
			continue
		}

		version := wire.ProtocolOf(n.peers.Link(name)).Version
		if version == 0 {
			all = false
		} else if version < wire.PushGroupsVersion {
			return false, true
		}
	}
	return all, false
}
