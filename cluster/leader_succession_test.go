package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// The virtual time until the check is too short for an election after a heartbeat timeout.
func TestSuccessionAfterLeaderDies(t *testing.T) {
	for name, lags := range map[string]bool{"current successor": false, "lagging successor": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _, _ := settled(t)
				defer s.end()
				time.Sleep(5 * time.Second) // for the balancer

				leader := s.run("n1").node.leaders.localName(0)
				g := s.run(leader).node.groups.get(0)
				term := g.raft.CurrentTerm()
				winner, second := successorsOf(g)
				elections := uint64(1)
				if lags {
					require.True(t, s.killBeforeSuccessorCatchesUp(g))
					winner = second
					elections = 2
				} else {
					s.stop(leader, true)
				}

				time.Sleep(g.node.opts.Heartbeat / 2)
				successor := s.run(winner).node.groups.get(0)
				require.True(t, successor.leads())
				require.Equal(t, term+elections, successor.raft.CurrentTerm())
				require.True(t, s.run(winner).write(simBatch(s.next.Add(1))))
			})
		})
	}
}
