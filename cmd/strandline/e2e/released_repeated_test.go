package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

// repeatedExprs returns a query for each way of reading from other nodes. They are exact for integers.
func repeatedExprs() []string {
	return []string{
		`m`, `m > 500`, `m > 4e9`, `absent(m)`, `absent(m{pod="p3"})`, `absent_over_time(m{pod="p9"}[20s])`, `stddev(m)`, `m - m`,
		`sum by (pod) (m)`, `topk(3, max_over_time(m[1m]))`, `count(label_replace(m * 2, "a", "$1", "pod", "(.*)"))`,
		`m * on (pod) group_left max by (pod) (info)`, `sum by (node) (m * on (pod) group_left (node) info)`,
	}
}

// podScrape returns random samples of 20 pods, from number first on.
func podScrape(rng *rand.Rand, first int, at time.Time) (series []prompb.TimeSeries) {
	add := func(value int, ls ...prompb.Label) {
		series = append(series, prompb.TimeSeries{Labels: ls, Samples: []prompb.Sample{{Timestamp: at.UnixMilli(), Value: float64(value)}}})
	}
	for i := first; i < first+20; i++ {
		pod := prompb.Label{Name: "pod", Value: fmt.Sprint("p", i)}
		add(1, prompb.Label{Name: "__name__", Value: "info"}, prompb.Label{Name: "node", Value: fmt.Sprint(i % 3)}, pod)
		for container := range 4 {
			add(rng.IntN(1000), prompb.Label{Name: "__name__", Value: "m"}, prompb.Label{Name: "container", Value: fmt.Sprint(container)}, pod)
		}
	}
	return series
}

// TestReleasedRepeatedQueries repeats queries on each of six nodes while pods are replaced and a shard moves, and compares
// the results with those of a standalone server. Two nodes run the previous release, are upgraded, and are rolled back.
//
//tier:released
func TestReleasedRepeatedQueries(t *testing.T) {
	needRelease(t, *latest)
	c := formClusterIn(t, "abcabc", program, "--cluster-heal-after=0", "--flush-interval=2h")
	addr := freeAddr(t)
	reference := &strandline{child: start(t, program, "serve", "--data", t.TempDir(), "--listen", addr, "--self-scrape-interval=0"), base: "http://" + addr}
	awaitReady(t, reference.child, reference.base+"/-/ready")
	result := func(n *strandline, request string) string {
		var data struct{ Result json.RawMessage }
		await(t, request, func() error { return getJSON(t.Context(), n.base+request, &data) })
		return string(data.Result)
	}
	rng, at, firstPod := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour).Truncate(time.Minute), 0
	for _, binary := range []string{*latest, program, *latest} {
		for i := range 2 {
			c.nodes[i].terminate(t)
			c.launch(t, i, binary)
			awaitReady(t, c.nodes[i].child, c.nodes[i].base+"/-/ready")
		}
		if binary == program { // a restart makes a node forget that its requests were rejected
			c.nodes[2].terminate(t)
			c.launch(t, 2, program)
			awaitReady(t, c.nodes[2].child, c.nodes[2].base+"/-/ready")
		}
		c.startMoveInZoneA(t)
		for range 5 {
			at = at.Add(time.Minute)
			firstPod += rng.IntN(3)
			series := podScrape(rng, firstPod, at)
			require.NoError(t, writeRetrying(t.Context(), reference, series))
			require.NoError(t, writeRetrying(t.Context(), c.nodes[5], series))
			for _, expr := range repeatedExprs() {
				for _, request := range []string{
					"/api/v1/query?" + form("query", expr, "time", at.Unix()),
					"/api/v1/query_range?" + form("query", expr, "start", at.Unix()-300, "end", at.Unix(), "step", 30),
				} {
					want := result(reference, request)
					for i, n := range c.nodes {
						require.Equal(t, want, result(n, request), "%s on n%d", request, i+1)
					}
				}
			}
		}
	}
}

// startMoveInZoneA waits until no shard moves, and then starts to move shard 0 between n1 and n4.
func (c *zonedCluster) startMoveInZoneA(t *testing.T) {
	var from, to string
	c.awaitStatus(t, "a balanced cluster", func(s *cluster.Status) bool {
		from, to = "n4", "n1"
		for _, g := range s.Groups {
			if g.Group == "shard 0" && slices.ContainsFunc(g.Members, func(m cluster.Member) bool { return m.Address == "n1" }) {
				from, to = "n1", "n4"
			}
		}
		return !s.Plan.Open() && len(s.ZoneWarnings) == 0 && len(s.UnderReplicated) == 0
	})
	c.command(t, 5, "move", "0", from, to, "--yes")
}
