package e2e

import (
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

// zonedCluster is five processes in three zones, with two clients that write continuously.
type zonedCluster struct {
	dir, peers string
	zones      string        // one letter per node
	flags      []string      // additional flags of every node
	addrs      []string      // of the HTTP servers
	nodes      []*strandline // nil once it is permanently lost

	ledger     *ledger
	gaps       *gaps
	first      int64               // timestamp of the first sample
	stopWrites func() (last int64) // idempotent
}

const nodeZones = "aabbc"

// newZonedCluster bootstraps a cluster with the given binary, and starts the clients.
func newZonedCluster(t *testing.T, binary string) *zonedCluster {
	c := formZonedCluster(t, binary, "--shards=8")
	c.ledger = newLedger()
	c.gaps = &gaps{}
	c.first = time.Now().Add(-time.Hour).Truncate(time.Second).UnixMilli()
	c.stopWrites = startWriters(t, c.addrs, c.ledger, c.first, c.gaps)
	return c
}

// formZonedCluster bootstraps a cluster without clients.
func formZonedCluster(t *testing.T, binary string, flags ...string) *zonedCluster {
	return formClusterIn(t, nodeZones, binary, flags...)
}

// formClusterIn is formZonedCluster with other zones.
func formClusterIn(t *testing.T, zones, binary string, flags ...string) *zonedCluster {
	c := &zonedCluster{dir: t.TempDir(), zones: zones, flags: flags, nodes: make([]*strandline, len(zones))}
	var peers []string
	for i := range c.nodes {
		c.addrs, peers = append(c.addrs, freeAddr(t)), append(peers, fmt.Sprintf("n%d=%s", i+1, freeAddr(t)))
	}
	c.peers = strings.Join(peers, ",")
	for i := range c.nodes {
		c.launch(t, i, binary)
	}
	for _, n := range c.nodes {
		awaitReady(t, n.child, n.base+"/-/ready")
	}
	return c
}

// launch starts a node.
func (c *zonedCluster) launch(t *testing.T, i int, binary string) {
	t.Helper()
	name := fmt.Sprintf("n%d", i+1)
	args := []string{"serve", "--data", filepath.Join(c.dir, name), "--listen", c.addrs[i], "--retention=0", "--self-scrape-interval=0",
		"--cluster-node", name, "--cluster-peers", c.peers, "--consistency=linearizable", "--flush-interval=2s",
		"--cluster-zone", c.zones[i : i+1], "--cluster-heal-after=1s"}
	c.nodes[i] = &strandline{child: start(t, binary, append(args, c.flags...)...), base: "http://" + c.addrs[i]}
}

// restart restarts nodes one at a time with the given binary. Writes must succeed before and after each start.
func (c *zonedCluster) restart(t *testing.T, binary string, nodes ...int) {
	t.Helper()
	for _, i := range nodes {
		c.gaps.next(fmt.Sprintf("the restart of n%d", i+1))
		c.nodes[i].terminate(t)
		c.gaps.more(t, 50)
		c.launch(t, i, binary)
		awaitReady(t, c.nodes[i].child, c.nodes[i].base+"/-/ready")
		c.gaps.more(t, 50)
	}
}

// command runs a subcommand of `strandline cluster` against a node until it succeeds.
func (c *zonedCluster) command(t *testing.T, node int, args ...string) (out string) {
	t.Helper()
	await(t, strings.Join(args, " "), func() (err error) {
		if out, err = clusterCommand(t, c.nodes[node], args...); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	return out
}

func (c *zonedCluster) awaitStatus(t *testing.T, what string, ok func(*cluster.Status) bool) {
	t.Helper()
	awaitClusterStatus(t, c.nodes[4], what, ok)
}

func awaitClusterStatus(t *testing.T, n *strandline, what string, ok func(*cluster.Status) bool) {
	t.Helper()
	awaitMaintenance(t, what, func() bool {
		var s cluster.Status
		return getJSON(t.Context(), n.base+"/api/v1/cluster/status", &s) == nil && ok(&s)
	})
}

// cacheHits checks that a node returns the same result with and without its cache, and returns the number of
// steps that it has served from the cache since it started. The range ends before the samples that are being
// written.
func (c *zonedCluster) cacheHits(t *testing.T, node int) string {
	t.Helper()
	params := url.Values{"query": {"count(ledger)"}, "step": {"1"}, "start": {fmt.Sprint(c.first/1000 - 10)}, "end": {fmt.Sprint(c.first / 1000)}}
	var cached, uncached matrix
	for range 2 {
		require.NoError(t, query(t.Context(), c.nodes[node].base, "query_range", params, &cached))
	}
	params.Set("nocache", "1")
	require.NoError(t, query(t.Context(), c.nodes[node].base, "query_range", params, &uncached))
	require.NotEmpty(t, uncached)
	require.Equal(t, uncached, cached)
	return metric(t, c.nodes[node], `strandline_query_cache_steps_total{result="hit"}`)
}

// verify stops the clients, and checks the ledger on every node and the hashes of all replicas.
func (c *zonedCluster) verify(t *testing.T) {
	t.Helper()
	c.gaps.more(t, 50)
	c.gaps.next("")
	last := c.stopWrites()
	running := slices.DeleteFunc(slices.Clone(c.nodes), func(n *strandline) bool { return n == nil })
	for _, n := range running {
		c.ledger.check(t, n.base, c.first, last+1)
	}
	await(t, "three identical replicas of every shard", func() error {
		copies := map[cluster.Hash]int{}
		for _, n := range running {
			var hashes []cluster.Hash
			if err := getJSON(t.Context(), n.base+"/api/v1/admin/cluster/hash", &hashes); err != nil {
				return err
			}
			for _, h := range hashes {
				copies[h]++
			}
		}
		require.NotEmpty(t, copies)
		for h, n := range copies {
			if n != 3 {
				return fmt.Errorf("%d replicas have %+v", n, h)
			}
		}
		return nil
	})
	t.Logf("%d samples acknowledged, 0 lost; %v", c.ledger.acked(), c.gaps)
}

// TestReleasedRollingUpgrade upgrades five nodes under load, rolls one of them back on the way, and then heals
// and splits the cluster.
//
//tier:released
func TestReleasedRollingUpgrade(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := newZonedCluster(t, *latest)
	c.gaps.more(t, 100)

	c.awaitStatus(t, "the initial rebalance", func(s *cluster.Status) bool { return s.Plan != nil && !s.Plan.Open() })
	c.command(t, 0, "pause-healing")
	c.restart(t, program, 0, 2, 4)
	c.restart(t, *latest, 2)
	c.restart(t, program, 1, 3, 2)
	await(t, "cache hits", func() error {
		if c.cacheHits(t, 0) == "0" {
			return fmt.Errorf("there are none")
		}
		return nil
	})

	c.awaitStatus(t, "one replica per zone", func(s *cluster.Status) bool { return !s.Plan.Open() && len(s.ZoneWarnings) == 0 })

	c.gaps.next("healing")
	c.command(t, 4, "resume-healing")
	c.nodes[0].kill(t)
	c.nodes[0] = nil
	c.awaitStatus(t, "healing", func(s *cluster.Status) bool {
		return !s.Plan.Open() && len(s.UnderReplicated) == 0 && strings.Contains(s.Healing, "strandline cluster remove n1")
	})
	c.command(t, 4, "remove", "n1", "--yes")

	c.gaps.next("the split")
	c.command(t, 4, "split", "--yes", "--target=16")
	c.cacheHits(t, 1)

	c.verify(t)
}
