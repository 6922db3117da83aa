package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/transport"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// blockRepairer restores corrupt blocks from other replicas.
type blockRepairer struct {
	ctx     context.Context // ends with the node
	storage *storage
	groups  *groups
	peers   *peers.Pool
	fetches *fetches
	repairs prometheus.Counter
}

// run repairs corrupt blocks one at a time, until the node closes. A block that no replica can supply is retried
// later, and does not delay the others.
func (r *blockRepairer) run() {
	var later []engine.Damage
	again := time.NewTicker(repairEvery)
	defer again.Stop()
	for {
		select {
		case d := <-r.storage.replicas.Damaged():
			if !r.repairBlock(&d) {
				later = append(later, d)
			}
		case <-again.C:
			later = slices.DeleteFunc(later, func(d engine.Damage) bool { return r.repairBlock(&d) })
		case <-r.ctx.Done():
			return
		}
	}
}

// repairBlock returns true if the block is repaired, the replica is gone or the node has failed.
func (r *blockRepairer) repairBlock(d *engine.Damage) bool {
	g := r.groups.get(uint64(d.Shard))
	if g == nil || g.ctx.Err() != nil {
		return true
	}
	err := r.repairFromAny(g, d.Block)
	switch {
	case err == nil:
		r.repairs.Inc()
	case errors.Is(err, model.ErrFailed):
		r.storage.fail(err)
	default:
		r.storage.opts.Logger.Info("cluster: cannot repair a corrupt block yet", "shard", d.Shard, "block", d.Block, "err", err)
		return false
	}
	return true
}

// repairFromAny tries each other voter until the repair succeeds.
func (r *blockRepairer) repairFromAny(g *group, block string) error {
	err := fmt.Errorf("%w: there is no other replica", model.ErrUnavailable)
	manifest := r.storage.replicas.Shard(int(g.id)).Manifest()
	upTo := manifest.LastDelete
	for _, b := range manifest.Blocks {
		if b.Name == block {
			upTo = max(upTo, b.ToIndex)
		}
	}
	for _, s := range g.voters() {
		if s.ID == g.node.raftID {
			continue
		}
		if err = r.repairFrom(g, block, upTo, string(s.Address)); err == nil {
			return nil
		}
	}
	return err
}

// repairFrom repairs a block from a node whose flushed state includes the entry upTo.
func (r *blockRepairer) repairFrom(g *group, block string, upTo uint64, addr string) error {
	requestCtx, cancel := context.WithTimeout(r.ctx, transport.AppendWait)
	defer cancel()
	b, err := r.peers.Link(addr).Call(requestCtx, rpc.KindOffer, g.id, wire.PutUvarints(nil, upTo))
	if err != nil {
		return err
	}
	d := wire.Decode(b)
	id := d.Uvarint()
	applied := d.Uvarint()
	if d.Bad {
		return rpc.ErrMessage
	}
	defer r.peers.Link(addr).Start(rpc.KindRelease, g.id, wire.PutUvarints(nil, id), func([]byte, error) {})
	if err := g.fsm.wait(requestCtx, applied, 0); err != nil {
		return err
	}
	// Only each piece has a timeout, because a large block can take hours at a limited rate.
	return r.storage.replicas.Replica(int(g.id)).Repair(r.ctx, block, d.B, r.fetches.blocksOf(g.id, addr))
}

// answerOffer offers the intact blocks of the replica to a node that repairs its own, and may in turn have those
// that are corrupt here. It flushes if necessary, because a replica with few new samples rarely does.
func (g *group) answerOffer(ctx context.Context, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	upTo := d.Uvarint()
	if err := d.End(); err != nil {
		return nil, err
	}
	if at, ok := g.machine.mark(); !ok || at.Applied < upTo {
		if err := g.flush(ctx); err != nil {
			return nil, err
		}
	}
	return g.node.offers.lend(g.id, upTo, engine.LocalShard.OfferSound)
}
