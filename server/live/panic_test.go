package live

import (
	"context"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/strandline-db/strandline/shard/model"
)

func TestPanicClosesOnlyItsConnection(t *testing.T) {
	f := newFixture(t, &Options{Node: syncingNode(func(context.Context, model.Applied) error { panic("in a request") })})
	c := f.dial(PathLive, nil)
	c.send(`{"op":"subscribe","id":"a","query":"m","applied":"0:7"}`)
	c.closed(websocket.CloseInternalServerErr)
	c = f.dial(PathLive, nil)
	c.send(`{"op":"subscribe","id":"a","query":"m"}`)
	c.expect("ack subscribe a")
}
