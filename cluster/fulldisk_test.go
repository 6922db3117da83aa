package cluster

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// nearlyFullFS reports little free space while full is set, except in the backup directory.
type nearlyFullFS struct {
	vfs.OS
	full *atomic.Bool
}

func (f nearlyFullFS) Free(dir string) (uint64, error) {
	if f.full.Load() && !strings.Contains(dir, "backups") {
		return 4 << 20, nil
	}
	return 1 << 40, nil
}

func (c *trio) awaitReadOnly(name string) {
	c.t.Helper()
	c.await(name+" is read-only", func() error {
		if !c.nodes[name].db.Stats().ReadOnly {
			return fmt.Errorf("%s accepts writes", name)
		}
		return nil
	})
}

// TestRemediesWithAllDisksFull checks a backup, the cluster's first delete and a purge while every
// node is read-only.
func TestRemediesWithAllDisksFull(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var full atomic.Bool
		c := newTrioOn(t, Options{}, func(string) vfs.FS { return nearlyFullFS{full: &full} })
		c.mustWrite("n1", 0, 100)
		full.Store(true)
		for name := range c.nodes {
			c.awaitReadOnly(name)
		}
		c.await("a backup", func() error { _, err := c.backup("n2", "b"); return err })
		restored := filepath.Join(c.dir, "restored")
		if _, err := engine.Restore(t.Context(), vfs.OS{}, filepath.Join(c.dir, "backups", "b"), restored); err != nil {
			t.Fatal(err)
		}
		if n := samplesIn(t, restored); n != 1000 {
			t.Errorf("the backup has %d samples, want 1000", n)
		}
		c.delete("n1", "1", math.MinInt64, math.MaxInt64)
		c.await("a purge", func() error { return c.purge("n1") })
		for name, m := range c.nodes {
			c.await("the purge at "+name, func() error {
				if st := m.db.Stats(); st.Deletes > 0 || st.BlockSamples[0] != 900 {
					return fmt.Errorf("%d deletes pending, %d samples in blocks", st.Deletes, st.BlockSamples[0])
				}
				return nil
			})
		}
		c.checkAll()
	})
}

// TestMostDisksNearlyFull checks that clients are not all sent to the only node that has space.
func TestMostDisksNearlyFull(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		full := map[string]*atomic.Bool{"n1": {}, "n2": {}, "n3": {}}
		c := emptyTrio(t, Options{}, func(name string) vfs.FS { return nearlyFullFS{full: full[name]} })
		c.engine = func(_ string, o *engine.Options) { o.MinFreeBytes = 5 << 20 }
		c.startAll()
		c.mustWrite("n1", 0, 10)
		n1 := c.nodes["n1"].node
		fill := func(name string) {
			full[name].Store(true)
			c.awaitReadOnly(name)
			time.Sleep(5 * time.Second)
		}

		fill("n1")
		require.ErrorIs(t, n1.Ready(), model.ErrReadOnly)
		require.ErrorIs(t, c.write("n1", 10, 10), model.ErrReadOnly)

		fill("n2")
		require.NoError(t, n1.Ready())
		require.Zero(t, n1.Penalty("n2", DutyScrape))
		c.mustWrite("n1", 10, 10)
		c.mustWrite("n2", 20, 10)

		fill("n3")
		require.ErrorIs(t, c.write("n1", 30, 10), model.ErrReadOnly)
		c.checkAll()
	})
}

// TestShorterRetentionWithOneDiskFull checks that the leaders apply a shorter retention without the
// notice period when a follower's disk is full.
func TestShorterRetentionWithOneDiskFull(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		full := map[string]*atomic.Bool{"n1": {}, "n2": {}, "n3": {}}
		c := newTrioOn(t, Options{}, func(name string) vfs.FS { return nearlyFullFS{full: full[name]} })
		c.mustWrite("n1", 0, 100)
		for name := range full {
			c.flush(name)
		}
		full["n1"].Store(true)
		c.engine = func(_ string, o *engine.Options) { o.Retention = time.Hour }
		for name := range full {
			c.stop(name)
			c.start(name)
		}
		c.leads("n1", false)
		c.confirmRetention("n1")
		c.await("retention at n1", func() error {
			for _, m := range c.nodes {
				if err := m.db.Maintain(t.Context()); err != nil {
					return err
				}
			}
			if blocks := c.nodes["n1"].db.Stats().Blocks; blocks != [3]int{} {
				return fmt.Errorf("blocks: %v", blocks)
			}
			return nil
		})
		clear(c.acked)
	})
}
