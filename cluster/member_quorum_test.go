package cluster

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// recoverQuorum plans and runs a recovery on a node, and returns the plan.
func (c *fleet) recoverQuorum(at string) (p *QuorumRecovery) {
	c.t.Helper()
	n := c.nodes[at].node
	c.commits.stop()
	c.await("the recovery", func() (err error) {
		if p, err = n.PlanRecovery(c.t.Context()); err == nil && p.ID != "" {
			_, err = n.RecoverQuorum(c.t.Context(), p.ID)
		}
		return err
	})
	return p
}

func (c *fleet) rebalance() {
	c.t.Helper()
	c.await("the rebalance", func() error { _, err := c.first().Rebalance(c.t.Context(), "", "test"); return err })
	c.checkReplicated()
}

// TestRecoverQuorum loses two of five nodes, which return later.
//
//tier:long
func TestRecoverQuorum(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		m := c.first().clusterMap.Current()
		lost, n := m.Shards[0].Replicas[1:], c.nodes[m.Shards[0].Replicas[0]].node
		id := n.ClusterID()
		if _, err := n.RecoverQuorum(t.Context(), ""); !errors.Is(err, ErrRefused) {
			t.Fatalf("recovering a healthy cluster: %v", err)
		}
		c.sameHashes()
		want := withoutQuorum(m, lost...)
		c.stop(lost[0])
		c.stop(lost[1])
		time.Sleep(time.Second)
		if _, err := n.RecoverQuorum(t.Context(), "another"); !errors.Is(err, ErrRefused) || n.ClusterID() != id {
			t.Fatalf("recovering with another plan: %v", err)
		}
		p := c.recoverQuorum(n.name)
		if !slices.Equal(p.Lost, lost) || len(p.Groups) != len(want) || n.ClusterID() == id {
			t.Fatalf("%+v, want shards %v", p, want)
		}
		for i, g := range p.Groups {
			if g.Group != wire.GroupName(uint64(want[i])) || !g.Complete || g.Last == 0 || g.Staleness < 1 {
				t.Errorf("%+v", g)
			}
		}
		c.checkAll()
		if p := c.recoverQuorum(n.name); p.ID != "" {
			t.Errorf("a second recovery: %+v", p)
		}
		c.rebalance()

		c.start(lost[0])
		c.awaitFenced(lost[0])
		c.disks.mu.by[lost[0]] = nil
		c.join(lost[0], n.name)
		c.rebalance()
	})
}

// awaitFenced waits until a node stops itself, and checks that it does not start again.
func (c *fleet) awaitFenced(name string) {
	c.t.Helper()
	c.await("the fence", func() error {
		if _, ok := c.stopped.Load(name); !ok {
			return errors.New(name + " is running")
		}
		return nil
	})
	if err := c.write(name, c.next.Add(3), 1); !errors.Is(err, model.ErrFailed) {
		c.t.Errorf("a write on %s: %v", name, err)
	}
	_ = c.nodes[name].db.Close() // it returns the reason for the stop
	delete(c.nodes, name)
	if _, err := c.open(name); !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "was removed by") {
		c.t.Errorf("starting %s again: %v", name, err)
	}
}

// TestRecoverFromPartitionedMajority recovers on two of five nodes while the other three, which have the
// metadata quorum, are only partitioned and keep advancing their terms and logs.
func TestRecoverFromPartitionedMajority(t *testing.T) {
	t.Parallel()
	withFleet(t, "abcbc", Options{}, func(t *testing.T, c *fleet) {
		c.sameHashes()
		lost, others := []string{"n3", "n4", "n5"}, map[string]*member{}
		partition := func(cut bool) {
			for _, name := range lost {
				c.net.part("n1:1", c.peers[name], cut)
				c.net.part("n2:1", c.peers[name], cut)
			}
		}
		partition(true)
		for _, name := range lost {
			others[name] = c.nodes[name]
			delete(c.nodes, name)
		}
		t.Cleanup(func() { maps.Copy(c.nodes, others) })
		for i := range 20 {
			c.await("a change by the majority", func() error { return others["n3"].node.PauseHealing(t.Context(), i%2 == 1) })
		}
		p := c.recoverQuorum("n1")
		if !slices.Equal(p.Lost, lost) || p.Groups[len(p.Groups)-1].Group != "metadata" {
			t.Fatalf("%+v", p)
		}
		c.writeMore()
		partition(false)
		for _, name := range lost {
			c.nodes[name] = others[name]
			delete(others, name)
			c.awaitFenced(name)
		}
		if m := c.awaitMap("the map", func(*placement.Map) bool { return true }); m.Automation.Paused {
			t.Error("the survivors have a change of the fenced nodes")
		}
		c.writeMore()
		c.checkAll()
	})
}

