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

// run is the goroutine that brings damaged blocks back from other replicas, one
// after another. One that no replica can serve now keeps no other waiting, and is tried again.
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

// repairBlock returns true when nothing is left to do: also when the replica is gone, or the node.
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

// repairFromAny asks one voter after another.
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

// repairFrom asks a node for what it has of a block, which reaches up to an entry.
func (r *blockRepairer) repairFrom(g *group, block string, upTo uint64, addr string) error {
	ctx, cancel := context.WithTimeout(r.ctx, offerLease)
	defer cancel()
	ask, done := context.WithTimeout(ctx, transport.AppendWait)
	defer done()
	b, err := r.peers.Link(addr).Call(ask, rpc.KindOffer, g.id, wire.PutUvarints(nil, upTo))
	if err != nil {
		return err
	}
	d := wire.Decode(b)
	id, applied := d.Uvarint(), d.Uvarint()
	if d.Bad {
		return rpc.ErrMessage
	}
	defer r.peers.Link(addr).Start(rpc.KindRelease, g.id, wire.PutUvarints(nil, id), func([]byte, error) {})
	if err := g.fsm.wait(ask, applied, 0); err != nil {
		return err
	}
	return r.storage.replicas.Shard(int(g.id)).Repair(ctx, block, d.B, r.fetches.blocksOf(g.id, addr))
}

// answerOffer offers this node's sound blocks of a shard to one that repairs, which may in turn
// have those that are damaged here. It makes durable what that needs: it may be long until a
// replica with few new samples would flush by itself.
func (n *Node) answerOffer(ctx context.Context, g *group, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	upTo := uint64(0) // that of a node of an earlier version
	if len(data) > 0 {
		upTo = d.Uvarint()
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	if at, ok := g.machine.mark(); !ok || at.Applied < upTo {
		if err := g.flush(ctx); err != nil {
			return nil, err
		}
	}
	return n.offers.lend(g.id, upTo, (*engine.Replica).OfferSound)
}
