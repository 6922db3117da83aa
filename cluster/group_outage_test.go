package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/transport"
)

// Raft's backoff would grow to 10 seconds during the outage. The outages differ, so that they end in different phases of it.
//
//tier:long
func TestNodeCatchesUpSoonAfterAnOutage(t *testing.T) {
	faults := map[string]func(*sim, string) func(){
		"killed":      func(s *sim, name string) func() { s.stop(name, true); return func() { s.revive(name) } },
		"partitioned": func(s *sim, name string) func() { return s.cutAll(name, true, true) },
	}
	for name, inject := range faults {
		for _, outage := range []time.Duration{25 * time.Second, 58 * time.Second} {
			for _, idle := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s for %v, idle %t", name, outage, idle), func(t *testing.T) {
					withBalancedSim(t, func(t *testing.T, s *sim) {
						mend := inject(s, "n3")
						if !idle {
							defer s.writeEvery("n1", 200*time.Millisecond)()
						}
						time.Sleep(outage)

						mend()
						time.Sleep(2 * time.Second)
						require.NoError(t, s.run("n3").node.Ready())
					})
				})
			}
		}
	}
}

// A request that waits for a follower must end when a transfer to it begins. A second transfer would otherwise block
// behind the first, and Raft would reject all writes.
func TestTransferToUnreachableFollowerDoesNotBlockWrites(t *testing.T) {
	withBalancedSim(t, func(t *testing.T, s *sim) {
		follower := "n3"
		if s.run("n1").node.leaders.localName(0) == follower {
			follower = "n2"
		}
		leader := s.run(s.run("n1").node.leaders.localName(0))
		g := leader.node.groups.get(0)
		target := s.run(follower).node.raftID
		s.stop(follower, true)

		for _, v := range g.voters() {
			for i := 0; v.ID == target && i < 2; i++ {
				require.True(t, leader.write(simBatch(s.next.Add(1))))
				time.Sleep(2 * transport.AppendWait)
				require.Error(t, g.transfer(v))
			}
		}
		require.True(t, leader.write(simBatch(s.next.Add(1))))
	})
}
