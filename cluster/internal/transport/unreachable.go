package transport

import (
	"context"

	"github.com/hashicorp/raft"
)

// Raft doubles its pause after each failed request to a follower, up to 10 seconds, and nothing interrupts that pause.
// An outage therefore counts as one failure here: the error is returned only when the follower's node is back.

// awaitFollower is called after a failed request. If the follower's node is unreachable, it waits until that node
// responds again, or the replica no longer replicates to it in the term.
func (t *Transport) awaitFollower(id raft.ServerID, target raft.ServerAddress, term uint64) {
	if t.isServing(target) {
		return // The failure has another cause, for which Raft's backoff is appropriate.
	}

	for t.ctx.Err() == nil && t.replica.MayAwaitFollower(id, term) {
		t.host.Ticker.Wait(t.ctx)
		if t.isServing(target) {
			t.replica.ResumeReplication()
			return
		}
	}
}

// isServing reports whether a node is connected and has started its replicas.
func (t *Transport) isServing(target raft.ServerAddress) bool {
	if !t.host.Peers.Reachable(string(target)) {
		return false
	}

	ctx, cancel := context.WithTimeout(t.ctx, controlWait)
	defer cancel()
	_, err := t.host.Peers.Progress(ctx, string(target))
	return err == nil
}
