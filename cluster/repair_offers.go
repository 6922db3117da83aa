package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// offers are what this node has lent of its blocks to others, which fetch them: to repair, or for a
// backup. The files stay until the offer is ended, or the offerLease.
type offers struct {
	ctx      context.Context // ends with the node
	replicas *engine.Replicas
	logger   *slog.Logger
	mu       struct {
		sync.Mutex
		lent map[uint64]*lent
		last uint64 // number
	}
}

// lent is one offer.
type lent struct {
	shard uint64
	offer *shard.Offer
	timer *time.Timer
}

func newOffers(ctx context.Context, replicas *engine.Replicas, logger *slog.Logger) *offers {
	o := &offers{ctx: ctx, replicas: replicas, logger: logger}
	o.mu.lent = map[uint64]*lent{}
	return o
}

// extend puts off the end of the leases of a shard's offers, of which one is in use.
func (o *offers) extend(shard uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, l := range o.mu.lent {
		if l.shard == shard {
			l.timer.Reset(offerLease)
		}
	}
}

// lend lends what is durable here of a shard, if that has come to the entry least. It returns the
// number of the offer, the entry that it has come to, and the engine's offer, which make makes.
func (o *offers) lend(shard, least uint64, make func(engine.LocalShard, context.Context) (*shard.Offer, error)) ([]byte, error) {
	if shard >= uint64(o.replicas.Len()) {
		return nil, rpc.ErrMessage
	}
	offer, err := make(o.replicas.Shard(int(shard)), o.ctx)
	if err != nil {
		return nil, err
	}
	if at := offer.Manifest.Applied; at < least {
		return nil, errors.Join(fmt.Errorf("%w: entry %d is durable, but entry %d is required", model.ErrUnavailable, at, least), offer.Release())
	}
	o.mu.Lock()
	o.mu.last++
	id := o.mu.last
	o.mu.lent[id] = &lent{shard: shard, offer: offer, timer: time.AfterFunc(offerLease, func() { o.end(id) })}
	o.mu.Unlock()
	if o.ctx.Err() != nil { // Close may have passed by
		o.end(id)
	}
	return append(wire.PutUvarints(nil, id, offer.Manifest.Applied), offer.Data...), nil
}

// end ends an offer; again does nothing.
func (o *offers) end(id uint64) {
	o.mu.Lock()
	l := o.mu.lent[id]
	delete(o.mu.lent, id)
	o.mu.Unlock()
	if l == nil {
		return
	}
	l.timer.Stop()
	if err := l.offer.Release(); err != nil {
		o.logger.Error("cluster: failed to close a block offered to another replica", "err", err)
	}
}

// endAll ends what is lent when the node closes.
func (o *offers) endAll() {
	o.mu.Lock()
	var ids []uint64
	for id := range o.mu.lent {
		ids = append(ids, id)
	}
	o.mu.Unlock()
	for _, id := range ids {
		o.end(id)
	}
}
