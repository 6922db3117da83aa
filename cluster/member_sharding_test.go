package cluster

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

//tier:long
func TestBootstrapRejectsDifferentSharding(t *testing.T) {
	for mistake, change := range map[string]func(*engine.Options){
		`shards 2 and replica-label ""`:  func(o *engine.Options) { o.Shards = 2 },
		`shards 8 and replica-label ""`:  func(o *engine.Options) { o.Shards = 8 },
		`shards 4 and replica-label "r"`: func(o *engine.Options) { o.PairLabel = "r" },
	} {
		for _, order := range []string{"123", "132", "213", "231", "312", "321"} {
			t.Run(mistake+"/"+order, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					c := emptyTrio(t, Options{}, nil)
					var waits sync.Map
					c.adjust = func(o *Options) { o.OnWait = func(why string) { waits.Store(o.Name, why) } }
					c.engine = func(name string, o *engine.Options) {
						if name == "n3" {
							change(o)
						}
					}
					starts := map[rune]*opening{}
					for i, node := range order {
						starts[node] = c.opening("n" + string(node))
						synctest.Wait()
						if i == 1 && order[2] != '3' { // two nodes differ, and neither can know which is right
							c.await("the reason for the wait", func() error {
								if why, _ := waits.Load("n3"); !strings.Contains(fmt.Sprint(why), "that of this node with "+mistake) {
									return fmt.Errorf("%v", why)
								}
								return nil
							})
						}
					}
					if err := <-starts['3'].ended; !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "created with "+mistake) {
						t.Fatalf("n3: got error %v", err)
					}
					c.engine = nil
					c.loseFolder("n3")
					c.start("n3")
					c.opened(starts['1'])
					c.opened(starts['2'])
					c.mustWrite("n3", 0, 10)
					c.checkAll()
				})
			})
		}
	}
}

func TestJoinRejectsDifferentShards(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.peers["n4"], c.joining["n4"] = "n4:1", "n1:1"
		c.stop("n3")
		for _, shards := range []int{2, 8} {
			c.engine = func(_ string, o *engine.Options) { o.Shards = shards }
			for _, name := range []string{"n3", "n4"} {
				c.loseFolder(name)
				if _, err := c.open(name); !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "this cluster was created with 4 shards") {
					t.Fatalf("%s with %d shards: got error %v", name, shards, err)
				}
			}
		}
		c.mustWrite("n1", 0, 10)
	})
}

// A node whose layout has more shards than its replicas repeats the splits that they seem to have lost.
func TestLocalLayoutProposesNoSplit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		leader, _ := c.leaderOf(0)
		n := c.nodes[leader].node
		if err := n.replicas.Grow(5); err != nil {
			t.Fatal(err)
		}
		if err := n.Split(t.Context(), 0, shard.SplitPayload(model.Layout{Base: 4, Shards: 5}, "")); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), "has not enabled shard splits") {
			t.Errorf("got error %v", err)
		}
		for _, name := range peers.Without([]string{"n1", "n2", "n3"}, leader) {
			c.check(name)
			if got := c.nodes[name].node.replicas.Len(); got != 4 {
				t.Errorf("%s has %d shards", name, got)
			}
		}
	})
}

func TestRecordedShardsAreNoSplit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		failed := make(chan error, 1)
		c.alone, c.engine = true, func(_ string, o *engine.Options) { o.OnFailure = func(err error) { failed <- err } }
		c.start("n1")
		n := c.nodes["n1"].node
		c.await("readiness", n.Ready)
		_ = n.clusterMap.Change(func(ch *model.RecordChange) error { // the node may stop before it responds
			if err := placement.Put(ch, placement.LevelKey, n.clusterMap.Current().Level.Rev, &placement.LevelRecord{}); err != nil {
				return err
			}
			return placement.Put(ch, placement.ShardKey(7), 0, &placement.ShardRecord{Replicas: []string{"n1"}})
		})
		if err := <-failed; !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "created with shards 4, but other nodes were created with more") || n.replicas.Len() != 4 {
			t.Errorf("%d shards, error %v", n.replicas.Len(), err)
		}
		_ = c.nodes["n1"].db.Close() // it repeats the failure
		delete(c.nodes, "n1")
	})
}
