package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	maxWorks = 256 // for other nodes at a time
)

// Work sets who works on what is asked of the shards here, by this node and by others.
func (n *Node) Work(f model.FragmentFunc) { n.local.worker.Store(&f) }

var _ model.ExtendedScatterer = (*clusterReader)(nil)

// Elsewhere implements model.Scatterer.
func (r *clusterReader) Elsewhere() bool {
	n := (*Node)(r)
	for s := range n.replicas.Len() {
		if !n.shards.Holds(s) {
			return true
		}
	}
	return false
}

// Extended implements model.ExtendedScatterer. It uses the hello responses that watchSettings receives.
func (r *clusterReader) Extended() bool {
	n := (*Node)(r)
	for _, name := range peers.Without(n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining), n.name) {
		if ok, _ := n.extendedFragments.Load(name); ok != true && n.peers.Reachable(name) {
			return false
		}
	}
	return true
}

// HasOlderNodes reports whether a node is known to run a release without extended requests.
func (r *clusterReader) HasOlderNodes() bool {
	n := (*Node)(r)
	return slices.ContainsFunc(n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining), func(name string) bool {
		extended, _ := n.extendedFragments.Load(name)
		return extended == false
	})
}

// Scatter implements model.Scatterer.
func (r *clusterReader) Scatter(ctx context.Context, request []byte) ([][]byte, error) {
	n := (*Node)(r)
	if len(request) > model.MaxExtendedFragmentRequest || len(request) > model.MaxFragmentRequest && !r.Extended() {
		return nil, fmt.Errorf("%w: the request is too large to send between nodes (%d bytes)", model.ErrLimit, len(request))
	}
	var answers [][]byte
	err := n.read(ctx, func(ctx context.Context, p *reading) (err error) {
		answers, err = p.scatter(ctx, request)
		return err
	})
	return answers, err
}

func (p *reading) scatter(ctx context.Context, request []byte) ([][]byte, error) {
	n := p.n
	var mu sync.Mutex
	var near, far [][]byte
	_, received := budget.Part(ctx)
	defer received.Close()
	err := p.strict().run(ctx, func(ctx context.Context, shards []int) error {
		near = nil // that of shards of which one has moved away
		if len(shards) == 0 {
			return nil
		}
		b, err := n.local.work(ctx, shards, request)
		if err == nil {
			near = [][]byte{b}
		}
		return err
	}, func(ctx context.Context, at synced, shards []int) error {
		b, err := n.workAt(ctx, at, shards, request)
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

// work has a request worked on over replicas here, which must still be ones when it
// is done.
func (l *localReads) work(ctx context.Context, shards []int, request []byte) ([]byte, error) {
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

// workAt has a request worked on at another node. As long as that takes the node says
// from time to time that it is still at it.
func (n *Node) workAt(ctx context.Context, at synced, shards []int, request []byte) ([]byte, error) {
	l, id := n.peers.Bulk(at.name), rand.Uint64()|1
	b, err := l.Call(ctx, rpc.KindWork, splitsOf(layoutOf(ctx)), wire.PutWork(&wire.WorkRequest{id, at.life, timeLeft(ctx), shards, request}))
	return awaitWork(ctx, l, id, b, err)
}

// awaitWork waits for the result of work that has been begun, and been answered for so far.
func awaitWork(ctx context.Context, l *rpc.Link, id uint64, b []byte, err error) ([]byte, error) {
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

// work is what another node has asked for.
type work struct {
	cancel context.CancelFunc
	idle   *time.Timer   // ends it
	done   chan struct{} // closed once there is a result
	result []byte
	err    error
}

// close ends the work and waits for it.
func (x *work) close() {
	x.idle.Stop()
	x.cancel()
	<-x.done
}

// answerWork begins to work for another node.
func (l *localReads) answerWork(ctx context.Context, from *rpc.Wire, data []byte) ([]byte, error) {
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

// startWork starts what is asked for under a number by a connection, and may take the time
// left, 0: any.
func (l *localReads) startWork(ctx context.Context, from *rpc.Wire, id uint64, left time.Duration, do func(context.Context) ([]byte, error)) ([]byte, error) {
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

// answerWorkPoll waits a little for a result.
func (l *localReads) answerWorkPoll(from *rpc.Wire, data []byte) ([]byte, error) {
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

// resultOf answers with a result, which goes with it, or says that there is none yet.
func (l *localReads) resultOf(id uint64, from *rpc.Wire, x *work) ([]byte, error) {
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
