package cluster

import (
	"context"
	"slices"
	"time"
)

// Time implements engine.Committer. It returns the median of the clocks of all nodes that respond, or the earlier of
// two medians, so one wrong clock of three neither deletes samples early nor keeps them forever. Unlike Now, it
// requests the current time of each node, because a deletion must not depend on an earlier measurement.
func (n *Node) Time(ctx context.Context, now time.Time) time.Time {
	times := []int64{now.UnixMilli()}
	for _, response := range n.probeMembers(ctx, n.clusterMap.Current(), false) {
		if response != nil {
			times = append(times, response.Now)
		}
	}
	slices.Sort(times)
	return time.UnixMilli(times[(len(times)-1)/2])
}
