package app

import (
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/wal/clock"
)

// clock returns the clock for the timestamps of samples and alerts, and for the default time of queries.
func (e *environment) clock() clock.Clock { return clusterClock{node: &e.health.cluster} }

// clusterClock uses the time of the other nodes while the local clock is wrong.
type clusterClock struct {
	clock.Real
	node *atomic.Pointer[cluster.Node] // nil in standalone mode and until the node has started
}

// Now implements clock.Clock.
func (c clusterClock) Now() time.Time {
	if node := c.node.Load(); node != nil {
		return node.Now()
	}
	return time.Now()
}
