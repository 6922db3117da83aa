package reads

import (
	"context"
	"fmt"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// handles holds the objects of one kind that other nodes have opened, by ID. Each can be used only on the
// connection that opened it, and is closed with that connection.
type handles[T any] struct {
	what  string // the kind, for error messages
	limit int
	close func(T)
	mu    struct {
		sync.Mutex
		open map[uint64]handle[T]
	}
}

type handle[T any] struct {
	owner *rpc.Wire
	value T
}

func newHandles[T any](what string, most int, end func(T)) *handles[T] {
	o := &handles[T]{what: what, limit: most, close: end}
	o.mu.open = map[uint64]handle[T]{}
	return o
}

// add fails with model.ErrOverloaded, or if the number is 0 or in use. Rules can exceed the limit by a quarter.
func (o *handles[T]) add(ctx context.Context, id uint64, owner *rpc.Wire, x T) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := len(o.mu.open); n >= o.limit && !rpc.IsRule(ctx) || n >= o.limit+o.limit/4 {
		return fmt.Errorf("%w: this node has reached its limit of %d open %s for other nodes", model.ErrOverloaded, o.limit, o.what)
	}
	if _, used := o.mu.open[id]; id == 0 || used {
		return rpc.ErrMessage
	}
	o.mu.open[id] = handle[T]{owner, x}
	return nil
}

func (o *handles[T]) get(id uint64, owner *rpc.Wire) (x T, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if p := o.mu.open[id]; p.owner == owner {
		return p.value, owner != nil
	}
	return x, false
}

// end closes one handle of a connection, or all of them if id is 0.
func (o *handles[T]) end(id uint64, owner *rpc.Wire) {
	o.mu.Lock()
	var ended []T
	for k, p := range o.mu.open {
		if p.owner == owner && (id == 0 || id == k) {
			ended = append(ended, p.value)
			delete(o.mu.open, k)
		}
	}
	o.mu.Unlock()
	for _, x := range ended {
		o.close(x)
	}
}

// handleEnd closes the handle that a request names, in the background.
func (o *handles[T]) handleEnd(owner *rpc.Wire, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	if id := d.Uvarint(); id != 0 {
		go o.end(id, owner)
	}
	return nil, d.End()
}

func (o *handles[T]) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.mu.open)
}
