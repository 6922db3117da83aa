package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Reader reads the whole cluster: shards with a replica here from it, the others at
// nodes that hold them. With a context of Sync it gives what was asked for there; with
// any other it reads at level Leader.
func (n *Node) Reader() model.Reader { return (*clusterReader)(n) }

type clusterReader Node

var (
	_ model.ShardedReader = (*clusterReader)(nil)
	_ model.ChangesReader = (*clusterReader)(nil)
)

// Warnings tells what a read with a context of Sync left out.
func Warnings(ctx context.Context) []string {
	damaged := model.Omitted(ctx)
	p, ok := ctx.Value(readingKey{}).(*reading)
	if !ok {
		return damaged
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return append(slices.Clone(p.mu.warnings), damaged...)
}

// Age tells how old at most the data is that a read with a context of Sync has seen so far. That is
// what Sync said, or more if a node was lost since and another was asked. It is negative if the age
// is unknown.
func Age(ctx context.Context) time.Duration {
	p, ok := ctx.Value(readingKey{}).(*reading)
	if !ok || p.age == nil {
		return unknownAge
	}
	return time.Duration(p.age.Load())
}

// SelectAll implements model.Reader.
func (r *clusterReader) SelectAll(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	parts, err := selectEverywhere(ctx, (*Node)(r), reqs, reqs, selectAll, func(s *model.Selection) *model.Selection { return s })
	return joinAll(parts, reqs, err)
}

// joinAll makes one selection for each request of those that nodes have, or closes all if to get
// them has failed with err.
func joinAll(parts [][]*model.Selection, reqs []*model.SelectRequest, err error) ([]*model.Selection, error) {
	out := make([]*model.Selection, len(reqs))
	for k, req := range reqs {
		if out[k] = joinSelections(parts, k); err == nil {
			err = req.Allows(len(out[k].Series))
		}
	}
	if err != nil {
		model.CloseAll(out)
		return nil, err
	}
	return out, nil
}

// SelectStreams implements model.StreamReader. Series come in pieces where all shards are read
// here. Where they are not, aggregations are done in parts, each over the shards of one node.
func (r *clusterReader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, together string) ([]*model.Stream, error) {
	n := (*Node)(r)
	here := func(ctx context.Context, r model.Reader, reqs []*model.SelectRequest) ([]*model.Stream, error) {
		return model.SelectStreams(ctx, r, reqs, together)
	}
	parts, err := selectEverywhere(ctx, n, reqs, wire.WithLimits(reqs, together), here, (*model.Selection).Stream)
	if err == nil && len(parts) == 1 {
		return parts[0], nil
	}
	whole := make([][]*model.Selection, len(parts))
	for i, streams := range parts {
		whole[i], err = collect(ctx, streams, reqs, err)
	}
	return model.Streams(joinAll(whole, reqs, err))
}

// collect converts streams to selections, which the caller must close even after an error. It reads no
// pieces if err is already set.
func collect(ctx context.Context, streams []*model.Stream, reqs []*model.SelectRequest, err error) (sels []*model.Selection, _ error) {
	for k, s := range streams {
		sel := &model.Selection{Release: s.Close}
		if sels = append(sels, sel); err == nil {
			err = s.Each(model.KeepPieces(ctx), reqs[k], func(list []model.Series) { sel.Series = append(sel.Series, list...) })
		}
	}
	return sels, err
}

// SelectSharded implements model.ShardedReader. What other nodes have is of unknown shards.
func (r *clusterReader) SelectSharded(ctx context.Context, reqs []*model.SelectRequest) ([]*model.ShardedSelection, error) {
	parts, err := selectEverywhere(ctx, (*Node)(r), reqs, reqs, model.SelectSharded, (*model.Selection).Sharded)
	out := make([]*model.ShardedSelection, len(reqs))
	for k, req := range reqs {
		out[k] = &model.ShardedSelection{Release: func() {
			for _, p := range parts {
				p[k].Close()
			}
		}}
		for _, p := range parts {
			out[k].Shards = append(out[k].Shards, p[k].Shards...)
		}
		if err == nil {
			err = req.Allows(out[k].Len())
		}
	}
	if err != nil {
		closeAll(out)
		return nil, err
	}
	return out, nil
}

// selectEverywhere returns, by node, the selections for each request, also those that there are
// when it fails. Those of other nodes are brought into the form of those here. Other nodes receive
// remote, which is reqs or the result of WithLimits.
func selectEverywhere[S interface{ Close() }](ctx context.Context, n *Node, reqs, remote []*model.SelectRequest,
	here selectFunc[S], far func(*model.Selection) S,
) (parts [][]S, err error) {
	err = n.read(ctx, func(ctx context.Context, p *reading) (err error) {
		for _, part := range parts { // of a read that a split has interrupted
			closeAll(part)
		}
		parts, err = selectWith(ctx, p, reqs, remote, here, far)
		return err
	})
	return parts, err
}

func selectWith[S interface{ Close() }](ctx context.Context, p *reading, reqs, remote []*model.SelectRequest,
	here selectFunc[S], far func(*model.Selection) S,
) (parts [][]S, err error) {
	var mu sync.Mutex
	var near []S
	n := p.n
	// What is selected outlives the parallel calls: it ends with the caller's context.
	err = p.run(ctx,
		func(ctx context.Context, shards []int) error {
			closeAll(near) // one of their shards has moved away
			var err error
			near, err = selectHere(ctx, n.local, shards, here, reqs)
			return err
		},
		func(_ context.Context, at synced, shards []int) error {
			sels, err := n.selectAt(ctx, at, shards, remote)
			if errors.Is(err, rpc.ErrMessage) && !slices.Equal(remote, reqs) { // the node runs an older version
				sels, err = n.selectAt(ctx, at, shards, reqs)
			}
			if err != nil {
				return err
			}
			list := make([]S, len(sels))
			for i, s := range sels {
				list[i] = far(s)
			}
			mu.Lock()
			defer mu.Unlock()
			parts = append(parts, list)
			return nil
		})
	if near != nil {
		parts = append(parts, near)
	}
	return parts, err
}

// joinSelections makes one of those that nodes have for the request with a number.
func joinSelections(parts [][]*model.Selection, k int) *model.Selection {
	if len(parts) == 1 {
		return parts[0][k]
	}
	out := &model.Selection{Release: func() {
		for _, p := range parts {
			p[k].Close()
		}
	}}
	for _, p := range parts {
		out.Series = append(out.Series, p[k].Series...)
	}
	slices.SortFunc(out.Series, func(a, b model.Series) int { return labels.Compare(a.Labels(), b.Labels()) })
	return out
}

// gather returns the local result of a KindNames request, and those of the other nodes.
func gather[T any](ctx context.Context, n *Node, what uint64, name string, req *model.SelectRequest,
	here func(context.Context, model.Reader) ([]T, error), parse func(*wire.Decoder) []T,
) (near, far []T, _ error) {
	var mu sync.Mutex
	err := n.read(ctx, func(ctx context.Context, p *reading) error {
		near, far = nil, nil
		return p.run(ctx, func(ctx context.Context, shards []int) (err error) {
			near, err = here(ctx, n.replicas.ReaderOf(p.layout, shards))
			if err == nil && !n.holdsAll(shards) {
				err = wire.ErrNoReplica
			}
			return err
		}, func(ctx context.Context, at synced, shards []int) error {
			request := append(wire.PutBytes(wire.PutUvarints(nil, at.life, what), name), wire.PutSelect(nil, shards, req)...)
			b, err := n.peers.Bulk(at.name).Call(ctx, rpc.KindNames, splitsOf(p.layout), request)
			if err == nil {
				err = withoutFailover(budget.Of(ctx).Reserve(3 * int64(len(b)))) // the response and its decoded form
			}
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			d := wire.Decode(b)
			far = append(far, parse(d)...)
			return d.End()
		})
	})
	return near, far, err
}

func (r *clusterReader) strings(ctx context.Context, what uint64, name string, req *model.SelectRequest,
	local func(context.Context, model.Reader) ([]string, error),
) ([]string, error) {
	near, far, err := gather(ctx, (*Node)(r), what, name, req, local, (*wire.Decoder).Strings)
	if err != nil {
		return nil, err
	}
	if len(far) == 0 {
		return near, nil
	}
	out := append(far, near...)
	slices.Sort(out)
	return slices.Compact(out), nil
}

// LabelNames implements model.Reader.
func (r *clusterReader) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	return r.strings(ctx, askNames, "", req, func(ctx context.Context, m model.Reader) ([]string, error) { return m.LabelNames(ctx, req) })
}

// LabelValues implements model.Reader.
func (r *clusterReader) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	return r.strings(ctx, askValues, name, req, func(ctx context.Context, m model.Reader) ([]string, error) { return m.LabelValues(ctx, name, req) })
}

// Exemplars implements model.Reader.
func (r *clusterReader) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	local := func(ctx context.Context, m model.Reader) ([]model.SeriesExemplars, error) {
		return m.Exemplars(ctx, req)
	}
	near, far, err := gather(ctx, (*Node)(r), askExemplars, "", req, local, (*wire.Decoder).Exemplars)
	out := append(far, near...)
	slices.SortFunc(out, func(a, b model.SeriesExemplars) int { return labels.Compare(a.Labels, b.Labels) })
	return out, err
}

// Metadata implements model.Reader: every node has it.
func (r *clusterReader) Metadata(ctx context.Context, metric string) ([]model.Metadata, error) {
	if p, ok := ctx.Value(readingKey{}).(*reading); ok && p.metaBehind() {
		return nil, errMetaUnheard
	}
	return (*Node)(r).replicas.Reader(nil).Metadata(ctx, metric)
}
