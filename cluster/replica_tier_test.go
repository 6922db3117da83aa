package cluster

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// tierTrio is a cluster with one shard whose samples are old enough for the object-store tier. Its clock
// stands still, so only the test runs the tier.
type tierTrio struct {
	*trio
	clock   *clock.Manual
	store   *objstoretest.Mem
	objects map[string]engine.ObjectOptions // overrides by node
}

func newTierTrio(t *testing.T, o Options) *tierTrio {
	clk := clock.NewManual(time.Unix(200*24*3600, 0))
	c := &tierTrio{trio: emptyTrio(t, o, nil), clock: clk, store: objstoretest.NewMem(clk.Now), objects: map[string]engine.ObjectOptions{}}
	c.engine = func(name string, o *engine.Options) {
		o.Shards = 1
		o.Clock = clk
		o.Objects = engine.ObjectOptions{Store: c.store, TierAfter: 60 * 24 * time.Hour}
		if objects, ok := c.objects[name]; ok {
			o.Objects = objects
		}
	}
	c.startAll()
	c.mustWrite("n1", 0, 300)
	return c
}

func (c *tierTrio) restartWith(name string, o engine.ObjectOptions) {
	c.stop(name)
	c.objects[name] = o
	c.start(name)
}

// maintain flushes all nodes and runs their tier.
func (c *tierTrio) maintain() (err error) {
	for name, m := range c.nodes {
		c.flush(name)
		err = errors.Join(err, m.db.MaintainTier(c.t.Context()))
	}
	return err
}

// awaitTier runs the tier until the given nodes have the given number of tiered blocks and windows.
func (c *tierTrio) awaitTier(blocks, windows int, names ...string) {
	c.t.Helper()
	c.await("the tier", func() error {
		err := c.maintain()
		for _, name := range names {
			if st := c.nodes[name].db.Stats().Tier; st.Blocks != blocks || st.Windows != windows || st.Pending > 0 {
				return errors.Join(err, fmt.Errorf("%s has %+v", name, st))
			}
		}
		return nil
	})
}

func (c *tierTrio) awaitTierError(text string) {
	c.t.Helper()
	c.await("an error with "+text, func() error {
		if err := c.maintain(); err == nil || !strings.Contains(err.Error(), text) {
			return fmt.Errorf("the tier returned %v", err)
		}
		return nil
	})
}

func (c *tierTrio) tierBytes() (bytes int64) {
	for _, o := range c.store.Objects("") {
		if strings.Contains(o.Key, "/tier/") {
			bytes += o.Size
		}
	}
	return bytes
}

// TestClusterSnapshotReadsReplacedObjects restores the disks of all nodes after their object was replaced and deleted.
func TestClusterSnapshotReadsReplacedObjects(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, names := newTierTrio(t, Options{}), []string{"n1", "n2", "n3"}
		c.awaitTier(1, 1, names...)
		key := func(name string) string {
			m, err := shard.ReadManifest(vfs.OS{}, path.Join(c.dir, name, "shards", "000"))
			if err != nil {
				t.Fatal(err)
			}
			return m.Objects()[0].Key
		}
		lost := key("n1")
		var putBack []func()
		for _, name := range names {
			c.stop(name)
			putBack = append(putBack, c.copyFolder(name))
		}
		c.startAll()
		c.mustWrite("n1", 300, 600)
		c.await("a new object", func() error {
			if err := c.maintain(); key("n1") == lost || key("n2") == lost || key("n3") == lost {
				return fmt.Errorf("the object is still in use: %v", err)
			}
			return nil
		})
		for i, name := range names {
			c.stop(name)
			putBack[i]()
		}
		if err := c.store.Delete(t.Context(), lost); err != nil {
			t.Fatal(err)
		}
		c.startAll()
		c.clock.Advance(time.Minute) // for the first claim, which changes the store ID
		c.await("the replacement", func() error {
			c.clock.Advance(time.Second)
			if err := c.maintain(); key("n1") == lost || key("n2") == lost || key("n3") == lost {
				return fmt.Errorf("the missing object is still in use: %v", err)
			}
			return nil
		})
		c.checkAll()
		c.sameHashes()
	})
}

