package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// dropRequests silently drops the requests of one node to another, until the test ends.
func (c *trio) dropRequests(from, to string) {
	c.t.Cleanup(c.net.hold(c.peers[from], c.peers[to]).end)
}

// TestReadsWithFailedLink fails the link between n1 and n3, which both lead shards. Both nodes must accept writes, and
// every kind of read on them must include those writes.
//
//tier:long
func TestReadsWithFailedLink(t *testing.T) {
	for name, fail := range map[string]func(*trio){
		"refused":  func(c *trio) { c.net.part(c.peers["n1"], c.peers["n3"], true) },
		"silent":   func(c *trio) { c.dropRequests("n1", "n3"); c.dropRequests("n3", "n1") },
		"n1 to n3": func(c *trio) { c.dropRequests("n1", "n3") },
		"n3 to n1": func(c *trio) { c.dropRequests("n3", "n1") },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTrio(t, Options{})
				engines := c.working()
				c.mustWrite("n2", 0, 10)
				revisions := map[string]model.Revision{}
				for _, name := range []string{"n1", "n3"} {
					ctx, _, err := c.nodes[name].node.Sync(t.Context(), Wanted{Level: Linearizable})
					require.NoError(t, err)
					revisions[name] = changesSince(ctx, c.nodes[name].node, nil).Revision
				}

				fail(c)
				c.mustWrite("n1", 10, 10)
				c.mustWrite("n3", 20, 10)
				time.Sleep(2 * c.nodes["n1"].node.opts.livenessTimeout())
				lag := max(c.nodes["n1"].node.Staleness(), c.nodes["n3"].node.Staleness())
				require.Greater(t, lag, c.nodes["n1"].node.opts.livenessTimeout(), "no replica is outdated")
				for name, revision := range revisions {
					c.checkCurrentReads(name, engines[name], revision)
				}
			})
		})
	}
}

// checkCurrentReads checks that the reads on a node include the samples of seconds 10 to 29, which were written after
// the revision.
func (c *trio) checkCurrentReads(name string, q *query.Engine, revision model.Revision) {
	t, n := c.t, c.nodes[name].node
	c.checkRead(name, Wanted{})
	c.checkRead(name, Wanted{NoWarnings: true})
	c.checkRead(name, Wanted{Level: Leader})

	ctx, age, err := n.Sync(t.Context(), Wanted{})
	require.NoError(t, err)
	require.LessOrEqual(t, age, n.opts.livenessTimeout())
	values, err := n.Reader().LabelValues(ctx, "s", &model.SelectRequest{MinT: 25_000, MaxT: 29_000})
	require.NoError(t, err)
	require.Len(t, values, 10)
	require.NotEmpty(t, changesSince(ctx, n, revision).Times, "the query cache would return old results")
	res, err := q.Instant(ctx, "sum(count_over_time(m[1m]))", time.Unix(30, 0), query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()
	require.Contains(t, res.String(), "=> 300 ")
	require.Empty(t, Warnings(ctx))
}

// TestOutdatedReadsDoNotLookCurrent reads on a node that reaches no other node.
//
//tier:long
func TestOutdatedReadsDoNotLookCurrent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		c.checkAll()
		n := c.nodes["n1"].node
		read := func(w Wanted) context.Context {
			ctx, _, err := n.Sync(t.Context(), w)
			require.NoError(t, err)
			return ctx
		}
		c.net.isolate(c.peers["n1"], true)
		time.Sleep(2 * time.Second)
		require.Empty(t, Warnings(read(Wanted{})), "an election can take this long")

		time.Sleep(time.Minute)
		for _, w := range []Wanted{{}, {Partial: true}, {Metadata: true}} {
			ctx := read(w)
			require.Len(t, Warnings(ctx), 1, "%+v", w)
			require.Contains(t, Warnings(ctx)[0], "the data may be outdated by up to 1m3s")
			require.Nil(t, changesSince(ctx, n, nil), "the result can be cached")
		}
		for _, w := range []Wanted{{NoWarnings: true}, {NoWarnings: true, Partial: true}} {
			_, _, err := n.Sync(t.Context(), w)
			require.ErrorIs(t, err, model.ErrUnavailable)
			require.ErrorContains(t, err, "set max_staleness")
		}
		require.Empty(t, Warnings(read(Wanted{NoWarnings: true, MaxStaleness: time.Hour})))
		c.checkRead("n1", Wanted{})
	})
}

// TestOutdatedMetadata fails a node's link to the leader of the metadata, which cannot be read from another node.
func TestOutdatedMetadata(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		leader := c.nodes["n1"].node.groups.meta().leader()
		name := map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[leader]
		n := c.nodes[name].node
		c.net.part(c.peers[name], c.peers[leader], true)
		time.Sleep(2 * n.opts.livenessTimeout())
		ctx, age, err := n.Sync(t.Context(), Wanted{})
		require.NoError(t, err)
		require.LessOrEqual(t, age, n.opts.livenessTimeout())
		_, err = n.Reader().Metadata(ctx, "")
		require.NoError(t, err)
		require.Greater(t, Age(ctx), n.opts.livenessTimeout())
	})
}
