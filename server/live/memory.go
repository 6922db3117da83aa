package live

import (
	"context"
	"fmt"

	"github.com/strandline-db/strandline/server/live/frame"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// connBytes is the memory of an idle connection: mostly the stack of its reader.
const connBytes = 12 << 10

var errNoMemory = fmt.Errorf("%w: no memory is available for another live connection or subscription; retry later", model.ErrOverloaded)

// hold makes the connection a read of the budget. It is disconnected if that read is canceled.
func (c *conn) hold() error {
	ctx, read := c.s.opts.Budget.Hold(context.Background(), budget.Request{Client: c.client})
	c.read, c.unwatch = read, context.AfterFunc(ctx, c.kill)
	if !read.TryReserve(connBytes) {
		return errNoMemory
	}
	return nil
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