func TestNodesReportBackupKeep(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTierTrio(t, Options{})
		c.restartWith("n2", engine.ObjectOptions{Store: c.store, BackupKeep: time.Hour})
		c.await("the reports", func() error {
			uses, err := c.nodes["n1"].node.Peers().ObjectUses(t.Context())
			if err != nil || len(uses) != 3 || uses[0].BackupKeep != 0 || uses[1].BackupKeep != time.Hour {
				return fmt.Errorf("got %+v: %v", uses, err)
			}
			return nil
		})
	})
}

func TestTierStoresOneCopy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTierTrio(t, Options{TrailingLogs: 1})
		c.awaitTier(1, 1, "n1", "n2", "n3")
		if stored, one := c.tierBytes(), c.nodes["n1"].db.Stats().Tier.Bytes; stored != one {
			t.Errorf("the bucket has %d bytes for a block of %d", stored, one)
		}

		if n := c.nodes["n1"].node.Status(t.Context()).Nodes[2]; n.TierBytes != c.tierBytes() || n.TierError != "" {
			t.Errorf("the status has %+v", n)
		}

		gets := c.store.Requests(objstoretest.Get)
		c.mustWrite("n2", 1000, 1)
		c.join("n4", "n1")
		if err := c.nodes["n2"].node.MoveShard(t.Context(), 0, "n1", "n4"); err != nil {
			t.Fatal(err)
		}
		c.planEnds(placement.PlanDone)
		c.awaitTier(1, 1, "n2", "n3", "n4")
		if c.sameHashes(); c.store.Requests(objstoretest.Get) != gets {
			t.Errorf("moving and comparing replicas took %d downloads", c.store.Requests(objstoretest.Get)-gets)
		}
		c.check("n4")

		// The objects stay in use until the last replica has turned the tier off.
		c.restartWith("n2", engine.ObjectOptions{Store: c.store})
		c.restartWith("n3", engine.ObjectOptions{Store: c.store})
		c.awaitTier(0, 1, "n2", "n3")
		c.awaitTier(1, 1, "n4")
		c.sameHashes()
		c.restartWith("n4", engine.ObjectOptions{Store: c.store})
		c.awaitTier(0, 0, "n2", "n3", "n4")
		gets = c.store.Requests(objstoretest.Get)
		if c.checkAll(); c.store.Requests(objstoretest.Get) != gets {
			t.Error("reads use the store after the tier was turned off")
		}
	})
}

// TestTierUploaderIsPartitioned lets a deposed leader finish its upload after the new one has.
func TestTierUploaderIsPartitioned(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTierTrio(t, Options{})
		var first atomic.Bool
		uploading, resume, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		c.store.Inject(func(ctx context.Context, r objstoretest.Request) objstoretest.Fault {
			if r.Method == objstoretest.Put && strings.Contains(r.Key, "/tier/") && !first.Swap(true) {
				close(uploading)
				select {
				case <-resume:
				case <-ctx.Done():
				}
			}
			return objstoretest.Fault{}
		})
		var leader string
		c.await("an upload", func() error {
			leader, _ = c.leaderOf(0)
			c.flush(leader)
			db := c.nodes[leader].db
			go func() { done <- db.MaintainTier(t.Context()) }()
			select {
			case <-uploading:
				return nil
			case err := <-done:
				return fmt.Errorf("the tier returned %v", err)
			}
		})
		c.net.isolate(c.peers[leader], true)
		deposed, others := c.nodes[leader], []string{}
		delete(c.nodes, leader)
		defer func() { c.nodes[leader] = deposed }()
		for name := range c.nodes {
			others = append(others, name)
		}
		c.await("a write", func() error { return c.write(others[0], 400, 50) })
		c.awaitTier(1, 1, others...)
		adopted := c.tierBytes()

		c.net.isolate(c.peers[leader], false)
		c.nodes[leader] = deposed
		c.await("the end of the partition", func() error { return deposed.node.SyncAll(t.Context()) })
		c.check(leader)
		close(resume)
		if err := <-done; err == nil || !strings.Contains(err.Error(), "no quorum") || c.tierBytes() != adopted {
			t.Errorf("the deposed leader returned %v, and left %d bytes in the bucket instead of %d", err, c.tierBytes(), adopted)
		}
		c.awaitTier(1, 1, "n1", "n2", "n3")
		c.sameHashes()
		c.checkAll()
	})
}

