package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// offsetClock differs from the true time by a number of nanoseconds.
type offsetClock struct {
	clock.Real
	offset atomic.Int64
}

func (c *offsetClock) Now() time.Time { return time.Now().Round(0).Add(time.Duration(c.offset.Load())) }

// restorePoint is a true time, and the samples and the record that had been acknowledged by then.
type restorePoint struct {
	at        time.Time
	samples   map[string]map[int64]uint64
	record    int64
	mayRefuse bool
}

// restoredTrio is a cluster with continuous backup, in which each node has its own clock.
type restoredTrio struct {
	*trio
	store  *objstoretest.Mem
	clocks map[string]*offsetClock
	points []restorePoint
	writes int64
}

func newRestoredTrio(t *testing.T) *restoredTrio {
	c := &restoredTrio{trio: emptyTrio(t, Options{}, nil), store: objstoretest.NewMem(time.Now), clocks: map[string]*offsetClock{"n1": {}, "n2": {}, "n3": {}}}
	c.engine = func(name string, o *engine.Options) {
		o.Clock, o.Objects = c.clocks[name], engine.ObjectOptions{Store: c.store, BackupKeep: time.Hour}
	}
	c.startAll()
	c.mustWrite("n1", 0, 1)
	c.sync("n1")
	time.Sleep(5 * time.Second)
	return c
}

// sync makes a node the one that uploads the log.
func (c *restoredTrio) sync(name string) {
	c.await("the backup of "+name, func() error { return c.nodes[name].db.SyncObjects(c.t.Context()) })
}

// work writes samples and a record to a node n times, and records a point immediately after each.
func (c *restoredTrio) work(to string, n int, mayRefuse bool) {
	for range n {
		c.writes++
		c.await("a write", func() error {
			change := &model.RecordChange{Changes: []model.Change{{Key: "user/writes", Value: fmt.Appendf(nil, "%09d", c.writes)}}}
			return errors.Join(c.write(to, c.writes, 1), c.nodes[to].db.ChangeRecords(c.t.Context(), change))
		})
		time.Sleep(time.Millisecond)
		c.points = append(c.points, restorePoint{time.Now(), c.ackedNow(), c.writes, mayRefuse})
		time.Sleep(3 * time.Second)
	}
}

func (c *restoredTrio) deleteSeries(to, value string) {
	match := labels.MustNewMatcher(labels.MatchEqual, "s", value)
	require.NoError(c.t, c.nodes[to].db.Delete(c.t.Context(), [][]*labels.Matcher{{match}}, math.MinInt64, math.MaxInt64))
	delete(c.acked, labels.FromStrings("__name__", "m", "s", value).String())
	time.Sleep(time.Second)
}

// restore checks that a point has all samples, and none of those that were deleted before it.
func (c *restoredTrio) restore(p restorePoint) error {
	fsys := vfs.NewMem()
	got, err := engine.RestoreFromObjects(c.t.Context(), c.store, "restored", &engine.ObjectRestoreOptions{FS: fsys, Time: p.at})
	if err != nil {
		return err
	}
	require.Less(c.t, got.Newest.Sub(p.at), 2*time.Minute)
	db, err := engine.Open("restored", &engine.Options{FS: fsys, Retention: -1, SegmentBytes: 64 << 10})
	require.NoError(c.t, err)
	defer db.Close()
	if r := db.Records("user/"); len(r) != 1 || string(r[0].Value) < fmt.Sprintf("%09d", p.record) {
		return fmt.Errorf("the records are %v, want write %d", r, p.record)
	}
	absent := map[string]map[int64]uint64{}
	for key, samples := range c.sent {
		absent[key] = maps.Clone(samples)
	}
	require.NoError(c.t, takeFound(db, absent))
	for key, samples := range c.sent {
		for t := range samples {
			_, wanted := p.samples[key][t]
			if _, lacks := absent[key][t]; t <= p.record*1000 && wanted == lacks {
				return fmt.Errorf("%s at %d: acknowledged: %v, restored: %v", key, t, wanted, !lacks)
			}
		}
	}
	return nil
}

