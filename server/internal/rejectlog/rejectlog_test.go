package rejectlog

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

func TestRateLimit(t *testing.T) {
	var out strings.Builder
	l, now := New(slog.New(slog.NewTextHandler(&out, nil))), time.Unix(1700000000, 0)
	l.now = func() time.Time { return now }
	// fail returns the log of n requests, each from another port.
	fail := func(n int, host func(i int) byte, status int) string {
		out.Reset()
		for i := range n {
			var rc fasthttp.RequestCtx
			rc.Request.SetRequestURI("/write&p=secret?p=secret")
			rc.SetRemoteAddr(&net.TCPAddr{IP: net.IPv4(192, 0, 2, host(i)), Port: i})
			l.Log(&rc, status, "reason")
		}
		require.NotContains(t, out.String(), "secret")
		return out.String()
	}
	first, second := func(int) byte { return 1 }, func(int) byte { return 2 }

	require.Equal(t, burst, strings.Count(fail(100, first, 400), "code=400 err=reason path=/write remote=192.0.2.1:"))
	require.NotEmpty(t, fail(1, second, 400), "another sender")
	require.NotEmpty(t, fail(1, first, 413), "another status")
	now = now.Add(interval)
	require.Regexp(t, `^[^\n]* suppressed=95\n$`, fail(2, first, 400))
	require.LessOrEqual(t, strings.Count(fail(5000, func(i int) byte { return byte(i) }, 400), "\n"), buckets*burst)
}
