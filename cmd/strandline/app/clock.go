package app

import (
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/wal/clock"
)

// clock returns the clock for the timestamps of samples and alerts.
func (s *storage) clock() clock.Clock {
	if s.cluster == nil {
		return clock.Real{}
	}
	return clusterClock{node: s.cluster}
}

// clusterClock uses the time of the other nodes while the local clock is wrong.
type clusterClock struct {
	clock.Real
	node *cluster.Node
}

// Now implements clock.Clock.
func (c clusterClock) Now() time.Time { return c.node.Now() }
