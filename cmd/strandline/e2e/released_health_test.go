package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

// TestReleasedHealth upgrades a cluster from the latest release, and rolls it back, while it receives writes,
// scrapes and alerts. At each step, all nodes must be healthy and share the work.
//
//tier:released
func TestReleasedHealth(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}, more: spreadFlags(t)}
	c.place(t)
	c.form(t)
	l := newLedger()
	first := time.Now().Add(-time.Hour).UnixMilli()
	next := first
	bases := []string{c.nodes[0].base, c.nodes[1].base, c.nodes[2].base}
	attempt := 0
	stop := repeat(t, func(ctx context.Context) {
		attempt++
		body, acknowledged := l.request(0, faultSeries, next)
		if status, _, _ := post(ctx, http.DefaultClient, bases[attempt%len(bases)], v1, body); status == http.StatusNoContent {
			acknowledged()
			next++
		}
	})

	for _, binary := range []string{program, *latest} {
		for i := range c.nodes {
			c.programs[i] = binary
			c.restart(t, i)
			c.awaitWorkers(t, fmt.Sprintf("n%d runs %s", i+1, binary), len(c.nodes))
			if upgraded := slices.Index(c.programs[:], program); upgraded >= 0 {
				awaitClusterStatus(t, c.nodes[upgraded], "healthy nodes", allHealthy)
			}
		}
	}
	stop()
	require.Greater(t, next, first)
	l.check(t, c.nodes[0].base, first, next+1)
	stored := rawSamples(t, c.nodes[0].base)
	for i := range spreadUnits {
		job := fmt.Sprint("j", i)
		requireNoFalseMarkers(t, stored[scrapedSeries("steady", job)], stored[scrapedSeries("up", job)])
	}
}

// allHealthy reports whether no node has a problem.
func allHealthy(s *cluster.Status) bool {
	for i := range s.Nodes {
		if len(s.Nodes[i].Health.Problems) > 0 {
			return false
		}
	}
	return true
}
