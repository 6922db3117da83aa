package reads

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// Each replica counts its own changes, including those that are not log entries, such as corruption. Its
// revision is therefore meaningful only to that replica, until its node restarts. The cluster's
// model.Revision has three numbers per shard:
//
//  1. the life (see Source) of the node from which the shard is read,
//  2. the complement of that life, so that Revision.Since holds only if the lives are equal, and
//  3. the replica's revision.
//
// Changes asks exactly the replicas that Sync chose, after they have reached the requested consistency. A
// cached result is thus valid only if reading those replicas now would return the same. If a shard is read
// from a different replica than before, or the number of shards differs, everything counts as changed.
const revisionWidth = 3

// Changes implements model.Reader, for a context from Sync. It returns nil if the read is partial, has
// failed over to another replica, or involves a node that cannot report its changes.
func (r *reader) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	svc := (*Service)(r)
	p, ok := ctx.Value(readKey{}).(*Read)
	if !ok || len(Warnings(ctx)) > 0 {
		return nil
	}
	sources := p.Sources()
	if len(sources) == 0 {
		return nil
	}
	requests := splitChangesRequest(sources, req)
	parts, err := svc.changesAtAll(ctx, sources, requests)
	if err != nil {
		svc.opts.Logger.DebugContext(ctx, "cluster: not using the query cache, because a node did not report its changes", "err", err)
		return nil
	}
	all := &model.Changes{Revision: make(model.Revision, revisionWidth*len(sources))}
	for i, x := range requests {
		for k, s := range x.Shards {
			copy(all.Revision[revisionWidth*s:], []uint64{x.Life, ^x.Life, parts[i].Revision[k]})
		}
		all.Times, all.Labelled = append(all.Times, parts[i].Times...), all.Labelled || parts[i].Labelled
	}
	return all
}

// changesAtAll sends the requests concurrently. The calling goroutine sends the first, which is often the only one.
func (svc *Service) changesAtAll(ctx context.Context, sources []Source, requests []*wire.ChangesRequest) ([]*model.Changes, error) {
	parts := make([]*model.Changes, len(requests))
	send := func(i int) (err error) {
		parts[i], err = svc.changesAt(ctx, sources[requests[i].Shards[0]].Node, requests[i])
		return err
	}
	var eg errgroup.Group
	for i := 1; i < len(requests); i++ {
		eg.Go(func() error { return send(i) })
	}
	err := send(0)
	return parts, errors.Join(err, eg.Wait())
}

// noteFailover must be called before a shard is read from a replica that Sync did not choose.
func (p *Read) noteFailover() {
	if p.failedOver != nil {
		p.failedOver.Store(true)
	}
}

// Sources returns the node that Sync chose for each shard, or nil if the read no longer uses all of them.
func (p *Read) Sources() []Source {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failedOver.Load() {
		return nil
	}
	sources := make([]Source, p.layout.Shards)
	for s := range sources {
		if sources[s] = p.mu.at[s]; !p.replaced(s) {
			sources[s] = Source{p.svc.name, p.svc.opts.Life}
		}
		if sources[s].Node == "" {
			return nil
		}
	}
	return sources
}

// splitChangesRequest returns one request per node.
func splitChangesRequest(sources []Source, req *model.ChangesRequest) (requests []*wire.ChangesRequest) {
	sameSources := len(req.Since) == revisionWidth*len(sources)
	for s, at := range sources {
		sameSources = sameSources && req.Since[revisionWidth*s] == at.Life
	}
	byNode := map[Source]*wire.ChangesRequest{}
	for s, at := range sources {
		x := byNode[at]
		if x == nil {
			x = &wire.ChangesRequest{Life: at.Life, ShardCount: len(sources), ChangesRequest: model.ChangesRequest{Within: req.Within, Label: req.Label}}
			byNode[at], requests = x, append(requests, x)
		}
		if x.Shards = append(x.Shards, s); sameSources {
			x.Since = append(x.Since, req.Since[revisionWidth*s+2])
		}
	}
	return requests
}

// changesAt sends a request to a node, which may be this one.
func (svc *Service) changesAt(ctx context.Context, name string, req *wire.ChangesRequest) (*model.Changes, error) {
	if name == svc.name {
		return svc.local.changes(ctx, req)
	}
	b, err := svc.opts.Peers.Link(name).Call(ctx, rpc.KindChanges, 0, wire.PutChangesRequest(req))
	if err != nil {
		return nil, err
	}
	d := wire.Decode(b)
	c := d.Changes(len(req.Shards))
	return c, d.End()
}

func (l *server) handleChanges(ctx context.Context, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	req := d.ChangesRequest()
	if err := d.End(); err != nil {
		return nil, err
	}
	c, err := l.changes(ctx, req)
	if err != nil {
		return nil, err
	}
	return wire.PutChanges(c), nil
}

// changes reports the changes of local replicas. It fails if a read may go to another node instead, because of a
// split or a corrupt block.
func (l *server) changes(ctx context.Context, req *wire.ChangesRequest) (*model.Changes, error) {
	usable := func() bool {
		layout := l.replicas.Layout()
		return req.ShardCount == layout.Shards && l.holdsAll(req.Shards) && !slices.ContainsFunc(req.Shards, func(s int) bool {
			return l.replicas.Shard(s).Behind(layout) || !l.replicas.Shard(s).Sound()
		})
	}
	if req.Life != l.life || !usable() {
		return nil, wire.ErrNoReplica
	}
	c := l.replicas.ReaderOf(l.replicas.Layout(), req.Shards).Changes(ctx, &req.ChangesRequest)
	if c == nil || !usable() {
		return nil, wire.ErrNoReplica
	}
	c.Times = wire.MergeRanges(c.Times, wire.MaxChangedRanges)
	return c, nil
}
