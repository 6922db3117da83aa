package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/transport"
)

// stalled tells whether this node must send nothing that keeps it a leader, or makes it one.
func (n *Node) stalled() bool { return n.replicas.Log().Writing() > stallDrop || n.starts.old.Load() }

// watchDisk stops the node when a WAL write has been blocked for stallExit. Its requests in flight cannot
// complete, and a restart may help.
func (n *Node) watchDisk() {
	tick := time.NewTicker(stallCheckEvery)
	defer tick.Stop()
	if err := awaitStall(n.ctx, tick.C, n.replicas.Log().Writing, n.opts.Logger); err != nil {
		n.fail(err)
	}
}

// awaitStall checks the duration of the current write at each tick. It returns ErrStalled, or nil when ctx ends.
//
// That duration includes any time during which the process was paused, for example by SIGSTOP or the migration
// of a virtual machine. A ticker drops the ticks that it misses, so each tick counts for at most its period.
func awaitStall(ctx context.Context, ticks <-chan time.Time, writing func() time.Duration, log *slog.Logger) error {
	var blocked time.Duration
	warned := false
	for {
		select {
		case <-ticks:
		case <-ctx.Done():
			return nil
		}
		if blocked = min(writing(), blocked+stallCheckEvery); blocked > stallExit {
			return fmt.Errorf("%w: a write has been blocked for %v", transport.ErrStalled, blocked.Truncate(time.Second))
		}
		if now := blocked > stallDrop; now != warned {
			warned = now
			msg := "cluster: the WAL disk is responding again"
			if now {
				msg = "cluster: a WAL write is blocked; the node will exit unless the disk responds soon"
			}
			log.Warn(msg, "hangs", now)
		}
	}
}
