package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

//tier:long
func TestAutoShards(t *testing.T) {
	for name, tc := range map[string]struct {
		expected map[string]int // Options.ExpectedNodes
		fixed    string         // a node without AutoShards, like an older version
		want     int
	}{
		"three nodes":      {want: 8},
		"more will join":   {expected: map[string]int{"n1": 4, "n2": 4, "n3": 4}, want: 16},
		"the nodes differ": {expected: map[string]int{"n1": 4, "n2": 6}, want: 32},
		"one is fixed":     {expected: map[string]int{"n1": 6, "n2": 6}, fixed: "n3", want: 8},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := emptyTrio(t, Options{}, nil)
				c.engine = func(_ string, o *engine.Options) { o.Shards = 8 }
				c.adjust = func(o *Options) {
					o.AutoShards = o.Name != tc.fixed
					o.ExpectedNodes = tc.expected[o.Name]
				}
				c.startAll()
				c.mustWrite("n1", 0, 10)

				// The expected size no longer matters: not after a restart, for a replaced directory, or for a new node.
				c.adjust = func(o *Options) {
					o.AutoShards = true
					o.ExpectedNodes = 100
				}
				c.stop("n1")
				c.start("n1")
				c.stop("n2")
				c.loseFolder("n2")
				c.start("n2")
				c.join("n4", "n1")
				c.mustWrite("n4", 10, 10)
				c.await("the replicas of n2", func() error { return c.members("n1") })
				c.settle()
				c.checkAll()
				for name, m := range c.nodes {
					layout := m.node.replicas.Layout()
					require.Equal(t, []int{tc.want, tc.want}, []int{layout.Base, layout.Shards}, name)
				}
			})
		})
	}
}

//tier:long
func TestJoiningNodeAdoptsFewerShards(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(_ string, o *engine.Options) { o.Shards = 1 }
		c.startAll()
		c.mustWrite("n1", 0, 10)

		c.engine = func(_ string, o *engine.Options) { o.Shards = 8 }
		c.adjust = func(o *Options) { o.AutoShards = true }
		c.stop("n2")
		c.loseFolder("n2")
		c.start("n2")
		c.join("n4", "n1")
		c.mustWrite("n4", 10, 10)
		c.await("the replicas of n2", func() error { return c.members("n1") })

		c.stop("n2")
		c.start("n2")
		c.settle()
		c.checkAll()
		for name, m := range c.nodes {
			require.Equal(t, 1, m.node.replicas.Len(), name)
		}
	})
}

func TestStatusReportsDueSplit(t *testing.T) {
	t.Parallel()
	require.Zero(t, recommendedShards(&engine.SplitStatus{Shards: 8, Target: 16}, 6))
	require.Zero(t, recommendedShards(&engine.SplitStatus{Shards: 16, Target: 16}, 6))
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		require.Equal(t, 32, c.first().Status(t.Context()).RecommendedShards)
	}, oneShard)
}
