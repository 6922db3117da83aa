package cluster

import (
	"context"
	"fmt"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// peerHandles are things of one kind that other nodes have open here, by number. Each belongs
// to a connection, which alone can use it, and ends with it.
type peerHandles[T any] struct {
	what  string // in errors
	most  int
	close func(T)
	mu    struct {
		sync.Mutex
		open map[uint64]ofPeer[T]
	}
}

type ofPeer[T any] struct {
	owner *rpc.Wire
	thing T
}

func newPeerHandles[T any](what string, most int, end func(T)) *peerHandles[T] {
	o := &peerHandles[T]{what: what, most: most, close: end}
	o.mu.open = map[uint64]ofPeer[T]{}
	return o
}

// add fails with model.ErrOverloaded, or if the number is 0 or in use. Rules can exceed the limit by a quarter.
func (o *peerHandles[T]) add(ctx context.Context, id uint64, owner *rpc.Wire, x T) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := len(o.mu.open); n >= o.most && !rpc.IsRule(ctx) || n >= o.most+o.most/4 {
		return fmt.Errorf("%w: this node has reached its limit of %d open %s for other nodes", model.ErrOverloaded, o.most, o.what)
	}
	if _, used := o.mu.open[id]; id == 0 || used {
		return rpc.ErrMessage
	}
	o.mu.open[id] = ofPeer[T]{owner, x}
	return nil
}

func (o *peerHandles[T]) get(id uint64, owner *rpc.Wire) (x T, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if p := o.mu.open[id]; p.owner == owner {
		return p.thing, owner != nil
	}
	return x, false
}

// end closes one of a connection's, or with id 0 all.
func (o *peerHandles[T]) end(id uint64, owner *rpc.Wire) {
	o.mu.Lock()
	var ended []T
	for k, p := range o.mu.open {
		if p.owner == owner && (id == 0 || id == k) {
			ended = append(ended, p.thing)
			delete(o.mu.open, k)
		}
	}
	o.mu.Unlock()
	for _, x := range ended {
		o.close(x)
	}
}

// answerEnd begins to end what a message names.
func (o *peerHandles[T]) answerEnd(owner *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	if id := d.Uvarint(); id != 0 {
		go o.end(id, owner)
	}
	return nil, d.End()
}

func (o *peerHandles[T]) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.mu.open)
}