// Every point is complete or refused. It may be refused only between the uploads around a change of a clock, or
// if the uploading node has missed a delete.
//
//tier:long
func TestClusterRestoresEveryPointInTime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoredTrio(t)
		c.work("n2", 2, false)
		c.deleteSeries("n2", "0")
		for _, restart := range [][2]string{{"n1", "n2"}, {"n2", "n3"}, {"n3", "n1"}} {
			c.stop(restart[0])
			c.work(restart[1], 8, false)
			c.start(restart[0])
			c.work(restart[1], 2, false)
		}
		c.stop("n3") // for long enough that another node takes over
		c.work("n1", 28, false)
		c.start("n3")

		disturb := func(shipper string, fn func()) {
			c.work("n2", 1, false)
			c.sync(shipper)
			fn()
			c.work("n2", 1, true)
			c.sync(shipper)
			time.Sleep(time.Second)
			c.work("n2", 2, false)
		}
		disturb("n1", func() {
			c.stop("n1")
			c.work("n2", 2, true)
			c.deleteSeries("n2", "1")
			c.work("n2", 2, true)
			c.start("n1")
			c.await("the catch-up", func() error { return c.nodes["n1"].node.SyncAll(t.Context()) })
		})
		disturb("n1", func() { // The clock of the uploading node stays wrong.
			c.clocks["n1"].offset.Store(int64(time.Hour))
			c.work("n2", 2, true)
		})
		c.deleteSeries("n2", "2")
		disturb("n1", func() { c.clocks["n1"].offset.Store(int64(-30 * time.Second)) })
		c.deleteSeries("n2", "3")
		disturb("n1", func() { c.clocks["n1"].offset.Store(0) })
		disturb("n3", func() {
			for _, offset := range []time.Duration{time.Hour, 0} {
				for _, clock := range c.clocks {
					clock.offset.Store(int64(offset))
				}
				c.work("n2", 2, true)
				c.deleteSeries("n2", "4")
			}
		})
		c.sync("n3")
		refused := 0
		for i, p := range c.points {
			if err := c.restore(p); p.mayRefuse && errors.Is(err, engine.ErrNotRecoverable) {
				refused++
			} else {
				require.NoError(t, err, "point %d of %d", i, len(c.points))
			}
		}
		require.Less(t, refused, len(c.points)/5)
	})
}

func TestAllNodesReportTheAudit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newBackedUpTrio(t, "")
		c.startAll()
		c.mustWrite("n1", 0, 20)
		for name := range c.nodes {
			c.flush(name)
		}
		store := c.catchUp(time.Second, "n1", "n2", "n3")
		for _, o := range c.store.Objects(store) {
			if strings.Contains(o.Key, "/files/") || strings.Contains(o.Key, "/meta/") {
				require.NoError(t, c.store.Delete(t.Context(), o.Key))
			}
		}
		c.advanceUntil("the finding", 5*time.Second, func() error {
			for name, m := range c.nodes {
				if st := m.db.ObjectStatus(); st.Restorable || st.Problem == "" {
					return fmt.Errorf("%s: %+v", name, st)
				}
			}
			return nil
		})
		require.Equal(t, store, c.catchUp(5*time.Second, "n1", "n2", "n3"))
	})
}

// The node that has uploaded and audited all shards stops, or returns without continuous backup.
//
//tier:long
func TestAuditWithoutTheUploader(t *testing.T) {
	for name, returns := range map[string]bool{"down": false, "earlier release": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { testAuditWithoutTheUploader(t, returns) })
		})
	}
}

func testAuditWithoutTheUploader(t *testing.T, returns bool) {
	c := newBackedUpTrio(t, "")
	configure, enabled := c.engine, map[string]bool{"n1": true}
	c.engine = func(name string, o *engine.Options) {
		if configure(name, o); !enabled[name] {
			o.Objects = engine.ObjectOptions{}
		}
	}
	c.startAll()
	c.mustWrite("n1", 0, 20)
	c.flush("n1")
	store := c.catchUp(time.Second, "n1")
	c.advanceUntil("an audit", time.Second, func() error {
		if len(c.nodes["n1"].db.Records("objects/auditor")) == 0 {
			return errors.New("there was no audit")
		}
		return nil
	})
	for _, name := range []string{"n2", "n3", "n1"} {
		enabled[name] = name != "n1"
		if c.stop(name); name != "n1" || returns {
			c.start(name)
			c.await("the restart", c.nodes[name].node.Ready)
		}
	}
	require.True(t, c.nodes["n2"].db.ObjectStatus().Restorable)
	require.NoError(t, c.store.Delete(t.Context(), c.store.Objects(store + "/files/")[0].Key))
	began := c.clock.Now()
	c.advanceUntil("the finding", 10*time.Second, func() error {
		for _, name := range []string{"n2", "n3"} {
			if st := c.nodes[name].db.ObjectStatus(); st.Restorable || !strings.Contains(st.Problem, "/files/") {
				return fmt.Errorf("%s: %+v", name, st)
			}
		}
		return nil
	})
	require.Less(t, c.clock.Now().Sub(began), 15*time.Minute, "another node takes over the uploads only after 30 minutes")
	require.Equal(t, store, c.catchUp(30*time.Second, "n2", "n3"))
}

// The uploading node misses deletes during a restart, so another node must upload that part of the log.
//
//tier:long
func TestClusterRestoresAroundMissedDeletes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newRestoredTrio(t)
		c.deleteSeries("n2", "4") // The first delete requires all nodes.
		c.work("n2", 1, false)
		c.sync("n1")
		c.stop("n1")
		for i := range 4 {
			c.work("n2", 2, false)
			c.deleteSeries("n2", fmt.Sprint(i))
		}
		c.start("n1")
		time.Sleep(3 * time.Minute)
		for i, p := range c.points {
			require.NoError(t, c.restore(p), "point %d", i)
		}
	})
}
