package cluster

import (
	"sync"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// traffic counts the bytes that this node exchanges with each other node. The zero value is ready for use.
type traffic struct {
	mu struct {
		sync.Mutex
		peers     map[string]*peerTraffic
		crossZone uint64
	}
}

type peerTraffic struct {
	rpc.Traffic
	attributed uint64 // the part of Sent that crossZoneBytes has already processed
}

// with returns the counters for all connections to and from a node.
func (t *traffic) with(name string) *rpc.Traffic {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.peers == nil {
		t.mu.peers = map[string]*peerTraffic{}
	}
	if t.mu.peers[name] == nil {
		t.mu.peers[name] = &peerTraffic{}
	}
	return &t.mu.peers[name].Traffic
}

// crossZoneBytes returns the bytes that were sent to nodes in other zones. The map applies only to the bytes since the
// previous call, so the result does not decrease when a node is removed or changes its zone.
func (t *traffic) crossZoneBytes(m *placement.Map, self string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := m.Zone(self)
	for name, p := range t.mu.peers {
		sent := p.Sent.Load()
		if zone := m.Zone(name); own != "" && zone != "" && zone != own {
			t.mu.crossZone += sent - p.attributed
		}
		p.attributed = sent
	}
	return t.mu.crossZone
}
