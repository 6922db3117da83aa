package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// growingCluster is a cluster with one wide metric, in which each node has the same memory for reads.
type growingCluster struct {
	*trio
	engines map[string]*query.Engine
}

func newGrowingCluster(t *testing.T, series int, readBytes int64) *growingCluster {
	c := &growingCluster{trio: emptyTrio(t, Options{CommitTimeout: 20 * time.Second}, nil), engines: map[string]*query.Engine{}}
	c.adjust = func(o *Options) { o.Budget = budget.New(budget.Options{Bytes: readBytes}) }
	c.engine = func(_ string, o *engine.Options) { o.Shards = 8 }
	c.startAll()
	for from := 0; from < series; from += 2000 {
		b := &model.Batch{}
		for i := from; i < from+2000; i++ {
			b.Add(labels.FromStrings("__name__", "x", "id", fmt.Sprint(i, strings.Repeat("/path", 60)), "namespace", fmt.Sprint("ns", i/4%10),
				"pod", fmt.Sprint("pod-", i/4)), time.Unix(1, 0), float64(i%1000))
		}
		res, err := c.nodes["n1"].db.Append(t.Context(), b)
		require.NoError(t, err)
		require.NoError(t, res.Err())
	}
	c.growTo(3)
	return c
}

// growTo adds nodes, gives each a query engine, and rebalances the shards.
func (c *growingCluster) growTo(nodes int) {
	for len(c.nodes) < nodes {
		c.join(fmt.Sprint("n", len(c.nodes)+1), "n1")
	}
	for name, m := range c.nodes {
		e, err := query.New(m.node.Reader(), &query.Options{Budget: m.node.opts.Budget, CacheBytes: 64 << 20})
		require.NoError(c.t, err)
		m.node.Work(e.Fragment)
		c.engines[name] = e
	}
	if nodes > 3 {
		c.await("the rebalance", func() error { _, err := c.nodes["n1"].node.Rebalance(c.ctx, "", "test"); return err })
		c.planEnds(placement.PlanDone)
	}
	time.Sleep(30 * time.Second)
}

// instant returns the result of a query, and the bytes that the nodes have exchanged meanwhile.
func (c *growingCluster) instant(name, expr string) (result string, sent int64) {
	before := c.net.bytes.Load()
	ctx, _, err := c.nodes[name].node.Sync(c.ctx, Wanted{Level: Linearizable})
	require.NoError(c.t, err)
	res, err := c.engines[name].Instant(ctx, expr, time.Unix(2, 0), query.QueryOptions{})
	require.NoError(c.t, err, "%s on %s of %d nodes", expr, name, len(c.nodes))
	defer res.Close()
	return res.String(), c.net.bytes.Load() - before
}

// TestReadsFitOnMoreNodes runs queries over a metric whose labels alone exceed the memory for reads.
//
//tier:long
func TestReadsFitOnMoreNodes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newGrowingCluster(t, 40_000, 12<<20)
		want := map[string]string{}
		for _, expr := range []string{
			`x > 4e9`, `x > 998`, `absent(x)`, `absent_over_time(x{pod="none"}[1m])`, `stddev(x)`, `stdvar by (namespace) (x * 2)`,
			`count(label_replace(x, "a", "$1", "pod", "(.*)"))`, `max(topk(3, topk by (namespace) (5, x)))`, `topk(scalar(vector(2)), x)`,
			`count(sum by (pod) (x))`, `count_values("v", x > 995)`, `count(x and on (pod) x{pod="pod-7"})`, `x{pod="pod-7"} or x > 4e9`,
		} {
			want[expr], _ = c.instant("n1", expr)
		}
		for _, nodes := range []int{4, 6} {
			c.growTo(nodes)
			require.True(t, c.nodes["n1"].node.Reader().Placement().Scatterer.Elsewhere())
			for expr, result := range want {
				got, sent := c.instant("n1", expr)
				require.Equal(t, result, got, "%s on %d nodes", expr, nodes)
				if expr == `x > 4e9` || expr == `absent(x)` {
					require.Less(t, sent, int64(50_000), "%s on %d nodes", expr, nodes)
				}
			}
			time.Sleep(time.Second)
			for name, m := range c.nodes {
				require.Empty(t, m.node.opts.Budget.Status().Reads, name)
			}
		}
	})
}

// TestRemotePieces checks the guarantees of model.Stream for pieces from several nodes.
//
//tier:long
func TestRemotePieces(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const series = 10_000
		c := newGrowingCluster(t, series, 16<<20)
		c.growTo(5)
		n := c.nodes["n5"].node
		ctx, _, err := n.Sync(t.Context(), Wanted{Level: Linearizable})
		require.NoError(t, err)
		req := &model.SelectRequest{MaxT: 5000, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "x")}}
		streams, err := n.Reader().SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{Together: "id"})
		require.NoError(t, err)
		defer model.CloseStreams(streams)
		require.Greater(t, streams[0].Pieces, 4)
		require.True(t, streams[0].Labelled)

		var pieces [][]model.Series
		require.NoError(t, streams[0].Each(model.KeepPieces(ctx), req, func(list []model.Series) { pieces = append(pieces, list) }))
		again, err := streams[0].Piece(ctx, 2)
		require.NoError(t, err)
		require.Len(t, again, len(pieces[2]))
		pieceOf, seen := map[string]int{}, map[int]bool{}
		for piece, list := range pieces { // all stay readable
			for _, s := range list {
				var id int
				_, err := fmt.Sscanf(s.Labels().Get("id"), "%d/", &id)
				require.NoError(t, err)
				var cols model.Columns
				require.NoError(t, s.Read(&cols))
				require.Equal(t, []float64{float64(id % 1000)}, cols.V)
				require.False(t, seen[id])
				seen[id] = true
				rest := s.Labels().Get("namespace") + s.Labels().Get("pod")
				if earlier, ok := pieceOf[rest]; ok {
					require.Equal(t, earlier, piece, "series that differ only in the label called together")
				}
				pieceOf[rest] = piece
			}
		}
		require.Len(t, seen, series)
	})
}
