package cluster

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/vfs"
)

// recover recovers from a node's folder on a file system. The fault layer is there as it is for the
// nodes: on the machine's own file system the engine keeps the metadata in another file.
func (c *trio) recover(name string, fsys vfs.FS, yes bool) (*Survivor, error) {
	var found *Survivor
	o := engine.Options{Retention: -1, FS: vfs.NewFault(fsys, nil), SegmentBytes: 1 << 20}
	err := Recover(context.Background(), filepath.Join(c.dir, name), o,
		func(s *Survivor) bool { found = s; return yes })
	return found, err
}

// TestRecover: of three nodes two are gone for good; the third becomes a new cluster with
// all that it had, which new nodes enter, and an old one can't. Broken off in its middle,
// it is done again.
func TestRecover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 50)
		c.checkAll()
		c.flush("n2")
		c.markShards()
		c.mustWrite("n2", 50, 20)
		c.checkAll() // n1 has it all
		for name := range c.peers {
			c.stop(name)
		}
		old := filepath.Join(c.dir, "old")
		if err := os.Rename(filepath.Join(c.dir, "n2"), old); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(filepath.Join(c.dir, "n3")); err != nil {
			t.Fatal(err)
		}
		found, err := c.recover("n1", vfs.OS{}, false)
		if !errors.Is(err, ErrDeclined) || len(found.Groups) != 5 || found.Node != "n1" {
			t.Fatal(found, err)
		}
		for _, g := range found.Groups {
			if !g.Whole || g.Last == 0 || len(g.Members) != 3 {
				t.Fatalf("%+v", g)
			}
		}
		c.breakRecover()
		if _, err := c.recover("n1", vfs.OS{}, true); err != nil {
			t.Fatal(err)
		}
		c.start("n1") // alone
		c.check("n1")
		c.mustWrite("n1", 100, 10)
		c.start("n2") // on an empty folder
		c.start("n3")
		c.joined("n2")
		c.joined("n3")
		c.mustWrite("n2", 200, 10)
		c.checkAll()
		c.equalHashes()
		c.stop("n1")
		c.mustWrite("n3", 300, 10)
		c.stop("n3")
		if err := os.RemoveAll(filepath.Join(c.dir, "n3")); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(old, filepath.Join(c.dir, "n3")); err != nil {
			t.Fatal(err)
		}
		if m, err := c.open("n3"); err == nil { // it is n2's folder
			c.nodes["n3"] = m
			t.Fatal("a folder of the old cluster came into the new one")
		}
	})
}

// markShards puts a mark into the log of each shard, as a move does.
func (c *trio) markShards() {
	c.t.Helper()
	for shard := range uint64(c.nodes["n1"].node.replicas.Len()) {
		c.await("a mark in "+wire.GroupName(shard), func() error {
			leader, _ := c.leaderOf(shard)
			return c.nodes[leader].node.groups.get(shard).raft.Apply(wire.PutMark("of a move"), 5*time.Second).Error()
		})
	}
}

// breakRecover lets the recovery fail later and later, and checks that the node does not
// start in between.
func (c *trio) breakRecover() {
	begun := false
	for n := 1; ; n += 9 {
		asked, ops := false, 0
		fsys := vfs.NewFault(vfs.OS{}, func(op vfs.Op) error {
			if asked && (op.Kind == vfs.OpSync || op.Kind == vfs.OpRename || op.Kind == vfs.OpCreate) {
				if ops++; ops >= n {
					return os.ErrPermission
				}
			}
			return nil
		})
		err := Recover(context.Background(), filepath.Join(c.dir, "n1"), engine.Options{Retention: -1, FS: fsys, SegmentBytes: 1 << 20},
			func(*Survivor) bool { asked = true; return true })
		if err == nil {
			if !begun {
				c.t.Fatal("it was never broken off in its middle")
			}
			return
		}
		if ops < n {
			c.t.Fatalf("recovery failed by itself: %v", err)
		}
		m, err := c.open("n1")
		if err == nil { // nothing was changed yet: alone it is no majority
			c.nodes["n1"] = m
			c.stop("n1")
		} else if errors.Is(err, engine.ErrHalfRecovered) {
			begun = true
		} else {
			c.t.Fatal(err)
		}
	}
}

// TestRecoverDamagedFiles: of the last node with the data files are damaged that another one would
// have brought back. Recover tells of them, changes nothing until it is told to, and then keeps
// all that can be read.
func TestRecoverDamagedFiles(t *testing.T) {
	t.Parallel()
	for file, cost := range map[string]bool{"FORMAT": false, "shards/*/MANIFEST": false, "shards/*/*.tbl": false, "shards/*/*.blk": true} {
		t.Run(path.Base(file), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := emptyTrio(t, Options{}, nil)
				c.alone = true
				c.start("n1")
				c.mustWrite("n1", 0, 50)
				c.flush("n1")
				c.stop("n1")
				dir := filepath.Join(c.dir, "n1")
				files, err := filepath.Glob(filepath.Join(dir, file))
				if err != nil || len(files) == 0 {
					t.Fatal(files, err)
				}
				for _, f := range files {
					flipByte(t, f, func(size int64) int64 { return size / 2 })
				}
				before := contents(t, dir)
				found, err := c.recover("n1", vfs.OS{}, false)
				if !errors.Is(err, ErrDeclined) || len(found.Damage) < len(files) {
					t.Fatal(found, err)
				}
				if !maps.Equal(contents(t, dir), before) {
					t.Fatal("the folder was changed although that was declined")
				}
				if _, err := c.recover("n1", vfs.OS{}, true); err != nil {
					t.Fatal(err)
				}
				if cost {
					c.acked = map[string]map[int64]uint64{}
				}
				c.start("n1")
				c.check("n1")
				c.mustWrite("n1", 100, 10)
				c.check("n1")
			})
		})
	}
}

// contents returns what the files below a folder hold, by path.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	if err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(name)
		out[name] = string(b)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return out
}
