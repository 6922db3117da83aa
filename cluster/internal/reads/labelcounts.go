package reads

import (
	"context"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/labelcount"
)

// CountLabels implements model.Reader. It uses the indexes of local shards, and counts the keys that other nodes send.
func (r *reader) CountLabels(ctx context.Context, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	svc := (*Service)(r)
	if without != "" && without != svc.opts.Replicas.PairLabel() { // Series that count as one may be on different nodes.
		return labelcount.Selected(ctx, r.SelectStreams, reqs, without)
	}

	var near *model.LabelCounts
	var far []*model.LabelCounts
	err := svc.read(ctx, func(ctx context.Context, p *Read) (err error) {
		near, far, err = p.countLabels(ctx, reqs, without)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(far) == 0 {
		return near, nil
	}

	sum := labelcount.New(ctx, without)
	defer sum.Close()
	for _, counts := range append(far, near) {
		if err := sum.Add(counts); err != nil {
			return nil, err
		}
	}
	return sum.Result()
}

// countLabels is one attempt of CountLabels. It returns the counts of the local shards, and those of each other node.
func (p *Read) countLabels(ctx context.Context, reqs []*model.SelectRequest, without string) (near *model.LabelCounts, far []*model.LabelCounts, _ error) {
	here := func(ctx context.Context, shards []int) (err error) {
		near, err = p.svc.opts.Replicas.ReaderOf(p.layout, shards).CountLabels(ctx, reqs, without)
		if err == nil && !p.svc.holdsAll(shards) { // A replica that was wiped meanwhile would look empty.
			return wire.ErrNoReplica
		}
		return err
	}

	var mu sync.Mutex
	elsewhere := func(ctx context.Context, at Source, shards []int) error {
		selectThere := func(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
			return p.svc.streamsAt(ctx, at, shards, reqs, opts)
		}
		counts, err := labelcount.Selected(ctx, selectThere, reqs, without)
		if err != nil {
			return err
		}

		mu.Lock()
		defer mu.Unlock()
		far = append(far, counts)
		return nil
	}

	err := p.run(ctx, here, elsewhere)
	return near, far, err
}
