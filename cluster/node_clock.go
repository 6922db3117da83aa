package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/placement"
)

// Time implements engine.Committer. It returns the median of the clocks of all nodes that respond, or the earlier of
// two medians, so one wrong clock of three neither deletes samples early nor keeps them forever. Unlike Now, it
// requests the current time of each node, because a deletion must not depend on an earlier measurement.
func (n *Node) Time(ctx context.Context, now time.Time) time.Time {
	names := slices.DeleteFunc(n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining), func(name string) bool { return name == n.name })
	said := make(chan int64)
	for _, name := range names {
		go func() {
			a, _ := n.hello(ctx, name) // 0 if there is no answer
			said <- a.Now
		}()
	}
	times := []int64{now.UnixMilli()}
	for range names {
		if at := <-said; at != 0 {
			times = append(times, at)
		}
	}
	slices.Sort(times)
	return time.UnixMilli(times[(len(times)-1)/2])
}
