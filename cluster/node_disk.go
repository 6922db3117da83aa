package cluster

import (
	"fmt"
	"time"
)

// stalled tells whether this node must send nothing that keeps it a leader, or makes it one.
func (n *Node) stalled() bool { return n.replicas.Log().Writing() > stallDrop || n.starts.old.Load() }

// watchDisk stops the node when a write to the log has hung for too long: what it
// holds in flight can't be answered, and a restart is what may help.
func (n *Node) watchDisk() {
	tick := time.NewTicker(stallDrop / 2)
	defer tick.Stop()
	warned := false
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		hung := n.replicas.Log().Writing()
		if hung > stallExit {
			n.fail(fmt.Errorf("%w: a write has been blocked for %v", errStalled, hung.Round(time.Second)))
			return
		}
		if now := hung > stallDrop; now != warned {
			warned = now
			msg := "cluster: the WAL disk is responding again"
			if now {
				msg = "cluster: a WAL write is blocked; the node will exit unless the disk responds soon"
			}
			n.opts.Logger.Warn(msg, "hangs", now)
		}
	}
}
