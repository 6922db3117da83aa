package reads

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	maxWorks = 256 // maximum number of concurrent fragments for other nodes
)

// Work implements cluster.Node.Work.
func (svc *Service) Work(f model.FragmentFunc) { svc.local.worker.Store(&f) }

var _ model.ExtendedScatterer = (*reader)(nil)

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

// Extended implements model.ExtendedScatterer. Every release that can share a cluster with this one supports it.
func (*reader) Extended() bool { return true }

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
		b, err := svc.workAt(ctx, at, shards, request)
		if err == nil {
			err = withoutFailover(received.Reserve(int64(len(b))))
		}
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

// workAt evaluates a fragment on another node.
func (svc *Service) workAt(ctx context.Context, at Source, shards []int, request []byte) ([]byte, error) {
	l, id := svc.opts.Peers.Bulk(at.Node), rand.Uint64()|1
	w := &wire.WorkRequest{ID: id, Life: at.Life, Timeout: timeLeft(ctx), Shards: shards, Request: request}
	b, err := l.Call(ctx, rpc.KindWork, splitsOf(layoutOf(ctx)), wire.PutWork(w))
	return AwaitWork(ctx, l, id, b, err)
}

// AwaitWork polls for the result of work on another node. b and err are the response to the request that started
// it.
func AwaitWork(ctx context.Context, l *rpc.Link, id uint64, b []byte, err error) ([]byte, error) {
	for err == nil {
		d := wire.Decode(b)
		if d.Bool() {
			return d.B, nil
		}
		if err = d.End(); err == nil {
			b, err = l.Call(ctx, rpc.KindWorkPoll, 0, wire.PutUvarints(nil, id))
		}
	}
	l.Start(rpc.KindWorkEnd, 0, wire.PutUvarints(nil, id), func([]byte, error) {})
	return nil, err
}

// work is a task that runs for another node.
type work struct {
	cancel context.CancelFunc
	idle   *time.Timer   // cancels the work if it is not polled
	done   chan struct{} // closed once there is a result
	result []byte
	err    error
}

// close cancels the work and waits for it.
func (x *work) close() {
	x.idle.Stop()
	x.cancel()
	<-x.done
}

// handleWork starts to evaluate a fragment for another node.
func (l *server) handleWork(ctx context.Context, from *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	w := d.Work()
	if err := d.End(); err != nil {
		return nil, err
	}
	if w.Life != 0 && w.Life != l.life {
		return nil, wire.ErrNoReplica
	}
	return l.startWork(ctx, from, w.ID, w.Timeout, func(ctx context.Context) ([]byte, error) {
		ctx, read, err := l.budget.Admit(ctx, peerRequest(ctx, "query fragment"))
		if err != nil {
			return nil, err
		}
		defer read.Close()
		b, err := l.work(ctx, w.Shards, w.Request)
		if err == nil {
			l.worked.Inc()
		}
		return b, err
	})
}

// StartWork runs do in the background for another node, which receives the result with AwaitWork.
func (svc *Service) StartWork(ctx context.Context, from *rpc.Wire, id uint64, do func(context.Context) ([]byte, error)) ([]byte, error) {
	return svc.local.startWork(ctx, from, id, 0, do)
}

// startWork runs do in the background, with the timeout left unless that is 0, and responds like resultOf.
func (l *server) startWork(ctx context.Context, from *rpc.Wire, id uint64, left time.Duration, do func(context.Context) ([]byte, error)) ([]byte, error) {
	x := &work{done: make(chan struct{})}
	if left > 0 {
		ctx, x.cancel = context.WithTimeout(ctx, left)
	} else {
		ctx, x.cancel = context.WithCancel(ctx)
	}
	x.idle = time.AfterFunc(workIdle, func() { l.works.end(id, from) })
	if err := l.works.add(ctx, id, from, x); err != nil {
		x.idle.Stop()
		x.cancel()
		return nil, err
	}
	go func() {
		defer close(x.done)
		if x.result, x.err = do(ctx); x.err != nil && ctx.Err() != nil {
			x.err = fmt.Errorf("%w: %w", errNoWork, x.err)
		}
	}()
	if from.Ended() {
		l.works.end(id, from)
		return nil, errNoWork
	}
	return l.resultOf(id, from, x)
}

// handleWorkPoll handles a poll for a result.
func (l *server) handleWorkPoll(from *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	id := d.Uvarint()
	if err := d.End(); err != nil {
		return nil, err
	}
	x, ok := l.works.get(id, from)
	if !ok {
		return nil, errNoWork
	}
	return l.resultOf(id, from, x)
}

// resultOf waits for up to workWait. It returns the result and discards the work, or reports that there is none
// yet.
func (l *server) resultOf(id uint64, from *rpc.Wire, x *work) ([]byte, error) {
	x.idle.Reset(workIdle)
	timer := time.NewTimer(workWait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return wire.PutBool(nil, false), nil
	case <-x.done:
	}
	l.works.end(id, from)
	if x.err != nil {
		return nil, x.err
	}
	return append(wire.PutBool(nil, true), x.result...), nil
}
