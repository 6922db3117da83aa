package live

import (
	"context"
	"fmt"

	"github.com/strandline-db/strandline/server/live/frame"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	connBytes    = 12 << 10 // an idle connection: mostly the stack of its reader
	tlsBytes     = 48 << 10 // its TLS state and buffers
	inflateBytes = 80 << 10 // the decompressor of a message
)

var errNoMemory = fmt.Errorf("%w: no memory is available for another live connection or subscription; retry later", model.ErrOverloaded)

// hold makes the connection a read of the budget. It is disconnected if that read is canceled.
func (c *conn) hold(secure bool) error {
	ctx, read := c.s.opts.Budget.Hold(context.Background(), budget.Request{Client: c.client})
	c.read, c.unwatch = read, context.AfterFunc(ctx, c.kill)
	if !read.TryReserve(connBytes) || secure && !read.TryReserve(tlsBytes) {
		return errNoMemory
	}
	return nil
}

// beginMessage reserves the memory for receiving a message, which the client may never finish. A few
// messages are free, so that a client without memory can still unsubscribe.
func (c *conn) beginMessage() (end func(), ok bool) {
	select {
	case c.s.freeMessages <- struct{}{}:
		return func() { <-c.s.freeMessages }, true
	default:
		size := int64(2*c.s.opts.MaxMessage + inflateBytes)
		return func() { c.read.Release(size) }, c.read.TryReserve(size)
	}
}

// subBytes returns the memory of a subscription, excluding the evaluation that it shares with others.
func subBytes(want *frame.Sub) int64 { return int64(640 + 2*len(want.ID) + len(want.Query)) }

// closeSubs closes subscriptions that the connection no longer lists.
func (c *conn) closeSubs(subs []*sub) {
	for _, s := range subs {
		s.feed.Close()
		c.read.Release(subBytes(&s.want))
	}
	c.s.metrics.subscriptions.Sub(float64(len(subs)))
}

// unsent returns the memory that is retained until the client reads.
func (c *conn) unsent() int64 {
	n := int64(c.out.pending() + maxQueued)
	for _, s := range c.list() {
		n += s.feed.Unsent()
	}
	return n
}
