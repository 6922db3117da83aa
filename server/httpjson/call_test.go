package httpjson

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang/snappy"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// testCluster is the cluster of node n1. The node "down" never responds, and all others use mux.
type testCluster struct {
	mux   *CallMux
	mu    sync.Mutex
	query string // of the last request
	body  string // of the last response
}

func serving(handlers ...CallHandler) *testCluster { return &testCluster{mux: NewCallMux(handlers)} }

func (*testCluster) NodeName() string { return "n1" }

func (*testCluster) Members() map[string]bool {
	return map[string]bool{"n1": false, "n2": false, "down": false}
}

func (c *testCluster) AskNode(ctx context.Context, name, path, query string) (int, []byte, error) {
	if name == "down" {
		<-ctx.Done()
		return 0, nil, ctx.Err()
	}
	status, body := c.mux.Serve(context.Background(), path, query)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.query = query
	c.body = string(body)
	return status, body, nil
}

func (c *testCluster) AskMetadataLeader(ctx context.Context, path, query string) (int, []byte, error) {
	return c.AskNode(ctx, "n2", path, query)
}

func checkEncoding[Q, R any](t *testing.T, call Call[Q, R], query Q, response R, wireQuery, wireBody string) {
	t.Helper()
	c := serving(call.Handle(func(_ context.Context, received Q) (R, error) {
		require.Equal(t, query, received, "decoded query")
		return response, nil
	}))
	got, err := call.OnLeader(t.Context(), c, query)
	require.NoError(t, err)
	require.Equal(t, response, got, "decoded response")
	require.Equal(t, wireQuery, c.query, "query on the wire")
	require.Equal(t, wireBody, c.body, "body on the wire")
}

func TestCallEncodings(t *testing.T) {
	type query struct{ Pool string }
	checkEncoding(t, Call[query, []int]{}, query{"a"}, []int{1}, `{"Pool":"a"}`, `[1]`)
	checkEncoding(t, Call[NoQuery, string]{}, NoQuery{}, "n1", ``, `"n1"`)
	checkEncoding(t, Call[string, []byte]{}, "a=b", []byte("{ }"), `a=b`, `{ }`)
	checkEncoding(t, Call[int, *query]{Compressed: true}, 7, nil, `7`, string(snappy.Encode(nil, []byte("null"))))
}

func TestCallStatuses(t *testing.T) {
	call := Call[int, int]{Path: "/p"}
	overloaded := fmt.Errorf("%w: busy", model.ErrOverloaded)
	for cause, want := range map[error]StatusError{
		errors.New("broken"):      {500, "broken"},
		overloaded:                {503, overloaded.Error()},
		&StatusError{409, "mine"}: {409, "mine"},
	} {
		c := serving(call.Handle(func(context.Context, int) (int, error) { return 0, cause }))
		_, err := call.OnLeader(t.Context(), c, 0)
		require.Equal(t, &want, err, "error of the caller for the handler's error %q", cause)
	}

	mux := NewCallMux([]CallHandler{call.Handle(nil)})
	status, _ := mux.Serve(t.Context(), "/p", "{")
	require.Equal(t, 400, status, "status of an invalid query")
	status, _ = mux.Serve(t.Context(), "/other", "0")
	require.Equal(t, 404, status, "status of an unknown path")
	require.Panics(t, func() { serving(call.Handle(nil), call.Handle(nil)) }, "duplicate path")
}

func TestCallOnOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call := Call[NoQuery, int]{Timeout: time.Second}
		c := serving(call.Handle(func(context.Context, NoQuery) (int, error) { return 7, nil }))
		responses, errs := call.OnOthers(t.Context(), c, NoQuery{})
		require.Equal(t, map[string]int{"n2": 7}, responses, "responses in a cluster")
		require.Equal(t, map[string]error{"down": context.DeadlineExceeded}, errs, "errors in a cluster")

		responses, errs = call.OnOthers(t.Context(), topology.Standalone{}, NoQuery{})
		require.Equal(t, map[string]int{}, responses, "responses in standalone mode")
		require.Empty(t, errs, "errors in standalone mode")
	})
}

// fixedPeers responds with its elements, and reports that node n9 has failed.
type fixedPeers [][]byte

func (p fixedPeers) AskPeers(context.Context, string, string) ([][]byte, []string) {
	return p, []string{"n9"}
}

func TestCallOnPeersKeepsValidResponses(t *testing.T) {
	peers := fixedPeers{[]byte("{"), []byte("7")}
	responses, failed, err := Call[NoQuery, int]{}.OnPeers(t.Context(), peers, NoQuery{})
	require.Error(t, err, "decoding error of the first response")
	require.Equal(t, []int{7}, responses, "valid responses")
	require.Equal(t, []string{"n9"}, failed, "failed nodes")
}

func TestCallChargesResponse(t *testing.T) {
	text := strings.Repeat("x", 998) // 1000 bytes of JSON
	for call, want := range map[Call[NoQuery, string]]int64{
		{Compressed: true}:                   0,
		{MemoryPerByte: 3}:                   3000,
		{MemoryPerByte: 1, Compressed: true}: 1000,
	} {
		c := serving(call.Handle(func(context.Context, NoQuery) (string, error) { return text, nil }))
		ctx, read := budget.New(budget.Options{Bytes: 1 << 20}).Hold(t.Context(), budget.Request{})
		_, err := call.OnLeader(ctx, c, NoQuery{})
		require.NoError(t, err)
		require.Equal(t, want, read.Bytes(), "memory charged by %+v", call)
		read.Close()
	}
}

func TestSharedCalls(t *testing.T) {
	for first, want := range map[error]int32{nil: 1, context.Canceled: 10} {
		synctest.Test(t, func(t *testing.T) {
			var served, failures atomic.Int32
			call := Call[int, int]{}
			c := serving(call.Handle(func(context.Context, int) (int, error) {
				time.Sleep(time.Second)
				if served.Add(1) == 1 {
					return 0, first
				}
				return 0, nil
			}).Shared())
			var wg sync.WaitGroup
			for range 10 {
				wg.Go(func() {
					if _, err := call.OnLeader(t.Context(), c, 0); err != nil {
						failures.Add(1)
					}
				})
			}
			wg.Wait()
			require.Equal(t, want, served.Load(), "executions if the first returns %v", first)
			require.LessOrEqual(t, failures.Load(), int32(1), "failed calls")
		})
	}
}

func FuzzCallResponse(f *testing.F) {
	f.Add(snappy.Encode(nil, []byte(`{"a": [1]}`)))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0x0f})
	call := Call[NoQuery, map[string][]int]{Compressed: true, MemoryPerByte: 1}
	memory := budget.New(budget.Options{Bytes: 1 << 20})
	f.Fuzz(func(t *testing.T, body []byte) {
		ctx, read := memory.Hold(t.Context(), budget.Request{})
		defer read.Close()
		responses, _, err := call.OnPeers(ctx, fixedPeers{body}, NoQuery{})
		require.Equal(t, err == nil, len(responses) == 1, "a body yields either a response or an error")
	})
}
