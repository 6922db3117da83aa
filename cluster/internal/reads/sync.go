package reads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Sync implements cluster.Node.Sync. w.Applied must name only shards that this node knows.
func (svc *Service) Sync(ctx context.Context, w topology.Freshness) (context.Context, time.Duration, error) {
	p := &Read{svc: svc, wanted: w, age: &atomic.Int64{}, failedOver: &atomic.Bool{}}
	requiresCurrent := w.NoWarnings && w.AcceptsAnyAge()
	if requiresCurrent {
		p.wanted.MaxStaleness = svc.opts.LivenessTimeout
	}
	groups := []uint64{wire.MetaGroup}
	if !w.Metadata {
		groups = nil
		for s := range svc.opts.Replicas.Len() {
			groups = append(groups, uint64(s))
		}
	}
	sctx, cancel := svc.opts.Liveness.WithQuorum(ctx, svc.opts.CommitTimeout, groups)
	defer cancel()
	age, err := p.sync(sctx)
	if err == nil && w.Held && !w.Partial && len(w.Applied) > 0 {
		err = svc.feeds.await(sctx, w.Applied)
	}
	if requiresCurrent && errors.Is(err, model.ErrUnavailable) {
		err = fmt.Errorf("%w; this response cannot carry a warning about outdated data, so set max_staleness to accept such data", err)
	}
	p.noteAge(age)
	return context.WithValue(ctx, readKey{}, p), time.Duration(p.age.Load()), err
}

// sync chooses a replica of each shard, waits until all have the required consistency, and returns their maximum
// staleness.
func (p *Read) sync(ctx context.Context) (time.Duration, error) {
	for {
		age, err := p.syncOnce(ctx)
		if !errors.Is(err, wire.ErrNoReplica) && !errors.Is(err, wire.ErrLeaderUnreachable) || ctx.Err() != nil || p.svc.ctx.Err() != nil {
			return age, err
		}
		// A local replica was removed or has lost contact with its leader, so its shard is read from another node.
	}
}

func (p *Read) syncOnce(ctx context.Context) (time.Duration, error) {
	if !p.wanted.Metadata {
		p.svc.opts.Locator.AwaitSplit(ctx)
	}
	all, elsewhere := p.noteReplicas()
	groups, bypassed := p.bypassOutdated(ctx, all)
	var isolated []Replica
	if !p.wanted.Metadata { // the metadata cannot be read from another node
		groups, isolated = p.splitByContact(groups)
		isolated = p.withoutMeta(isolated)
	}
	var age, far time.Duration
	var past syncOutcome
	var err error
	eg, ctx := errgroup.WithContext(ctx)
	if len(isolated)+len(elsewhere) == 0 { // the usual case needs no goroutine
		age, err = p.syncLocal(ctx, groups)
	} else {
		eg.Go(func() (err error) {
			age, err = p.syncLocal(ctx, groups)
			return err
		})
	}
	if len(isolated) > 0 {
		eg.Go(func() error {
			past = p.syncHereOrViaPeer(ctx, isolated)
			return past.err
		})
	}
	if len(elsewhere) > 0 {
		eg.Go(func() (err error) {
			far, err = p.syncAt(ctx, elsewhere)
			return err
		})
	}
	err = cmp.Or(eg.Wait(), err)
	if err == nil && past.from != nil {
		p.adopt(past.from, isolated)
	}
	if p.wanted.Metadata && errors.Is(err, wire.ErrLeaderUnreachable) {
		err = errMetaUnreachable
	}
	if p.wanted.Partial && !p.wanted.NoWarnings && errors.Is(err, model.ErrUnavailable) && !errors.Is(err, wire.ErrNoReplica) && !errors.Is(err, wire.ErrLeaderUnreachable) {
		p.Relax()
		p.Warn("the data may be older than requested: " + err.Error())
		if len(elsewhere) > 0 {
			return topology.UnknownAge, nil
		}
		return p.svc.stalest(all), nil
	}
	return max(age, far, past.age, bypassed), err
}

// noteReplicas records the local replicas of the read. It returns them and the remaining shards.
func (p *Read) noteReplicas() (here []Replica, elsewhere []int) {
	p.local, p.layout = map[int]Replica{}, p.svc.opts.Replicas.Layout()
	for _, g := range p.svc.replicasFor(p.layout) {
		if !p.wanted.Metadata || g.ID() == wire.MetaGroup {
			here, p.local[int(g.ID())] = append(here, g), g
		}
	}
	for s := range p.layout.Shards {
		if p.local[s] == nil && !p.wanted.Metadata {
			elsewhere = append(elsewhere, s)
		}
	}
	return here, elsewhere
}

