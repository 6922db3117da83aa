package cluster

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// awaitFloor waits until every running node knows that all nodes have reached the floor.
func (c *trio) awaitFloor() {
	c.t.Helper()
	c.await("the feature level", func() error {
		for name, m := range c.nodes {
			if level := m.node.Peers().ConfirmedLevel(); level != engine.LevelFloor {
				return fmt.Errorf("%s has confirmed level %d", name, level)
			}
		}
		return nil
	})
}

// recordLevel changes the map as if a stopped 0.8.0 node and the cluster had not been raised above a level.
func (c *trio) recordLevel(via, stopped string, level int) {
	c.t.Helper()
	n := c.nodes[via].node
	c.await("the change of the map", func() error {
		m, err := n.clusterMap.Fresh(c.t.Context())
		if err != nil {
			return err
		}
		record := m.Nodes[stopped]
		record.Level = level
		return n.clusterMap.Change(func(change *model.RecordChange) error {
			if err := placement.Put(change, placement.NodePrefix+stopped, record.Rev, &record); err != nil {
				return err
			}
			return placement.Put(change, placement.LevelKey, m.Level.Rev, &placement.LevelRecord{Level: level})
		})
	})
}

func TestLevelRequiresEveryNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.startAll()
		c.awaitFloor()
		n1 := c.nodes["n1"].node
		err := n1.RequireLevel(t.Context(), engine.LevelNewest+1)
		require.ErrorIs(t, err, model.ErrUnavailable)
		require.ErrorContains(t, err, "upgrade it")

		c.stop("n3")
		require.NoError(t, n1.RequireLevel(t.Context(), engine.LevelFloor), "n3 has confirmed it")
		status := n1.Status(t.Context())
		require.Equal(t, []int{engine.LevelFloor, engine.LevelFloor}, []int{status.Level, status.Nodes[2].Level})

		c.recordLevel("n1", "n3", 0)
		c.await("the rejection", func() error {
			if n1.Peers().ConfirmedLevel() != 0 || n1.clusterMap.Current().Level.Level != engine.LevelFloor {
				return fmt.Errorf("the map has %+v", n1.clusterMap.Current().Level)
			}
			return nil
		})
		require.ErrorContains(t, n1.RequireLevel(t.Context(), engine.LevelFloor), "node n3 must confirm")

		c.start("n3")
		c.await("the level", func() error { return n1.RequireLevel(t.Context(), engine.LevelFloor) })
	})
}

func TestNodeBelowLevelCannotJoin(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.startAll()
		c.awaitFloor()
		for remedy, held := range map[string]bool{"upgrade that node": false, "max-feature-level holds node n5": true} {
			request, err := json.Marshal(&entrant{Name: "n5", Incarnation: "5", Address: "n5:1", Shards: 4, Protocol: wire.ProtocolVersion,
				Level: engine.LevelFloor - 1, Held: held})
			require.NoError(t, err)

			_, err = c.nodes["n1"].node.answerEnter(t.Context(), request)
			require.ErrorIs(t, err, ErrIdentity)
			require.ErrorContains(t, err, remedy)
		}

		c.join("n4", "n2")
		require.NoError(t, c.nodes["n4"].node.RequireLevel(t.Context(), engine.LevelFloor))
	})
}

// A 0.8.0 node at level 7 can have imported downsampled data without recording that.
func TestNodeBelowFloorMayHaveDownsampled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.startAll()
		c.awaitFloor()
		n1 := c.nodes["n1"]
		c.stop("n3")
		c.recordLevel("n1", "n3", 7)
		c.await("the level of n3", func() error {
			if level := n1.node.Peers().ConfirmedLevel(); level != 7 {
				return fmt.Errorf("the confirmed level is %d", level)
			}
			return nil
		})
		require.Greater(t, n1.db.DownsampledBefore(), int64(math.MinInt64))

		c.start("n3")
		c.awaitFloor()
		require.EqualValues(t, int64(math.MinInt64), n1.db.DownsampledBefore())
	})
}

func TestHoldOfClusterCoversAllNodes(t *testing.T) {
	early := &engine.LevelHold{Level: 12, Until: time.UnixMilli(1)}
	late := &engine.LevelHold{Level: 13, Until: time.UnixMilli(2)}
	require.Nil(t, joinHolds(nil, nil))
	require.Equal(t, late, joinHolds(nil, late))
	require.Equal(t, &engine.LevelHold{Level: early.Level, Until: late.Until}, joinHolds(early, late))
}
