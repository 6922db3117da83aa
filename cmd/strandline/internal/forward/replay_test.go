package forward

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// oneShard is a node that has a replica of only one shard.
type oneShard struct {
	engine.Tails
	shard int
}

func (n oneShard) Leads(i int) bool   { return i == n.shard }
func (n oneShard) Current(i int) bool { return i == n.shard }

// TestReplayStaysInOrder checks the conditions under which a Prometheus without an out-of-order window accepts samples.
func TestReplayStaysInOrder(t *testing.T) {
	for name, c := range map[string]struct {
		span, step time.Duration
		nodes      []Options
	}{
		"newest first":   {5 * time.Minute, time.Minute, []Options{{}}},
		"from the tail":  {3 * time.Hour, time.Minute, []Options{{}}},
		"from storage":   {3 * time.Hour, time.Minute, []Options{{MemoryBytes: 1}}},
		"from two nodes": {3 * time.Hour, time.Minute, []Options{{Node: topologytest.Node{Name: "n0"}}, {Node: topologytest.Node{Name: "n1"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for i, o := range c.nodes {
				if o.Node != nil {
					o.Shards = oneShard{f.db.Tails(), i}
				}
				o.tick = 50 * time.Millisecond // A worker waits only for patienceTicks.
				forwarder := f.newForwarder(o)
				f.addDestination(forwarder, f.receiver.url)
			}
			f.awaitRecords("an owner", func(r record) bool { return r.Owner != "" })
			var times []time.Time
			for age := c.step; age <= c.span; age += c.step {
				times = append(times, ago(age))
			}
			f.write(times...)
			f.awaitDelivery()

			newest := int64(math.MinInt64)
			bySeries := map[string][]int64{}
			for _, s := range f.receiver.received() {
				newest = max(newest, s.t)
				require.Less(t, newest-s.t, time.Hour.Milliseconds(), "%v is out of bounds", s)
				bySeries[s.series] = append(bySeries[s.series], s.t)
			}
			for series, times := range bySeries {
				require.True(t, slices.IsSorted(times), series)
			}
		})
	}
}