func TestTierRequiresAQuorum(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTierTrio(t, Options{})
		for _, name := range []string{"n2", "n3"} {
			c.restartWith(name, engine.ObjectOptions{Store: objstoretest.NewMem(time.Now), TierAfter: time.Hour})
		}
		c.awaitTierError("check that all nodes have the same object-store settings")
		for name, m := range c.nodes {
			if st := m.db.Stats().Tier; st.Windows > 0 {
				t.Errorf("%s has %+v, although no two nodes share a bucket", name, st)
			}
		}

		// A node that cannot read the object keeps its blocks.
		c.restartWith("n2", engine.ObjectOptions{Store: c.store, TierAfter: time.Hour})
		c.restartWith("n3", engine.ObjectOptions{})
		c.await("the tier", func() error {
			if c.nodes["n3"].node.Leads(0) {
				_ = c.nodes["n3"].node.groups.get(0).handLeadershipTo("*")
			}
			err := c.maintain()
			if st := c.nodes["n3"].db.Stats().Tier; st.Pending != 1 || !strings.Contains(st.Error, "object-store.url") {
				return errors.Join(err, fmt.Errorf("n3 has %+v", st))
			}
			return nil
		})
		if n := c.nodes["n1"].node.Status(t.Context()).Nodes[2]; !strings.Contains(n.TierError, "object-store.url") {
			t.Errorf("the status has %+v", n)
		}
		c.sameHashes()
		c.checkAll()
	})
}

// TestPurgeOnAFollowerWaitsForTheTier runs in real time, so the leader uploads the window automatically.
func TestPurgeOnAFollowerWaitsForTheTier(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, store := emptyTrio(t, Options{}, nil), objstoretest.NewMem(time.Now)
		c.engine = func(_ string, o *engine.Options) {
			o.Shards, o.Objects = 1, engine.ObjectOptions{Store: store, TierAfter: time.Hour}
		}
		c.startAll()
		c.await("readiness", c.nodes["n1"].node.Ready)
		c.mustWrite("n1", 0, 300)
		(&tierTrio{trio: c}).awaitTier(1, 1, "n1", "n2", "n3")
		_, name := c.leaderOf(0)
		follower := c.nodes[name]
		samples := follower.db.Stats().Objects.Samples
		if err := follower.db.Delete(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "s", "0")}}, 0, 0); err != nil {
			t.Fatal(err)
		}
		err := follower.db.Purge(t.Context(), follower.node.SyncAll)
		if st := follower.db.Stats(); err != nil || st.Deletes > 0 || st.Objects.Samples != samples-1 {
			t.Errorf("Purge returned %v, and left %d deletes and %d of %d samples", err, st.Deletes, st.Objects.Samples, samples)
		}
	})
}

func TestConfirmObjectComparesSamples(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTierTrio(t, Options{})
		var compared atomic.Bool
		c.store.Inject(func(ctx context.Context, r objstoretest.Request) objstoretest.Fault {
			if r.Method != objstoretest.Put || !strings.Contains(r.Key, "/tier/") {
				return objstoretest.Fault{}
			}
			var seal uint64
			_, _ = fmt.Sscanf(path.Base(r.Key), "%d-", &seal)
			// Another node would query the leader, whose verification waits for this upload.
			leader, _ := c.leaderOf(0)
			err := c.nodes[leader].node.Peers().ConfirmObject(ctx, 0, seal, shard.ObjectRef{Content: 1})
			if err == nil {
				t.Error("an object with other samples was confirmed")
			} else if strings.Contains(err.Error(), "but those in the object have 0000000000000001") {
				compared.Store(true)
			}
			return objstoretest.Fault{}
		})
		if c.awaitTier(1, 1, "n1", "n2", "n3"); !compared.Load() {
			t.Error("no replica has compared the hashes")
		}
	})
}
