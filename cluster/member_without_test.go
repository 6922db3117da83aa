package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/wal/vfs"
)

// consent is what an operator sets to leave a node out.
type consent struct{ without, founding string }

// founders is a trio that has yet to form, in virtual time.
type founders struct {
	*trio
	disks map[string]vfs.FS
	said  sync.Map // by node: what its last start waited for, or failed with
}

func withFounders(t *testing.T, test func(*testing.T, *founders)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, began := &founders{disks: map[string]vfs.FS{}}, time.Now()
		o := Options{CommitTimeout: 2 * time.Second, passed: func() time.Duration { return time.Since(began) }}
		c.trio = emptyTrio(t, o, func(name string) vfs.FS { return c.disks[name] })
		c.empty("n1", "n2", "n3")
		test(t, c)
	})
}

// empty stops nodes and gives them empty folders.
func (c *founders) empty(names ...string) {
	for _, name := range names {
		c.stop(name)
		c.disks[name] = vfs.NewMem()
	}
}

// try starts those of some nodes that do not run, in this order, and stops those that keep waiting.
func (c *founders) try(given func(name string) consent, names ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
	defer cancel()
	c.said.Clear()
	c.ctx, c.adjust = ctx, func(o *Options) {
		o.Without, o.Founding = strings.Fields(given(o.Name).without), given(o.Name).founding
		o.OnWait = func(why string) {
			if why != "" && ctx.Err() == nil {
				c.said.Store(o.Name, why)
			}
		}
	}
	var starts []*opening
	for _, name := range names {
		if c.nodes[name] == nil {
			starts = append(starts, c.opening(name))
			time.Sleep(formWait / 3)
		}
	}
	for _, o := range starts {
		if err := <-o.ended; err == nil {
			c.nodes[o.name] = o.m
		} else if !errors.Is(err, context.DeadlineExceeded) {
			c.said.Store(o.name, err.Error())
		}
	}
}

func (x consent) toAll(string) consent { return x }

func (c *founders) saidBy(name string) string {
	why, _ := c.said.Load(name)
	return fmt.Sprint(why)
}

// asked returns the id that a node has asked for, if any.
func (c *founders) asked(name string) string {
	if m := regexp.MustCompile(`with cluster-founding (\w+)`).FindStringSubmatch(c.saidBy(name)); m != nil {
		return m[1]
	}
	return ""
}

// stoppedAt fails if a node runs, or has not said why it does not.
func (c *founders) stoppedAt(name, want string) {
	c.t.Helper()
	if c.nodes[name] != nil || !strings.Contains(c.saidBy(name), want) {
		c.t.Fatalf("%s runs: %t; it said %q, want %q", name, c.nodes[name] != nil, c.saidBy(name), want)
	}
}

// agreeFirst has n1 agree to a founding with n2, which is not given the id.
func (c *founders) agreeFirst() consent {
	c.t.Helper()
	c.try(consent{without: "n3"}.toAll, "n1", "n2")
	c.stoppedAt("n1", "n3 or confirmation")
	given := map[string]consent{"n1": {"n3", c.asked("n1")}, "n2": {without: "n3"}}
	c.try(func(name string) consent { return given[name] }, "n1", "n2")
	c.stoppedAt("n1", "n2 (which has not confirmed")
	return given["n1"]
}

// TestOneFoundingOnly: a folder that has agreed holds to it, whatever it is given later.
func TestOneFoundingOnly(t *testing.T) {
	withFounders(t, func(_ *testing.T, c *founders) {
		first := c.agreeFirst()
		c.try(consent{}.toAll, "n1")
		c.stoppedAt("n1", "has committed to bootstrap a cluster without n3")
		c.empty("n2")
		c.try(first.toAll, "n1", "n2")
		c.stoppedAt("n2", "does not match these data directories")
		c.try(consent{"n3", c.asked("n2")}.toAll, "n1", "n2")
		c.stoppedAt("n1", "has committed to bootstrap cluster "+first.founding)
		c.stoppedAt("n2", "n1 (which has not confirmed")
	})
}

// TestAllComeAfterAll: a node that comes before anybody has agreed to leave it out is a founder.
func TestAllComeAfterAll(t *testing.T) {
	withFounders(t, func(t *testing.T, c *founders) {
		given := map[string]consent{"n1": {without: "n3"}, "n2": {without: "n3"}}
		c.try(func(name string) consent { return given[name] }, "n1", "n2", "n3")
		for name := range c.peers {
			if m := c.nodes[name]; m == nil || len(m.node.identity.get().Members) != 3 {
				t.Errorf("%s is not one of three founders: %s", name, c.saidBy(name))
			}
		}
	})
}

// TestFormWithout: two nodes form a cluster without a third once both have agreed to it, and not
// before. The third enters when it comes, and gets its replicas. With the settings left over one
// emptied founder enters again, and two found nothing.
func TestFormWithout(t *testing.T) { withFounders(t, formWithout) }

