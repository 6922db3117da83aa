package ingest

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
)

func TestDisconnectStopsParsing(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	conn, err := ln.Accept()
	require.NoError(t, err)
	defer conn.Close()

	batches := 0
	s := &store{hook: func(ctx context.Context) {
		batches++
		_ = client.Close()
		<-ctx.Done()
		require.ErrorIs(t, ctx.Err(), context.Canceled)
	}}
	ctx := &fasthttp.RequestCtx{}
	ctx.Init2(conn, nil, false)
	ctx.Request.Header.SetMethod("POST")
	ctx.Request.SetRequestURI("/write")
	ctx.Request.SetBodyString(numbered(3*batchSamples, "m value=%d\n"))
	routingtest.Serve(ctx, newHandler(t, s, nil))
	require.Equal(t, 503, ctx.Response.StatusCode())
	require.Equal(t, 1, batches)
}
