package server

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"
)

//tier:long
func TestIdleConnectionsKeepLittleMemory(t *testing.T) {
	const conns = 50
	form := strings.Repeat("a&", 4000)
	for name, request := range map[string]string{
		"response":   "GET /api/v1/query HTTP/1.1\r\nHost: x\r\n\r\n",
		"headers":    "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n" + strings.Repeat("a:b\r\n", 3000) + "\r\n",
		"cookies":    "GET /api/v1/query HTTP/1.1\r\nHost: x\r\nCookie: a=" + strings.Repeat("x", 500_000) + "\r\n\r\n",
		"parameters": "GET /api/v1/query?" + form[:4000] + " HTTP/1.1\r\nHost: x\r\n\r\n",
		"form":       "POST /api/v1/query HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 8000\r\n\r\n" + form,
	} {
		t.Run(name, func(t *testing.T) {
			addr := listening(t, serverWithBudget(t, nil, func(rc *fasthttp.RequestCtx) {
				rc.SetBody(make([]byte, 50<<10+rc.QueryArgs().Len()+rc.PostArgs().Len()))
			}))
			heap() // empties the pools, together with the next call
			before := heap()
			for range conns {
				c := dial(t, addr)
				_, err := io.WriteString(c, request)
				require.NoError(t, err)
				res, _, err := answerOn(c)
				require.NoError(t, err)
				require.Equal(t, 200, res.StatusCode)
				require.False(t, res.Close)
			}
			require.Eventually(t, func() bool { return heap()-before < conns*32<<10 }, 20*time.Second, 10*time.Millisecond)
		})
	}
}

func TestWritesKeepTheirBuffers(t *testing.T) {
	var dropped bool
	s := serverWithBudget(t, nil, nil)
	s.http.Handler = func(rc *fasthttp.RequestCtx) { s.handle(rc); dropped = rc.UserValue((*requestBuffers)(nil)) != nil }
	client, server := net.Pipe()
	go func() {
		defer client.Close()
		fmt.Fprint(client, "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nContent-Encoding: snappy\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx")
		_, _ = io.ReadAll(client)
	}()
	dropped = true
	require.NoError(t, s.http.ServeConn(server))
	require.False(t, dropped)
}

func TestReadsLeaveBodyMemoryToWrites(t *testing.T) {
	const size = 512 << 10
	body := strings.Repeat("x", size)
	for name, partial := range map[string]string{
		"body": fmt.Sprintf("POST /api/v1/query HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer read\r\nContent-Length: %d\r\n\r\n%s", size, body[1:]),
		"URL":  "GET /api/v1/query?" + body[:size/4*3],
	} {
		t.Run(name, func(t *testing.T) {
			pool := semaphore.NewWeighted(4 * size)
			addr := listening(t, guarded(t, &Options{MaxBody: size, Memory: pool, WriteReserve: 2 * size}))
			rejected := make(chan struct{}, 8)
			for range cap(rejected) {
				c := dial(t, addr)
				go func() {
					_, _ = io.WriteString(c, partial) // The server may reject it early.
					_, _, _ = answerOn(c)
					rejected <- struct{}{}
				}()
			}
			for range cap(rejected) - 2 { // half of the pool holds two
				select {
				case <-rejected:
				case <-time.After(readTimeout / 2):
					t.Fatal("reads hold more than half of the pool")
				}
			}
			for _, r := range [][3]string{{"write", "write", body}, {"query", "read", "query=up"}} {
				c := dial(t, addr)
				fmt.Fprintf(c, "POST /api/v1/%s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s", r[0], r[1], len(r[2]), r[2])
				res, text, err := answerOn(c)
				require.NoError(t, err)
				require.Equal(t, 200, res.StatusCode, text)
			}
		})
	}
}

func TestSlowUploadsLeaveBodyMemoryToOthers(t *testing.T) {
	const size, sent = 512 << 10, 300 << 10
	body := strings.Repeat("x", size)
	head := fmt.Sprintf("POST /api/v1/write HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer write\r\nContent-Length: %d\r\n\r\n", size)
	s := guarded(t, &Options{MaxBody: size, Memory: semaphore.NewWeighted(2 * size), SlowBodyBytes: size / 2 * 3})
	addr := listening(t, s)
	codes, finish := make(chan int, 2), make(chan struct{})
	for range cap(codes) { // Together they would hold all memory.
		c := dial(t, addr)
		go func() {
			_, err := io.WriteString(c, head+body[:sent])
			for n := sent; err == nil && n < size; n++ {
				select {
				case <-time.After(10 * time.Millisecond):
					_, err = io.WriteString(c, "x")
				case <-finish:
					_, _ = io.WriteString(c, body[n:]) // It may have been rejected.
					return
				}
			}
		}()
		go func() {
			code := 0
			if res, _, err := answerOn(c); err == nil {
				code = res.StatusCode
			}
			codes <- code
		}()
	}
	require.Equal(t, 503, <-codes)
	require.NoError(t, s.o.Memory.Acquire(t.Context(), size), "the memory of the rejected upload is free")
	close(finish)
	require.Equal(t, 200, <-codes)
	require.True(t, s.slowBodies.TryAcquire(size/2*3))
}
