package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// Each replica counts its own changes, including those that are not log entries, such as corruption. Its
// revision is therefore meaningful only to that replica, until its node restarts. The cluster's
// model.Revision has three numbers per shard:
//
//  1. the life (see synced) of the node from which the shard is read,
//  2. the complement of that life, so that Revision.Since holds only if the lives are equal, and
//  3. the replica's revision.
//
// Changes asks exactly the replicas that Sync chose, after they have reached the requested consistency. A
// cached result is thus valid only if reading those replicas now would return the same. If a shard is read
// from a different replica than before, or the number of shards differs, everything counts as changed.
const revisionWidth = 3

// maxChangedRanges limits the time ranges in one response. The oldest are merged to stay within it.
const maxChangedRanges = 1024

// changesRequest asks one node for the changes of some of its replicas.
type changesRequest struct {
	life                 uint64 // of the node
	shardCount           int    // in the layout of the read
	shards               []int
	model.ChangesRequest // Since is nil, or has one revision per element of shards
}

// Changes implements model.ChangesReader, for a context of Sync. It returns nil if the read is partial, has
// failed over to another replica, or involves a node that cannot report its changes.
func (r *clusterReader) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	n := (*Node)(r)
	p, ok := ctx.Value(readingKey{}).(*reading)
	if !ok || len(Warnings(ctx)) > 0 {
		return nil
	}
	sources := p.sources()
	if sources == nil {
		return nil
	}
	requests := splitChangesRequest(sources, req)
	parts := make([]*model.Changes, len(requests))
	var eg errgroup.Group
	for i, x := range requests {
		eg.Go(func() (err error) {
			parts[i], err = n.changesAt(ctx, sources[x.shards[0]].name, x)
			return err
		})
	}
	if err := eg.Wait(); err != nil {
		n.opts.Logger.DebugContext(ctx, "cluster: not using the query cache, because a node did not report its changes", "err", err)
		return nil
	}
	all := &model.Changes{Revision: make(model.Revision, revisionWidth*len(sources))}
	for i, x := range requests {
		for k, s := range x.shards {
			copy(all.Revision[revisionWidth*s:], []uint64{x.life, ^x.life, parts[i].Revision[k]})
		}
		all.Times, all.Labelled = append(all.Times, parts[i].Times...), all.Labelled || parts[i].Labelled
	}
	return all
}

// noteFailover must be called before a shard is read from a replica that Sync did not choose.
func (p *reading) noteFailover() {
	if p.failedOver != nil {
		p.failedOver.Store(true)
	}
}

// sources returns the node that Sync chose for each shard, or nil if the read no longer uses all of them.
func (p *reading) sources() []synced {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failedOver.Load() {
		return nil
	}
	sources := make([]synced, p.layout.Shards)
	for s := range sources {
		if sources[s] = p.mu.at[s]; !p.replaced(s) {
			sources[s] = synced{p.n.name, p.n.life}
		}
		if sources[s].name == "" {
			return nil
		}
	}
	return sources
}

// splitChangesRequest returns one request per node.
func splitChangesRequest(sources []synced, req *model.ChangesRequest) (requests []*changesRequest) {
	sameSources := len(req.Since) == revisionWidth*len(sources)
	for s, at := range sources {
		sameSources = sameSources && req.Since[revisionWidth*s] == at.life
	}
	byNode := map[synced]*changesRequest{}
	for s, at := range sources {
		x := byNode[at]
		if x == nil {
			x = &changesRequest{life: at.life, shardCount: len(sources), ChangesRequest: model.ChangesRequest{Within: req.Within, Label: req.Label}}
			byNode[at], requests = x, append(requests, x)
		}
		if x.shards = append(x.shards, s); sameSources {
			x.Since = append(x.Since, req.Since[revisionWidth*s+2])
		}
	}
	return requests
}

