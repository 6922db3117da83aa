package reads

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Reader implements cluster.Node.Reader.
func (svc *Service) Reader() model.Reader { return (*reader)(svc) }

type reader Service

var (
	_ model.ShardedReader = (*reader)(nil)
	_ model.ChangesReader = (*reader)(nil)
)

// Warnings implements cluster.Warnings.
func Warnings(ctx context.Context) []string {
	corrupt := model.Omitted(ctx)
	p, ok := ctx.Value(readKey{}).(*Read)
	if !ok {
		return corrupt
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	warnings := slices.Clone(p.mu.warnings)
	if text := p.outdatedWarning(); text != "" && !p.mu.relaxed { // a relaxed read has its own warning
		warnings = append(warnings, text)
	}
	return append(warnings, corrupt...)
}

// Age implements cluster.Age.
func Age(ctx context.Context) time.Duration {
	p, ok := ctx.Value(readKey{}).(*Read)
	if !ok || p.age == nil {
		return UnknownAge
	}
	return time.Duration(p.age.Load())
}

// SelectAll implements model.Reader.
func (r *reader) SelectAll(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	svc := (*Service)(r)
	parts, err := selectEverywhere(ctx, svc, reqs, selectAll, svc.selectAt)
	if err != nil {
		return nil, err
	}
	out := make([]*model.Selection, len(reqs))
	for k, req := range reqs {
		out[k] = parts[0][k]
		if len(parts) > 1 {
			out[k] = model.MergeSelections(forRequest(parts, k))
		}
		err = cmp.Or(err, req.Allows(len(out[k].Series)))
	}
	if err != nil {
		model.CloseAll(out)
		return nil, err
	}
	return out, nil
}

// SelectStreams implements model.StreamReader. It merges the streams of all nodes.
func (r *reader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, together string) ([]*model.Stream, error) {
	svc := (*Service)(r)
	merged := make([]*model.SelectRequest, len(reqs))
	for k, req := range reqs {
		merged[k] = new(*req)
		merged[k].Merged = true
	}
	parts, err := selectEverywhere(ctx, svc, merged,
		func(ctx context.Context, r model.Reader, reqs []*model.SelectRequest) ([]*model.Stream, error) {
			return model.SelectStreams(ctx, r, reqs, together)
		},
		func(ctx context.Context, at Source, shards []int, reqs []*model.SelectRequest) ([]*model.Stream, error) {
			return svc.streamsAt(ctx, at, shards, reqs, together)
		})
	if err != nil {
		return nil, err
	}
	out := make([]*model.Stream, len(reqs))
	for k, req := range reqs {
		out[k] = model.MergeStreams(forRequest(parts, k), req, together)
		if err == nil && len(parts) > 1 && out[k].Pieces == 1 { // the caller enforces MaxSeries only for several pieces
			err = out[k].Each(ctx, req, func([]model.Series) {})
		}
	}
	if err != nil {
		model.CloseStreams(out)
		return nil, err
	}
	return out, nil
}

// SelectSharded implements model.ShardedReader. The shards of remote series are unknown.
func (r *reader) SelectSharded(ctx context.Context, reqs []*model.SelectRequest) ([]*model.ShardedSelection, error) {
	svc := (*Service)(r)
	parts, err := selectEverywhere(ctx, svc, reqs, model.SelectSharded,
		func(ctx context.Context, at Source, shards []int, reqs []*model.SelectRequest) (out []*model.ShardedSelection, _ error) {
			sels, err := svc.selectAt(ctx, at, shards, reqs)
			for _, s := range sels {
				out = append(out, s.Sharded())
			}
			return out, err
		})
	if err != nil {
		return nil, err
	}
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

// remoteSelectFunc is a selectFunc for shards on another node.
type remoteSelectFunc[S any] func(ctx context.Context, at Source, shards []int, reqs []*model.SelectRequest) ([]S, error)

// selectEverywhere returns the selections for each request, by node. There is at least one node.
func selectEverywhere[S interface{ Close() }](ctx context.Context, svc *Service, reqs []*model.SelectRequest,
	here selectFunc[S], far remoteSelectFunc[S],
) (parts [][]S, _ error) {
	discard := func() {
		for _, part := range parts {
			closeAll(part)
		}
		parts = nil
	}
	err := svc.read(ctx, func(ctx context.Context, p *Read) (err error) {
		discard() // those of a read that a split has interrupted
		parts, err = selectWith(ctx, p, reqs, here, far)
		return err
	})
	if err != nil {
		discard()
	}
	return parts, err
}

// selectWith is one attempt of selectEverywhere. The caller must close the selections even after an error.
func selectWith[S interface{ Close() }](ctx context.Context, p *Read, reqs []*model.SelectRequest,
	here selectFunc[S], far remoteSelectFunc[S],
) (parts [][]S, err error) {
	var mu sync.Mutex
	var near []S
	err = p.run(ctx,
		func(ctx context.Context, shards []int) error {
			closeAll(near) // one of their shards has moved away
			var err error
			near, err = selectHere(ctx, p.svc.local, shards, here, reqs)
			return err
		},
		func(_ context.Context, at Source, shards []int) error {
			sels, err := far(ctx, at, shards, reqs) // They outlive this call, so they use the caller's context.
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			parts = append(parts, sels)
			return nil
		})
	if near != nil {
		parts = append(parts, near)
	}
	return parts, err
}

// forRequest returns the selection of each node for request k.
func forRequest[S any](parts [][]S, k int) []S {
	out := make([]S, len(parts))
	for i, part := range parts {
		out[i] = part[k]
	}
	return out
}

// gather returns the local result of a KindNames request, and those of the other nodes.
func gather[T any](ctx context.Context, svc *Service, what uint64, name string, req *model.SelectRequest,
	here func(context.Context, model.Reader) ([]T, error), parse func(*wire.Decoder) []T,
) (near, far []T, _ error) {
	var mu sync.Mutex
	err := svc.read(ctx, func(ctx context.Context, p *Read) error {
		near, far = nil, nil
		return p.run(ctx, func(ctx context.Context, shards []int) (err error) {
			near, err = here(ctx, svc.opts.Replicas.ReaderOf(p.layout, shards))
			if err == nil && !svc.holdsAll(shards) {
				err = wire.ErrNoReplica
			}
			return err
		}, func(ctx context.Context, at Source, shards []int) error {
			link := svc.opts.Peers.Bulk(at.Node)
			request := wire.PutNames(nil, wire.Names{Life: at.Life, Query: what, Label: name, Shards: shards, Request: req})
			b, err := link.Call(ctx, rpc.KindNames, splitsOf(p.layout), request)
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

func (r *reader) strings(ctx context.Context, what uint64, name string, req *model.SelectRequest,
	local func(context.Context, model.Reader) ([]string, error),
) ([]string, error) {
	near, far, err := gather(ctx, (*Service)(r), what, name, req, local, (*wire.Decoder).Strings)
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
func (r *reader) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	return r.strings(ctx, queryNames, "", req, func(ctx context.Context, m model.Reader) ([]string, error) { return m.LabelNames(ctx, req) })
}

// LabelValues implements model.Reader.
func (r *reader) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	return r.strings(ctx, queryValues, name, req, func(ctx context.Context, m model.Reader) ([]string, error) { return m.LabelValues(ctx, name, req) })
}

// Exemplars implements model.Reader.
func (r *reader) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	local := func(ctx context.Context, m model.Reader) ([]model.SeriesExemplars, error) {
		return m.Exemplars(ctx, req)
	}
	near, far, err := gather(ctx, (*Service)(r), queryExemplars, "", req, local, (*wire.Decoder).Exemplars)
	out := append(far, near...)
	slices.SortFunc(out, func(a, b model.SeriesExemplars) int { return labels.Compare(a.Labels, b.Labels) })
	return out, err
}

// Metadata implements model.Reader. Every node has a copy of the metadata.
func (r *reader) Metadata(ctx context.Context, metric string) ([]model.Metadata, error) {
	if p, ok := ctx.Value(readKey{}).(*Read); ok {
		if p.metaBehind() {
			return nil, errMetaUnreachable
		}
		if meta := p.local[int(wire.MetaGroup)]; meta != nil && p.wanted.acceptsAnyAge() {
			p.noteAge(meta.Staleness(p.svc.opts.Now()))
		}
	}
	return (*Service)(r).opts.Replicas.Reader(nil).Metadata(ctx, metric)
}
