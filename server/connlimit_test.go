package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// blockingAPI reports each request on started, and responds when done is closed.
type blockingAPI struct{ started, done chan struct{} }

func (b blockingAPI) Handle(*fasthttp.RequestCtx) {
	b.started <- struct{}{}
	<-b.done
}

func TestConnectionLimit(t *testing.T) {
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("tls=", secure), func(t *testing.T) { testConnectionLimit(t, secure) })
	}
}

func testConnectionLimit(t *testing.T, secure bool) {
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	defer log.Close()
	o := &Options{MaxConns: 4, Logger: slog.New(slog.NewTextHandler(log, nil))}
	if secure {
		writePair(t, filepath.Join(dir, "c.pem"), filepath.Join(dir, "k.pem"), 1)
		cert, err := LoadCertificate(filepath.Join(dir, "c.pem"), filepath.Join(dir, "k.pem"), nil, nil)
		require.NoError(t, err)
		o.TLS = cert.TLS()
	}
	s, err := newWithStubs(o)
	require.NoError(t, err)
	block := blockingAPI{make(chan struct{}), make(chan struct{})}
	release := sync.OnceFunc(func() { close(block.done) })
	s.mountStubs(respondOK, block.Handle)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go s.Serve(ln)
	t.Cleanup(func() { release(); require.NoError(t, s.Shutdown(context.Background())) })

	dial := func(text string) net.Conn {
		c, err := net.Dial("tcp", ln.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		require.NoError(t, c.SetDeadline(time.Now().Add(readTimeout-time.Second))) // before the server closes it anyway
		if text != "" {
			if secure {
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
			}
			_, err = io.WriteString(c, text)
			require.NoError(t, err)
		}
		return c
	}
	send := func(line string) net.Conn { return dial(line + " HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n") }
	status := func(c net.Conn) int {
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		require.NoError(t, err)
		return res.StatusCode
	}
	var busy []net.Conn
	startQuery := func() { busy = append(busy, send("GET /api/v1/query")); <-block.started }
	busyConns := func() int {
		s.conns.mu.Lock()
		defer s.conns.mu.Unlock()
		return len(s.conns.mu.conns) - s.conns.mu.idle.Len()
	}

	startQuery()
	used := send("GET /-/healthy")
	require.Equal(t, 200, status(used))
	require.Eventually(t, func() bool { return busyConns() == 1 }, time.Minute, time.Millisecond)
	for _, idle := range []net.Conn{used, dial(""), dial("GET /-/hea")} { // longest idle first
		startQuery()
		_, err := io.ReadAll(idle)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	require.Equal(t, 3.0, testutil.ToFloat64(s.metrics.limited.WithLabelValues("evicted")))

	// All connections are busy now.
	require.Equal(t, 200, status(send("GET /-/healthy")))
	require.Equal(t, 503, status(send("POST /api/v1/write")))
	require.Equal(t, 1.0, testutil.ToFloat64(s.metrics.limited.WithLabelValues("rejected")))
	release()
	for _, c := range busy {
		require.Equal(t, 200, status(c))
	}
	require.Eventually(t, func() bool { return busyConns() == 0 }, time.Minute, time.Millisecond)
	require.Equal(t, 200, status(send("POST /api/v1/write")))
	text, err := os.ReadFile(log.Name())
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(text), "limit=4 action="))
}

func TestReadsLeaveConnectionsForWrites(t *testing.T) {
	s := guarded(t, &Options{MaxConns: 8})
	conns := make([]net.Conn, 9)
	for i := range conns {
		conns[i] = &conn{}
		s.conns.setState(conns[i], fasthttp.StateIdle)
		require.Equal(t, i < 7, s.conns.begin(conns[i], false), i)
	}
	require.True(t, s.conns.begin(conns[7], true))
	s.conns.end(conns[0])
	require.False(t, s.conns.begin(conns[8], true))

	conns[0].(*conn).lingers.Store(true)
	s.conns.end(conns[0])
	require.True(t, s.conns.begin(conns[8], true), "a connection whose request was rejected is not busy")
}
