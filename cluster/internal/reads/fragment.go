package reads

import (
	"context"
	"fmt"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Work implements cluster.Node.Work.
func (svc *Service) Work(f model.FragmentFunc) { svc.local.worker.Store(&f) }

// Placement implements model.Reader.
func (r *reader) Placement() model.Placement { return model.Placement{Scatterer: r} }

// Elsewhere implements model.Scatterer. A shard whose local replica is out of contact is normally read remotely.
func (r *reader) Elsewhere() bool {
	svc := (*Service)(r)
	for s := range svc.opts.Replicas.Len() {
		if !svc.opts.Locator.Holds(s) || svc.anyOutOfContact([]int{s}) {
			return true
		}
	}
	return false
}

// Scatter implements model.Scatterer.
func (r *reader) Scatter(ctx context.Context, request []byte) ([][]byte, error) {
	svc := (*Service)(r)
	if len(request) > model.MaxExtendedFragmentRequest {
		return nil, fmt.Errorf("%w: the request is too large to send between nodes (%d bytes)", model.ErrLimit, len(request))
	}
	var answers [][]byte
	err := svc.read(ctx, func(ctx context.Context, p *Read) (err error) {
		answers, err = p.scatter(ctx, request)
		return err
	})
	return answers, err
}

func (p *Read) scatter(ctx context.Context, request []byte) ([][]byte, error) {
	svc := p.svc
	var mu sync.Mutex
	var near, far [][]byte
	_, received := budget.Part(ctx)
	defer received.Close()
	err := p.strict().run(ctx, func(ctx context.Context, shards []int) error {
		near = nil // from an attempt during which a shard moved away
		if len(shards) == 0 {
			return nil
		}
		b, err := svc.local.work(ctx, shards, request)
		if err == nil {
			near = [][]byte{b}
		}
		return err
	}, func(ctx context.Context, at Source, shards []int) error {
		b, err := svc.fetchFragment(ctx, received, at, shards, request)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		far = append(far, b)
		return nil
	})
	return append(near, far...), err
}

// work evaluates a fragment on local replicas. It fails if one of them has become unusable meanwhile.
func (l *server) work(ctx context.Context, shards []int, request []byte) ([]byte, error) {
	f := l.worker.Load()
	if f == nil {
		return nil, errNoWorker
	}
	if !l.holdsAll(shards) {
		return nil, wire.ErrNoReplica
	}
	b, err := (*f)(model.OmitNothing(ctx), l.replicas.ReaderOf(layoutOf(ctx), shards), request)
	if err != nil {
		return nil, err
	}
	if !l.holdsAll(shards) {
		return nil, wire.ErrNoReplica
	}
	if len(b) > model.MaxFragmentAnswer {
		return nil, fmt.Errorf("%w: the response is too large to send between nodes (%d bytes)", model.ErrLimit, len(b))
	}
	return b, nil
}

// serveFragment evaluates a fragment for another node.
func (l *server) serveFragment(ctx context.Context, o *wire.Open) ([]byte, error) {
	if len(o.Body) > model.MaxExtendedFragmentRequest {
		return nil, rpc.ErrMessage
	}
	b, err := l.work(ctx, o.Shards, o.Body)
	if err == nil {
		l.worked.Inc()
	}
	return b, err
}
