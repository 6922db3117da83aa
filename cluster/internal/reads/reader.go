package reads

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Reader implements cluster.Node.Reader.
func (svc *Service) Reader() model.Reader { return (*reader)(svc) }

type reader Service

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
		return topology.UnknownAge
	}
	return time.Duration(p.age.Load())
}

// SelectStreams implements model.Reader. It merges the streams of all nodes.
func (r *reader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	sent := reqs
	if !opts.Whole {
		sent = markMerged(reqs)
	}
	parts, err := (*Service)(r).selectEverywhere(ctx, sent, opts)
	if err != nil {
		return nil, err
	}
	if len(parts) == 1 {
		return parts[0], nil
	}

	out := make([]*model.Stream, len(reqs))
	for k, req := range reqs {
		out[k] = model.MergeStreams(forRequest(parts, k), req, opts.Together)
		if err == nil && out[k].Pieces == 1 { // the caller enforces MaxSeries only for several pieces
			err = out[k].Each(ctx, req, func([]model.Series) {})
		}
	}
	if err != nil {
		model.CloseStreams(out)
		return nil, err
	}
	return out, nil
}

// markMerged returns copies of the requests that have Merged set.
func markMerged(reqs []*model.SelectRequest) []*model.SelectRequest {
	merged := make([]*model.SelectRequest, len(reqs))
	for k, req := range reqs {
		merged[k] = new(*req)
		merged[k].Merged = true
	}
	return merged
}

// selectEverywhere returns the streams for each request, by node. There is at least one node.
func (svc *Service) selectEverywhere(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) (parts [][]*model.Stream, _ error) {
	discard := func() {
		for _, part := range parts {
			model.CloseStreams(part)
		}
		parts = nil
	}
	err := svc.read(ctx, func(ctx context.Context, p *Read) (err error) {
		discard() // those of a read that a split has interrupted
		parts, err = p.selectStreams(ctx, reqs, opts)
		return err
	})
	if err != nil {
		discard()
	}
	return parts, err
}

// selectStreams is one attempt of selectEverywhere. The caller must close the streams even after an error.
func (p *Read) selectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) (parts [][]*model.Stream, err error) {
	var mu sync.Mutex
	var near []*model.Stream
	err = p.run(ctx,
		func(ctx context.Context, shards []int) error {
			model.CloseStreams(near) // one of their shards has moved away
			var err error
			near, err = p.svc.local.selectHere(ctx, shards, reqs, opts)
			return err
		},
		func(_ context.Context, at Source, shards []int) error {
			streams, err := p.svc.streamsAt(ctx, at, shards, reqs, opts) // They outlive this call, so they use the caller's context.
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			parts = append(parts, streams)
			return nil
		})
	if near != nil {
		parts = append(parts, near)
	}
	return parts, err
}

// forRequest returns the stream of each node for request k.
func forRequest(parts [][]*model.Stream, k int) []*model.Stream {
	out := make([]*model.Stream, len(parts))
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
		if meta := p.local[int(wire.MetaGroup)]; meta != nil && p.wanted.AcceptsAnyAge() {
			p.noteAge(meta.Staleness(p.svc.opts.Now()))
		}
	}
	return (*Service)(r).opts.Replicas.ReaderOf(model.Layout{}, nil).Metadata(ctx, metric)
}
