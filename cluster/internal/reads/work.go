package reads

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// This file runs tasks whose results another node polls for: the flushes of backups.

const maxWorks = 256 // maximum number of concurrent tasks for other nodes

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

// StartWork runs do in the background for another node, which receives the result with AwaitWork.
func (svc *Service) StartWork(ctx context.Context, from *rpc.Wire, id uint64, do func(context.Context) ([]byte, error)) ([]byte, error) {
	return svc.local.startWork(ctx, from, id, do)
}

// startWork runs do in the background, and responds like resultOf.
func (l *server) startWork(ctx context.Context, from *rpc.Wire, id uint64, do func(context.Context) ([]byte, error)) ([]byte, error) {
	x := &work{done: make(chan struct{})}
	ctx, x.cancel = context.WithCancel(ctx)
	x.idle = time.AfterFunc(workIdle, func() { l.works.end(id, from) })
	if err := l.works.add(ctx, id, from, x); err != nil {
		x.idle.Stop()
		x.cancel()
		return nil, err
	}
	go func() {
		defer close(x.done)
		x.result, x.err = do(ctx)
		if x.err != nil && ctx.Err() != nil {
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
