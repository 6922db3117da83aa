package cluster

import (
	"fmt"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
)

// maxOperation is the most bytes of an operation that a leader takes. One write of the log has 128
// MiB, and must have room for it and for what it may be joined to in an entry.
const maxOperation = 120 << 20

// admit applies the leader's limits to a proposal. It also removes the parts that exceed the size limits of a replica,
// because an operation from another node is not trusted, and a committed entry cannot be withdrawn. The result reports
// these parts as rejected series.
func (g *group) admit(p *proposal) error {
	if len(p.op) > maxOperation {
		return fmt.Errorf("%w: an operation of %d bytes exceeds the limit of %d bytes", rpc.ErrPeer, len(p.op), maxOperation)
	}
	switch {
	case g.id == wire.MetaGroup:
	case g.node.seriesMemory.fullReplica(g.id) != "":
		p.op = engine.WithoutNewSeries(p.op)
	default: // the local copy of the cluster map may not list this replica yet
		p.op = g.node.replicas.LimitNewSeries(p.op)
	}
	if g.id != wire.MetaGroup {
		p.op = g.node.replicas.LimitHistory(int(g.id), p.op, func() bool { return g.node.seriesMemory.peerHistoryFull(g.id) })
	}
	if err := g.checkDiskQuorum(p.op); err != nil {
		return err
	}
	op, refused := g.check(p.op)
	if len(refused) == 0 {
		return nil
	}
	if g.node.refusedOthers.Allow() {
		g.node.opts.Logger.Warn("cluster: rejected the parts of a forwarded write that exceed size limits; storing the rest", "group", g.name(), "refused", len(refused))
	}
	done := p.done
	p.op, p.done = op, func(index uint64, r shard.Result, err error) {
		final := map[int]bool{}
		for _, i := range refused {
			final[i] = true
		}
		for i := range r.Refused {
			r.Refused[i].Gone = r.Refused[i].Gone && !final[r.Refused[i].Series]
		}
		done(index, r, err)
	}
	return nil
}