// TestRecoverWithoutReplica loses all replicas of a shard. The plan must report it, and the shard must accept
// writes again.
//
//tier:long
func TestRecoverWithoutReplica(t *testing.T) {
	t.Parallel()
	withFleet(t, "------", Options{}, func(t *testing.T, c *fleet) {
		for _, name := range c.first().clusterMap.Current().Shards[0].Replicas {
			c.stop(name)
		}
		if g := c.recoverQuorum(c.names()[0]).Groups[0]; g.Group != "shard 0" || g.Last != 0 || g.Complete {
			t.Errorf("%+v", g)
		}
		clear(c.acked)
		c.writeMore()
		c.rebalance()
	})
}

// TestRecoverMostAdvancedReplica re-forms the metadata from two survivors, of which the one that runs the
// recovery is behind.
func TestRecoverMostAdvancedReplica(t *testing.T) {
	t.Parallel()
	withFleet(t, "abcbc", Options{}, func(t *testing.T, c *fleet) {
		c.sameHashes()
		c.net.isolate("n1:1", true)
		c.await("a change that n1 misses", func() error { return c.nodes["n2"].node.PauseHealing(t.Context(), true) })
		c.await("the change on n2", func() error { _, err := c.nodes["n2"].node.clusterMap.Fresh(t.Context()); return err })
		for _, name := range []string{"n3", "n4", "n5"} {
			c.stop(name)
		}
		time.Sleep(time.Second) // n2 is no longer a leader
		c.net.isolate("n1:1", false)
		p := c.recoverQuorum("n1")
		if g := p.Groups[len(p.Groups)-1]; g.Group != "metadata" || g.Node != "n2" {
			t.Errorf("%+v", p)
		}
		c.awaitMap("the change on n1", func(m *placement.Map) bool { return m.Automation.Paused })
		c.checkAll()
	})
}

// TestRecoverWithWaitingSurvivor keeps the only replica of a shard on a node whose WAL may be incomplete, so
// that it cannot start without the lost nodes.
func TestRecoverWithWaitingSurvivor(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		c.sameHashes()
		replicas := c.first().clusterMap.Current().Shards[0].Replicas
		if err := c.nodes[replicas[0]].node.replicas.Log().SetDoubt("test"); err != nil {
			t.Fatal(err)
		}
		for _, name := range replicas {
			c.stop(name)
		}
		waits := c.waits()
		survivor := c.opening(replicas[0])
		<-waits
		if p := c.recoverQuorum(c.names()[0]); !slices.Equal(p.Lost, replicas[1:]) || p.Groups[0].Node != replicas[0] {
			t.Errorf("%+v", p)
		}
		c.opened(survivor)
		c.writeMore()
		c.checkAll()
	})
}

func TestHasQuorum(t *testing.T) {
	config := func(voters ...raft.ServerID) (servers []raft.Server) {
		for _, id := range voters {
			servers = append(servers, raft.Server{ID: id})
		}
		return servers
	}
	at := func(index uint64) raftlog.Position { return raftlog.Position{Term: 1, Index: index} }
	abc := config("a", "b", "c")
	for name, tc := range map[string]struct {
		reports []replicaReport
		want    bool
	}{
		"no replica":            {nil, false},
		"one of three":          {[]replicaReport{{node: "a", Servers: abc}}, false},
		"two of three":          {[]replicaReport{{node: "a", Servers: abc, End: at(2)}, {node: "b", Servers: abc, End: at(1)}}, true},
		"a voter and a learner": {[]replicaReport{{node: "a", Servers: abc}, {node: "d", Servers: abc}}, false},
		"a lost WAL tail":       {[]replicaReport{{node: "a", Servers: abc, End: at(1)}, {node: "b", Servers: abc, End: at(1), Floor: at(2)}}, false},
		"a newer configuration": {[]replicaReport{{node: "a", Servers: config("a", "b", "c", "d"), End: at(2)}, {node: "b", Servers: abc, End: at(1)}}, false},
	} {
		if got := hasQuorum(tc.reports); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
