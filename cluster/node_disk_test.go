package cluster

import (
	"sync"
	"testing"
	"time"
)

// TestHungDisk: a leader whose disk hangs loses its groups to the others, and comes
// back when the disk does.
func TestHungDisk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{CommitTimeout: 10 * time.Second})
		c.mustWrite("n1", 0, 10)
		hang := make(chan struct{})
		c.nodes["n2"].hang.Store(&hang)
		release := sync.OnceFunc(func() { c.nodes["n2"].hang.Store(nil); close(hang) })
		t.Cleanup(release) // before the nodes are closed, whatever happens
		c.mustWrite("n1", 10, 10)
		c.mustWrite("n3", 20, 10)
		release()
		c.mustWrite("n2", 30, 10)
		c.checkAll()
	})
}
