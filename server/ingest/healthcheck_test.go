package ingest

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query/querytest"
)

func TestOnlyVectorGets200ForGET(t *testing.T) {
	h, err := New(querytest.New(), nil)
	require.NoError(t, err)
	for agent, status := range map[string]int{"Vector/0.50.0 (x86_64-unknown-linux-gnu)": 200, "Prometheus/3.16.0": 405} {
		var ctx fasthttp.RequestCtx
		ctx.Request.Header.SetUserAgent(agent)
		h.Handle(&ctx)
		require.Equal(t, status, ctx.Response.StatusCode(), agent)
	}
}
