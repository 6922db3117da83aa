package reads

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// Nodes learn of a split at different times. A read therefore has one layout, and every replica verifies
// that it has exactly the series of its shard in that layout. A replica that is behind is not used. A
// replica that is ahead fails the read with engine.ErrSplit, which proves that there is one more shard, and
// the read starts over.
//
// Requests carry the number of splits in rpc.Message.Group, which is 0 in versions without splits.

type layoutKey struct{}

// layoutOf returns the layout of the read that a context belongs to.
func layoutOf(ctx context.Context) model.Layout {
	l, _ := ctx.Value(layoutKey{}).(model.Layout)
	return l
}

func splitsOf(l model.Layout) uint64 { return uint64(l.Shards - l.Base) }

// read calls fn with the read that ctx belongs to, and with a new one after each split that interferes or
// after errBypassFailed. fn must release what it has selected if it fails with one of these.
func (svc *Service) read(ctx context.Context, fn func(context.Context, *Read) error) error {
	first, err := svc.ReadOf(ctx)
	for p := first; err == nil; {
		err = fn(context.WithValue(ctx, layoutKey{}, p.layout), p)
		if errors.Is(err, errBypassFailed) {
			p, err = p.renew(ctx)
			continue
		}
		if !errors.Is(err, engine.ErrSplit) {
			first.takeWarnings(p)
			break
		}
		if err = svc.opts.Replicas.Grow(p.layout.Shards + 1); err == nil {
			p, err = p.renew(ctx)
		}
	}
	return err
}

// renew returns a read with the same requirements and the current layout.
func (p *Read) renew(ctx context.Context) (*Read, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, p.svc.opts.CommitTimeout)
	defer cancel()
	p.noteFailover()
	next := &Read{svc: p.svc, wanted: p.wanted, age: p.age}
	age, err := next.sync(ctx)
	next.noteAge(age)
	next.bypassed = nil // A node that is reachable but fails every read must not cause endless retries.
	return next, err
}

func (p *Read) takeWarnings(from *Read) {
	if from == p {
		return
	}
	from.mu.Lock()
	defer from.mu.Unlock()
	for _, text := range from.mu.warnings {
		p.Warn(text)
	}
}

// serveRead runs another node's read request in the background, with that node's layout.
func (svc *Service) serveRead(ctx context.Context, m *rpc.Message, respond func([]byte, error), serve func(context.Context) ([]byte, error)) {
	go func() {
		l := svc.opts.Replicas.Layout()
		if m.Group > placement.MaxShards {
			respond(nil, rpc.ErrMessage)
			return
		}
		// Adding shards cannot be undone, so the request alone is not enough evidence of a split.
		if l.Shards = l.Base + int(m.Group); l.Shards > svc.opts.Replicas.Len() && l.Shards > svc.opts.Replicas.SplitStatus().Target {
			respond(nil, fmt.Errorf("%w: this node does not know of a split into %d shards", model.ErrUnavailable, l.Shards))
			return
		}
		if err := svc.opts.Replicas.Grow(l.Shards); err != nil {
			respond(nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err))
			return
		}
		svc.opts.Locator.AwaitSplit(ctx)
		withFailover(respond)(serve(context.WithValue(ctx, layoutKey{}, l)))
	}()
}
