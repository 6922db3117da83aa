package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/strandline-db/strandline/cluster"
)

// TestReleasedMoves moves a replica within a zone and back under load, at each step of an upgrade from the latest
// release and of a rollback. The source, the destination, the shard's leader and the coordinator thereby run
// different versions.
//
//tier:released
func TestReleasedMoves(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := newZonedCluster(t, *latest)
	move := func() {
		t.Helper()
		from, to := "n1", "n2"
		on := func(s *cluster.Status, name string) bool {
			return slices.ContainsFunc(s.Groups[0].Members, func(m cluster.Member) bool { return m.Address == name })
		}
		c.awaitStatus(t, "a balanced cluster", func(s *cluster.Status) bool {
			from, to = "n1", "n2"
			if on(s, to) {
				from, to = to, from
			}
			return !s.Plan.Open() && len(s.ZoneWarnings) == 0 && len(s.UnderReplicated) == 0
		})
		c.gaps.next(fmt.Sprintf("a move from %s to %s", from, to))
		c.command(t, 4, "move", "0", from, to, "--yes")
		c.awaitStatus(t, "the end of the move", func(s *cluster.Status) bool { return !s.Plan.Open() && on(s, to) && !on(s, from) })
	}
	c.awaitStatus(t, "the initial rebalance", func(s *cluster.Status) bool { return s.Plan != nil && !s.Plan.Open() })
	c.command(t, 0, "pause-healing")
	for _, binary := range []string{program, *latest} {
		for i := range c.nodes {
			c.restart(t, binary, i)
			move()
			move()
		}
	}
	c.verify(t)
}