// changesAt sends a request to a node, which may be this one. A release without KindChanges rejects it.
func (n *Node) changesAt(ctx context.Context, name string, req *changesRequest) (*model.Changes, error) {
	if name == n.name {
		return n.local.changes(ctx, req)
	}
	b, err := n.peers.link(name).Call(ctx, rpc.KindChanges, 0, putChangesRequest(req))
	if err != nil {
		return nil, err
	}
	d := decode(b)
	c := d.changes(len(req.shards))
	return c, d.end()
}

func (l *localReads) answerChanges(ctx context.Context, data []byte) ([]byte, error) {
	d := decode(data)
	req := d.changesRequest()
	if err := d.end(); err != nil {
		return nil, err
	}
	c, err := l.changes(ctx, req)
	if err != nil {
		return nil, err
	}
	return putChanges(c), nil
}

// changes reports the changes of local replicas. It fails if a read may go to another node instead, because of a
// split or a corrupt block.
func (l *localReads) changes(ctx context.Context, req *changesRequest) (*model.Changes, error) {
	usable := func() bool {
		layout := l.replicas.Layout()
		return req.shardCount == layout.Shards && l.holdsAll(req.shards) && !slices.ContainsFunc(req.shards, func(s int) bool {
			return l.replicas.Shard(s).Behind(layout) || !l.replicas.Shard(s).Sound()
		})
	}
	if req.life != l.life || !usable() {
		return nil, errNoReplica
	}
	c := model.ChangesOf(ctx, l.replicas.ReaderOf(l.replicas.Layout(), req.shards), &req.ChangesRequest)
	if c == nil || !usable() {
		return nil, errNoReplica
	}
	c.Times = mergeRanges(c.Times, maxChangedRanges)
	return c, nil
}

// mergeRanges returns at most limit sorted, disjoint ranges that cover the given ones. It reuses their memory.
func mergeRanges(ranges []model.TimeRange, limit int) []model.TimeRange {
	slices.SortFunc(ranges, func(a, b model.TimeRange) int { return cmp.Compare(a.MinT, b.MinT) })
	out := ranges[:0]
	for _, r := range ranges {
		if last := len(out) - 1; last >= 0 && r.MinT <= out[last].MaxT {
			out[last].MaxT = max(out[last].MaxT, r.MaxT)
		} else {
			out = append(out, r)
		}
	}
	if extra := len(out) - limit; extra > 0 {
		out[extra].MinT = out[0].MinT
		return out[extra:]
	}
	return out
}

func putChangesRequest(r *changesRequest) []byte {
	b := putShards(putUvarints(nil, r.life, uint64(r.shardCount)), r.shards)
	b = putBytes(putTimeRange(b, r.Within), r.Label)
	return putUvarints(putBool(b, r.Since != nil), r.Since...)
}

func (d *decoder) changesRequest() *changesRequest {
	r := &changesRequest{life: d.Uvarint(), shardCount: d.count(), shards: d.shards()}
	r.Within, r.Label = d.timeRange(), string(d.Bytes())
	if d.bool() {
		r.Since = d.revision(len(r.shards))
	}
	return r
}

func putChanges(c *model.Changes) []byte {
	b := putUvarints(putBool(nil, c.Labelled), c.Revision...)
	for _, r := range c.Times {
		b = putTimeRange(b, r)
	}
	return b
}

// changes decodes the response to a request for the given number of shards.
func (d *decoder) changes(shards int) *model.Changes {
	c := &model.Changes{Labelled: d.bool(), Revision: d.revision(shards)}
	for len(d.B) > 0 && len(c.Times) < maxChangedRanges {
		c.Times = append(c.Times, d.timeRange())
	}
	return c
}

func (d *decoder) revision(shards int) model.Revision {
	r := make(model.Revision, shards)
	for i := range r {
		r[i] = d.Uvarint()
	}
	return r
}

func putTimeRange(b []byte, r model.TimeRange) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, r.MinT), r.MaxT)
}

func (d *decoder) timeRange() model.TimeRange {
	return model.TimeRange{MinT: d.Varint(), MaxT: d.Varint()}
}
