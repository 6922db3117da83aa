package server

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestIdleDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		pause    time.Duration
		bytes    int
		timeouts bool
	}{
		"steady":                  {time.Second, 100 << 10, false},
		"bursts":                  {25 * time.Second, 64 << 10, false},
		"at the minimum rate":     {time.Second, minTransferRate, false},
		"below the minimum rate":  {time.Second, minTransferRate / 2, true},
		"one byte before timeout": {29 * time.Second, 1, true},
		"stall between bursts":    {31 * time.Second, 10 << 20, true},
	} {
		d, timedOut := idleDeadline{timeout: readTimeout}, false
		for range 1000 {
			timedOut = timedOut || c.pause > d.left()
			d.record(c.pause, c.bytes)
		}
		require.Equal(t, c.timeouts, timedOut, name)
	}
}

// TestBodyDeadlineIsRenewed checks that a body is not read under the deadline of the headers.
func TestBodyDeadlineIsRenewed(t *testing.T) {
	s := guarded(t, &Options{})
	client, server := net.Pipe()
	c := &expiringConn{Conn: server}
	served := make(chan error, 1)
	go func() { served <- s.http.ServeConn(c) }()
	go func() {
		for _, part := range []string{"POST /api/v1/write HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer write\r\nConnection: close\r\nContent-Length: 5\r\n\r\na", "bc", "de"} {
			_, _ = io.WriteString(client, part) // A failure shows in the response.
		}
	}()
	res, text, err := answerOn(client)
	require.NoError(t, err)
	require.Equal(t, 200, res.StatusCode, text)
	require.Equal(t, "5", text)
	require.NoError(t, <-served)
}

// expiringConn simulates a slow client: each read uses up the current deadline.
type expiringConn struct{ net.Conn }

func (c *expiringConn) Read(b []byte) (int, error) {
	defer func() { _ = c.SetReadDeadline(time.Unix(1, 0)) }()
	return c.Conn.Read(b)
}

func TestResponseDeadline(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	client := dial(t, ln.Addr().String())
	accepted, err := ln.Accept()
	require.NoError(t, err)
	defer accepted.Close()
	c := newRetryListener(ln, &Options{}, nil).wrap(accepted).(*conn)

	// Each write gets a new deadline, however long the response has been running.
	require.NoError(t, accepted.SetWriteDeadline(time.Unix(1, 0)))
	_, err = c.Write([]byte("x"))
	require.NoError(t, err)
	_, err = client.Read(make([]byte, 1))
	require.NoError(t, err)

	// A client that stops reading is timed out.
	c.writes.timeout = time.Millisecond
	for chunk := make([]byte, 1<<20); err == nil; {
		_, err = c.Write(chunk)
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}
