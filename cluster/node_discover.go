package cluster

import (
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
)

// A node normally learns new addresses from the cluster map, or when a peer connects. If all addresses change at
// once, neither reaches a node that has no Options.Peers. While a member is unreachable, a node therefore requests
// addresses from the node at Options.Join, and from the members that it does reach.
//
// The results are only hints. Every connection names the cluster and the node that it is meant for, so a wrong
// address is rejected by the node that listens there.

// discoverAddresses is the goroutine that looks for the addresses of unreachable members.
func (n *Node) discoverAddresses() {
	tick := time.NewTicker(discoverEvery)
	defer tick.Stop()
	var foreign string // the other cluster that was last reported
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		var reachable, missing []string
		for _, name := range peers.Without(n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining), n.name) {
			if n.peers.Reachable(name) {
				reachable = append(reachable, name)
			} else {
				missing = append(missing, name)
			}
		}
		if len(missing) == 0 {
			continue
		}
		var wg sync.WaitGroup
		for _, name := range reachable {
			wg.Go(func() {
				if peer, err := n.hello(n.ctx, name); err == nil && peer.Cluster == n.ClusterID() {
					n.addresses.SetHints(name, peer.Advertised)
				}
			})
		}
		if other := n.queryJoinAddress(); other != "" && other != foreign {
			foreign = other
			n.opts.Logger.Warn("cluster: the node at cluster-join belongs to another cluster and is ignored; set cluster-join to a member of this cluster",
				"address", n.opts.Join, "cluster", n.ClusterID(), "other_cluster", other)
		}
		wg.Wait()
	}
}

// queryJoinAddress requests addresses from the node at Options.Join. If that node belongs to another cluster,
// it returns the ID of that cluster instead.
func (n *Node) queryJoinAddress() (otherCluster string) {
	if n.opts.Join == "" {
		return ""
	}
	visits, closeLinks := n.visit(n.ctx)
	peer, err := helloOn(n.ctx, visits.Link(n.opts.Join))
	closeLinks()
	if err != nil {
		return ""
	}
	if peer.Cluster != n.ClusterID() {
		return peer.Cluster
	}
	n.addresses.SetHints(n.opts.Join, peer.Advertised)
	return ""
}
