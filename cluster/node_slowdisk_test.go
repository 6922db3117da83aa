package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/health"
)

// withBalancedSim runs a test on three simulated nodes that each lead a group.
func withBalancedSim(t *testing.T, test func(*testing.T, *sim)) {
	inVirtualTime(t, func(t *testing.T) {
		s, _, _ := settled(t)
		defer s.end()
		time.Sleep(10 * time.Second)
		for _, name := range s.names() {
			require.Equal(t, 1, s.leading(name), name)
		}

		test(t, s)
	})
}

// leading returns the number of groups that a node leads.
func (s *sim) leading(name string) (groups int) {
	for _, g := range s.run(name).node.groups.running() {
		if g.leader() == name {
			groups++
		}
	}
	return groups
}

// terms returns the term of each group on a node.
func (s *sim) terms(name string) map[uint64]uint64 {
	terms := map[uint64]uint64{}
	for _, g := range s.run(name).node.groups.running() {
		terms[g.id] = g.raft.CurrentTerm()
	}
	return terms
}

// writeEvery sends writes to a node at a fixed rate, however long they take, until stop is called.
func (s *sim) writeEvery(name string, interval time.Duration) (stop func()) {
	r := s.run(name)
	ctx, cancel := context.WithCancel(context.Background())
	var writes sync.WaitGroup
	writes.Go(func() {
		for ctx.Err() == nil {
			writes.Go(func() {
				if !r.write(simBatch(s.next.Add(1))) {
					s.t.Errorf("a write to %s has failed", name)
				}
			})
			time.Sleep(interval)
		}
	})
	return func() {
		cancel()
		writes.Wait()
	}
}

//tier:long
func TestSlowDiskLosesLeadership(t *testing.T) {
	// The longer fsync exceeds the timeout of a leadership transfer, but does not count as a stall.
	for _, fsync := range []time.Duration{300 * time.Millisecond, 800 * time.Millisecond} {
		t.Run(fmt.Sprint(fsync), func(t *testing.T) {
			withBalancedSim(t, func(t *testing.T, s *sim) {
				name := s.run("n1").node.leaders.localName(0)
				slow := s.run(name)
				healthy, _ := successorsOf(slow.node.groups.get(0))
				stopWrites := s.writeEvery(healthy, 50*time.Millisecond)
				defer stopWrites()

				slow.delay.Store(int64(fsync))
				time.Sleep(20 * time.Second)
				require.Zero(t, s.leading(name))
				for _, observer := range s.names() {
					require.True(t, s.run(observer).node.Health()[name].Has(health.CauseSlowDisk), observer)
				}

				// The slow node keeps up as a follower, although it has fewer fsyncs than the leaders have entries.
				terms := s.terms(healthy)
				time.Sleep(20 * time.Second)
				committed := s.run(healthy).node.groups.get(0).raft.CommitIndex()
				time.Sleep(8 * fsync)
				require.GreaterOrEqual(t, slow.node.groups.get(0).Applied(), committed)

				slow.delay.Store(0)
				time.Sleep(30 * time.Second)
				require.Empty(t, slow.node.Health()[name].Problems)
				require.Equal(t, terms, s.terms(healthy), "leadership does not return yet")

				stopWrites()
				time.Sleep(100 * time.Second)
				require.Equal(t, 1, s.leading(name))
			})
		})
	}
}

//tier:long
func TestEquallySlowDisksMoveNothing(t *testing.T) {
	for _, interval := range []time.Duration{50 * time.Millisecond, 15 * time.Second} {
		t.Run(fmt.Sprint("a write every ", interval), func(t *testing.T) {
			withBalancedSim(t, func(t *testing.T, s *sim) {
				terms := s.terms("n1")
				defer s.writeEvery("n1", interval)()

				for _, fsync := range []time.Duration{0, 300 * time.Millisecond, 0} {
					for _, name := range s.names() {
						s.run(name).delay.Store(int64(fsync))
					}
					for end := time.Now().Add(15*time.Second + 10*interval); time.Now().Before(end); time.Sleep(time.Second) {
						for name, record := range s.run("n1").node.Health() {
							require.Zero(t, record.Penalty(health.DutyLead), name)
						}
					}
				}
				require.Equal(t, terms, s.terms("n1"))
			})
		})
	}
}
