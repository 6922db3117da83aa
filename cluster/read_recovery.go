package cluster

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// A replica starts from its last flush. It applies the rest of its Raft log only after a leader has
// reported the entries committed. Until then it is recovering: it can lack acknowledged samples
// and contain deleted ones, so even a Stale read must not use it. The read waits for the replica,
// or goes to another one that is in contact with the leader. If neither succeeds, a Partial read
// continues with a warning and any other read fails.

// recoveryIndex returns the index that a starting replica must apply before it serves reads.
// A joining replica has no history of its own, so only a leader can confirm that it is complete.
func (g *group) recoveryIndex(joining bool) (uint64, error) {
	if joining {
		return math.MaxUint64, nil
	}
	var index uint64
	if floor := g.floor.Load(); floor != nil { // the log may have lost acknowledged entries
		index = floor.Index
	}
	if g.id == wire.MetaGroup { // metadata is durable as soon as it is applied
		return index, nil
	}
	first, err := g.store.FirstIndex()
	if err != nil {
		return 0, err
	}
	last, err := g.store.LastIndex()
	if err != nil {
		return 0, err
	}
	// Elections during a shutdown leave entries that change no data at the end of the log.
	empty := len(g.join(nil, nil))
	for i := last; i >= first && i > max(index, g.fsm.consumed()); i-- {
		var l raft.Log
		if err := g.store.GetLog(i, &l); err != nil {
			return 0, err
		}
		if l.Type == raft.LogCommand && len(l.Data) > empty && !wire.IsMark(l.Data) {
			return i, nil
		}
	}
	return index, nil
}

// Recovering reports whether the replica may lack entries that it had applied or acknowledged
// before it started. A new leader can discard the end of the log, so recovery also ends when the
// replica has caught up with a leader.
func (g *group) Recovering() bool {
	if g.fsm.consumed() >= g.recoverTo.Load() {
		return false
	}
	if g.NeverCaughtUp() {
		return true
	}
	g.recoverTo.Store(0)
	return false
}

// awaitRecovery waits until none of the groups is recovering.
func (x *readIndex) awaitRecovery(ctx context.Context, groups []*group) error {
	recovering := slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return !g.Recovering() })
	if len(recovering) == 0 {
		return nil
	}
	if err := x.catchUp(ctx, Leader, recovering); err != nil {
		return fmt.Errorf("node %s has not caught up since it started, so acknowledged samples may be missing and deleted samples may be present; "+
			"start a quorum of nodes: %w", x.leaders.peers.Self(), err)
	}
	return nil
}