// syncAt finds a node with the required consistency for each shard. It retries while no replica can reach the
// leader.
func (p *Read) syncAt(ctx context.Context, shards []int) (time.Duration, error) {
	for {
		age, err := p.syncAtOnce(ctx, shards)
		if !errors.Is(err, wire.ErrLeaderUnreachable) {
			return age, err
		}
		if peers.Pause(ctx) != nil {
			return 0, fmt.Errorf("%w: no node can reach the leaders of shards %v: %w", model.ErrUnavailable, shards, context.Cause(ctx))
		}
		p.mu.Lock()
		p.mu.failed = nil
		p.mu.Unlock()
	}
}

func (p *Read) syncAtOnce(ctx context.Context, shards []int) (time.Duration, error) {
	var mu sync.Mutex
	var most time.Duration
	err := p.each(ctx, shards, true, func(ctx context.Context, name string, of []int) error {
		age, err := p.syncFreshest(ctx, name, of, nil)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		most = max(most, age)
		return nil
	})
	return most, err
}

// SyncOn waits until the replicas on another node have the required consistency, and assigns the shards to it.
func (p *Read) SyncOn(ctx context.Context, name string, shards []int) (time.Duration, error) {
	at, age, err := p.callSync(ctx, name, &p.wanted, shards)
	if err == nil {
		p.noteSynced(at, shards)
	}
	return age, err
}

// callSync brings replicas on another node to the consistency w, and returns their maximum staleness.
func (p *Read) callSync(ctx context.Context, name string, w *topology.Freshness, shards []int) (Source, time.Duration, error) {
	req := wire.PutUvarints(nil, uint64(w.Level), uint64(w.MaxStaleness), uint64(len(w.Applied)))
	for _, a := range w.Applied {
		req = wire.PutUvarints(req, uint64(a.Shard), a.Index)
	}
	for _, s := range shards {
		req = wire.PutUvarints(req, uint64(s))
	}
	b, err := p.svc.opts.Peers.Link(name).Call(ctx, rpc.KindSync, splitsOf(p.layout), req)
	if err != nil {
		return Source{}, 0, err
	}
	d := wire.Decode(b)
	age, life := time.Duration(d.Uvarint()), d.Uvarint()
	return Source{name, life}, age, d.End()
}

// noteSynced assigns shards to a node. It drops the assignments from before a restart of that node.
func (p *Read) noteSynced(at Source, shards []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.at == nil {
		p.mu.at = map[int]Source{}
	}
	for s, x := range p.mu.at {
		if x.Node == at.Node && x.Life != at.Life {
			delete(p.mu.at, s)
		}
	}
	for _, s := range shards {
		p.mu.at[s] = at
	}
}

// handleSync handles the request of callSync.
func (svc *Service) handleSync(ctx context.Context, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	w := topology.Freshness{Level: topology.Level(d.Uvarint()), MaxStaleness: time.Duration(d.Uvarint())}
	for k := d.Uvarint(); k > 0 && !d.Bad; k-- {
		w.Applied = append(w.Applied, model.ShardIndex{Shard: d.Count(), Index: d.Uvarint()})
	}
	var groups []Replica
	var ids []uint64
	for len(d.B) > 0 {
		s := d.Uvarint()
		if s >= uint64(svc.opts.Replicas.Len()) || !svc.opts.Locator.Holds(int(s)) {
			return nil, wire.ErrNoReplica
		}
		g := svc.opts.Locator.Replica(s)
		if g == nil || svc.opts.Replicas.Shard(int(s)).Behind(layoutOf(ctx)) {
			return nil, wire.ErrNoReplica
		}
		groups = append(groups, g)
		ids = append(ids, s)
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	p := svc.NewRead(w)
	if _, isolated := p.splitByContact(groups); len(isolated) > 0 { // another replica may be in contact with the leaders
		return nil, wire.ErrLeaderUnreachable
	}
	ctx, cancel := svc.opts.Liveness.WithQuorum(ctx, svc.opts.CommitTimeout, ids)
	defer cancel()
	age, err := p.syncLocal(ctx, groups)
	return wire.PutUvarints(nil, uint64(age), svc.opts.Life), err
}