func formWithout(_ *testing.T, c *founders) {
	c.try(consent{without: "n2 n3"}.toAll, "n1")
	c.stoppedAt("n1", "more than half")
	given := c.agreeFirst()
	c.try(given.toAll, "n1", "n2")
	c.mustWrite("n2", 0, 10)
	c.try(consent{}.toAll, "n3")
	c.await("the third with all that it should have", func() error {
		for name, m := range c.nodes {
			if err := m.node.Ready(); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		if r := c.nodes["n1"].node.clusterMap.Current().Shards[0].Replicas; len(r) != placement.Replication {
			return fmt.Errorf("shard 0 is on %q", r)
		}
		return nil
	})
	c.empty("n1")
	c.mustWrite("n3", 20, 10)
	c.checkAll()
	c.try(given.toAll, "n1")
	c.mustWrite("n1", 40, 10)

	c.net.isolate(c.peers["n3"], true)
	c.empty("n1", "n2")
	c.try(given.toAll, "n1", "n2")
	c.stoppedAt("n1", "does not match these data directories")
	c.stoppedAt("n2", "does not match these data directories")
}

// TestEmptyMajorityWaits: two nodes that have lost their folders, and reach each other but not the
// third, form no second cluster.
func TestEmptyMajorityWaits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.net.isolate(c.peers["n1"], true)
		for _, name := range []string{"n2", "n3"} {
			c.stop(name)
			c.loseFolder(name)
		}
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		var rounds atomic.Int64 // in which one has heard the other
		c.ctx, c.opts.OnWait = ctx, func(why string) {
			if strings.Contains(why, "for n1") && !strings.Contains(why, ", n2") && !strings.Contains(why, ", n3") && rounds.Add(1) == 2 {
				cancel()
			}
		}
		for _, o := range []*opening{c.opening("n2"), c.opening("n3")} {
			if err := <-o.ended; !errors.Is(err, context.Canceled) {
				t.Errorf("%s has not waited for n1: %v", o.name, err)
			}
		}
	})
}

// TestNeverTwoClusters: nodes start in any order, with links cut and folders lost, and with any
// settings that were ever given. The operator consents to what they ask for until a cluster has
// taken a write. No other takes one from then on, while a folder of the first is left.
//
//tier:long
func TestNeverTwoClusters(t *testing.T) {
	t.Parallel()
	var refused atomic.Int64
	t.Run("seeds", func(t *testing.T) {
		for seed := range uint64(12) {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				withFounders(t, func(_ *testing.T, c *founders) {
					d := &disorder{founders: c, rng: rand.New(rand.NewPCG(seed, 9)), ids: map[string]string{}}
					for round := range int64(8) {
						d.startSome()
						d.writeToAll(round)
						d.loseSome()
					}
					refused.Add(d.refused)
				})
			})
		}
	})
	if refused.Load() == 0 {
		t.Error("no seed has come to an emptied majority that refuses an earlier consent")
	}
}

// disorder is one run of TestNeverTwoClusters.
type disorder struct {
	*founders
	rng     *rand.Rand
	ids     map[string]string // that the operator has given, by the node that is left out
	cluster string            // that has taken a write
	refused int64             // consents that were given again after that
}

func (d *disorder) shuffled() []string {
	names := []string{"n1", "n2", "n3"}
	d.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names
}

// startSome starts what does not run. Mostly one node is cut off, and the others leave it out.
func (d *disorder) startSome() {
	names, cut := d.shuffled(), d.shuffled()[0]
	d.net.isolate(d.peers[cut], d.rng.IntN(4) > 0)
	defer d.net.isolate(d.peers[cut], false)
	without := map[string]string{}
	for _, name := range names {
		other := cut
		if d.rng.IntN(4) == 0 {
			other = d.shuffled()[0]
		}
		if other != name {
			without[name] = other
		}
	}
	given := func(name string) consent { return consent{without[name], d.ids[without[name]]} }
	d.try(given, names...)
	for _, name := range names {
		if id := d.asked(name); id != "" && d.cluster == "" {
			d.ids[without[name]] = id
		} else if strings.Contains(d.saidBy(name), "does not match these data directories") {
			d.refused++
		}
	}
	if d.cluster == "" {
		d.try(given, names...)
	}
}

func (d *disorder) writeToAll(round int64) {
	for name, m := range d.nodes {
		id := m.node.identity.get().Cluster
		if id == d.cluster || d.writeAt(m, round, 1) != nil {
			continue
		}
		if d.cluster != "" {
			d.t.Fatalf("round %d: %s takes writes for cluster %s, beside %s", round, name, id, d.cluster)
		}
		d.cluster = id
	}
}

// loseSome empties folders, but for one of the cluster: that of a node that came late, if any did.
func (d *disorder) loseSome() {
	names, kept := d.shuffled(), ""
	for _, name := range names {
		if m := d.nodes[name]; m != nil {
			if me := m.node.identity.get(); me.Cluster == d.cluster && (kept == "" || !me.founded()) {
				kept = name
			}
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == kept })
	if len(d.nodes) == len(d.peers) || d.rng.IntN(4) == 0 {
		d.empty(names[:1+d.rng.IntN(2)]...)
	}
}
