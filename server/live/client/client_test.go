package client

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/valyala/fasthttp"

	qlive "github.com/strandline-db/strandline/query/live"
)

func TestProxyWithoutWebSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, qlive.Options{}, 0)
		server := n.setServer(nil)
		n.setServer(&fasthttp.Server{Handler: func(rc *fasthttp.RequestCtx) {
			rc.Request.Header.Del("Upgrade")
			server.Handler(rc)
		}})

		sub, err := n.connect(nil).Subscribe(Query{Expr: "up"})
		if err == nil {
			_, err = sub.Next(t.Context())
		}
		if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "configure it to forward WebSockets") {
			t.Fatalf("got %v", err)
		}
	})
}
