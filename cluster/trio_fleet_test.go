package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/vfs"
)

const fleetShards = 8

// fleet is a cluster of any size with zones, in virtual time.
type fleet struct {
	*trio
	disks   memDisks
	zones   map[string]string
	commits *commitLedger
	stopped sync.Map // the error of each node that has stopped itself
}

// withFleet bootstraps the nodes n1, n2, ... in the zones that the letters name. "-" is no zone. The cluster
// has some flushed and some unflushed samples when test is called.
func withFleet(t *testing.T, zones string, o Options, test func(*testing.T, *fleet), configure ...func(*engine.Options)) {
	synctest.Test(t, func(t *testing.T) {
		c := &fleet{zones: map[string]string{}, commits: newCommitLedger(t)}
		o.CommitTimeout, o.TrailingLogs = 2*time.Second, 4
		c.trio = emptyTrio(t, o, c.disks.of)
		for i, zone := range zones {
			name := fmt.Sprint("n", i+1)
			c.peers[name], c.zones[name] = name+":1", strings.Trim(string(zone), "-")
		}
		founders := maps.Clone(c.peers)
		c.adjust = func(o *Options) {
			o.tap = c.commits.tap(o.Name)
			if o.Zone = c.zones[o.Name]; o.Join == "" {
				o.Peers = founders
			}
		}
		c.engine = func(name string, o *engine.Options) {
			o.Shards, o.SegmentBytes, o.MinFreeBytes = fleetShards, 64<<10, 1<<20
			for _, f := range configure {
				f(o)
			}
			o.OnFailure = func(err error) {
				if c.stopped.Store(name, err); !errors.Is(err, ErrIdentity) {
					t.Errorf("%s failed: %v", name, err)
				}
			}
		}
		c.startAll()
		c.awaitMap("the initial placement", func(m *placement.Map) bool { return !m.Automation.Initial && !m.Plan.Open() })
		for range 6 {
			c.writeMore()
		}
		for name := range c.nodes {
			c.flush(name)
		}
		c.writeMore()
		c.settle()
		test(t, c)
	})
}

// names returns the running nodes.
func (c *fleet) names() []string { return slices.Sorted(maps.Keys(c.nodes)) }

// first returns the first running node.
func (c *fleet) first() *Node { return c.nodes[c.names()[0]].node }

func (c *fleet) memDisk(name string) *vfs.MemFS { return c.disks.of(name).(*vfs.MemFS) }

// writeMore retries a write until it is acknowledged.
func (c *fleet) writeMore() {
	c.t.Helper()
	from := c.next.Add(3)
	c.await("a write", func() error { return c.write(c.names()[0], from, 3) })
}

func (c *fleet) awaitMap(what string, ok func(*placement.Map) bool) (m *placement.Map) {
	c.t.Helper()
	c.await(what, func() (err error) {
		if m, err = c.first().clusterMap.Fresh(c.t.Context()); err == nil && !ok(m) {
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("%+v, plan %+v", m, m.Plan)
		}
		return err
	})
	return m
}

func (c *fleet) awaitStatus(what string, ok func(*Status) bool) {
	c.t.Helper()
	c.await(what, func() error {
		if s := c.first().Status(c.t.Context()); !ok(&s) {
			time.Sleep(500 * time.Millisecond)
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func (c *fleet) awaitHealing(state string) {
	c.t.Helper()
	c.awaitStatus(state, func(s *Status) bool { return strings.Contains(s.Healing, state) })
}

// checkReplicated waits until every shard has three equal replicas, and checks the data on every node.
func (c *fleet) checkReplicated() {
	c.t.Helper()
	c.awaitStatus("three replicas", func(s *Status) bool { return !s.Plan.Open() && len(s.UnderReplicated) == 0 })
	c.await("the members", func() error { return c.members(c.names()[0]) })
	c.awaitCatchUp()
	c.writeMore()
	c.sameHashes()
	c.checkAll()
}

// awaitCatchUp waits until every node can serve a linearizable read. A Raft leader resumes replication up to ten
// seconds after a node has returned, which is longer than a read waits.
func (c *fleet) awaitCatchUp() {
	c.t.Helper()
	for _, name := range c.names() {
		c.await(name+" to catch up", func() error {
			_, _, err := c.nodes[name].node.Sync(c.t.Context(), Wanted{Level: Linearizable, Held: true})
			return err
		})
	}
}

// gauge returns the sum of a gauge or counter over the running nodes.
func (c *fleet) gauge(name string) (sum float64) {
	c.t.Helper()
	for _, m := range c.nodes {
		reg := prometheus.NewRegistry()
		reg.MustRegister(m.node.metrics)
		families, err := reg.Gather()
		if err != nil {
			c.t.Fatal(err)
		}
		for _, f := range families {
			if f.GetName() == name {
				sum += f.GetMetric()[0].GetGauge().GetValue() + f.GetMetric()[0].GetCounter().GetValue()
			}
		}
	}
	return sum
}

// voterZones returns the zones of the metadata voters, sorted.
func (c *fleet) voterZones() string {
	var zones []string
	for _, name := range c.first().leaders.Voters(wire.MetaGroup) {
		zones = append(zones, c.zones[name])
	}
	slices.Sort(zones)
	return strings.Join(zones, "")
}

// withoutQuorum returns the shards that have more than one replica on the nodes.
func withoutQuorum(m *placement.Map, lost ...string) (shards []int) {
	for i := range m.Shards {
		if m.MissingReplicas(i, func(name string) bool { return !slices.Contains(lost, name) }) > 1 {
			shards = append(shards, i)
		}
	}
	return shards
}
