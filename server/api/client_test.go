package api_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/quota"
)

func TestActiveQueryNamesItsToken(t *testing.T) {
	s := &stuck{querytest.New(), make(chan struct{}, 1), make(chan error, 1)}
	e, err := query.New(s, nil)
	require.NoError(t, err)
	a := api.New(s, e, &api.Options{})
	var rc, kill fasthttp.RequestCtx
	rc.Request.SetRequestURI("/api/v1/query?query=up")
	new(quota.Quotas).Attach(&rc, &quota.Caller{Name: "r1"})
	done := make(chan bool)
	go func() { done <- serve(&rc, a) }()
	<-s.entered
	active := e.Active()[0]
	kill.Request.Header.SetMethod("POST")
	kill.Request.SetRequestURI(fmt.Sprintf("/api/v1/admin/kill_query?id=%016x", active.ID))
	serve(&kill, a)
	<-done
	require.Equal(t, "r1", active.Client)
}
