package live

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/live/client"
	"github.com/strandline-db/strandline/server/live/frame"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestConnectionsAreCharged(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 256 << 10}) // one client can have 192 KiB
	f := newFixture(t, &Options{Budget: b})
	c := f.dial(PathLive, nil)
	subscribe := func(id int) *frame.Frame {
		c.send(fmt.Sprintf(`{"op":"subscribe","id":"%d","query":"m%s"}`, id, strings.Repeat(" ", 57<<10)))
		return c.next(frame.Ack, frame.Error)
	}
	for id := range 3 {
		require.Equal(t, frame.Ack, subscribe(id).Type)
	}
	require.Equal(t, "unavailable", subscribe(3).ErrorType)
	require.Equal(t, http.StatusServiceUnavailable, f.get(PathSSE+"?query=m", nil).StatusCode)

	c.send(`{"op":"unsubscribe","id":"0"}`)
	c.next(frame.Ack)
	require.Equal(t, frame.Ack, subscribe(3).Type)

	until(t, "the rejected connection is closed", func() bool { return len(b.Status().Reads) == 1 })
	b.Cancel(b.Status().Reads[0].ID, errNoMemory)
	until(t, "the connection is closed", func() bool { return len(b.Status().Reads) == 0 && f.idle() })
}

func TestClientResubscribesWhenMemoryIsFree(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 256 << 10})
	f := newFixture(t, &Options{Budget: b})
	_, rule := b.Hold(t.Context(), budget.Request{Class: budget.Rule})
	require.NoError(t, rule.Reserve(190<<10)) // leaves memory for the connection, but not for the subscription
	c, err := client.New([]string{"http://" + f.addr}, &client.Options{MinBackoff: time.Millisecond})
	require.NoError(t, err)
	defer c.Close()
	sub, err := c.Subscribe(client.Query{Expr: "vector(1)" + strings.Repeat(" ", 57<<10), Step: 100 * time.Millisecond})
	require.NoError(t, err)
	until(t, "the subscription is rejected twice", func() bool { return testutil.ToFloat64(f.metrics.frames[frame.Error]) >= 2 })
	rule.Close()
	u, err := sub.Next(t.Context())
	require.NoError(t, err)
	require.Len(t, u.Samples, 1)
}

func TestUnfinishedMessagesAreCharged(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 512 << 10}) // enough for one message
	f := newFixture(t, &Options{Budget: b})
	for range cap(f.freeMessages) {
		f.freeMessages <- struct{}{}
	}
	begin := func() *rawClient {
		c := f.dial(PathLive, nil)
		_, err := c.ws.NetConn().Write([]byte{textFrame, 0x80 | 100, 0, 0, 0, 0, '{'}) // 1 of 100 bytes
		require.NoError(t, err)
		return c
	}
	first := begin()
	until(t, "the message is charged", func() bool { return b.Status().Bytes > 128<<10 })
	begin().closed(1013)
	require.NoError(t, first.ws.Close())
	until(t, "the memory is released", func() bool { return b.Status().Bytes == 0 })
}
