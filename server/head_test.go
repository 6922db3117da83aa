package server

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"
)

// mirror responds with the path, the query, the body and the cookie named last of a request.
func mirror(ctx *fasthttp.RequestCtx) {
	fmt.Fprintf(ctx, "%s?%s %d %s %s", ctx.Path(), ctx.URI().QueryString(), ctx.QueryArgs().Len(), ctx.PostBody(), ctx.Request.Header.Cookie("last"))
}

// TestLongHeads requires that long URLs and headers arrive intact, whatever precedes and follows them on the connection,
// and that their memory is released.
func TestLongHeads(t *testing.T) {
	const all = 16 << 20
	room := semaphore.NewWeighted(all)
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "c.pem"), filepath.Join(dir, "k.pem")
	writePair(t, certFile, keyFile, 1)
	cert, err := LoadCertificate(certFile, keyFile, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, secure := range []bool{false, true} {
		o := &Options{Memory: room}
		if secure {
			o.TLS = cert.TLS()
		}
		s, err := newWithStubs(o)
		if err != nil {
			t.Fatal(err)
		}
		s.mountStubs(respondOK, mirror)
		c := dial(t, listening(t, s))
		if secure {
			c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
		}
		in := bufio.NewReader(c)
		expect := func(method, want string) {
			res, err := http.ReadResponse(in, &http.Request{Method: method})
			require.NoError(t, err)
			text, err := io.ReadAll(res.Body)
			require.NoError(t, err)
			require.True(t, string(text) == want, "got %d %.200s, %d bytes", res.StatusCode, text, len(text))
		}

		sizes := [][2]int{{1, 1}, {5000, 10_000}, {15_000, 10_000}, {1, 17_000}, {17_000, 1}, {300, 100_000}, {maxURL - 100, maxHeaders - 100}}
		for _, size := range sizes {
			target := "/api/v1/labels?match[]=" + strings.Repeat("x", size[0]) + "&b=y"
			headers := "Host: x\r\nCookie: a=" + strings.Repeat("?", size[1]) + "; last=z\r\n"

			// The second request is pipelined, so it can arrive with the end of the first.
			go fmt.Fprintf(c, "POST %s HTTP/1.1\r\n%sContent-Length: 3\r\n\r\nabcGET /api/v1/labels?c=d HTTP/1.1\r\nHost: x\r\n\r\n", target, headers)
			expect("POST", target+" 2 abc z")
			expect("GET", "/api/v1/labels?c=d 1  ")

			go fmt.Fprintf(c, "HEAD /-/healthy HTTP/1.1\r\n%s\r\n", headers)
			expect("HEAD", "")

			go fmt.Fprintf(c, "POST %s HTTP/1.1\r\n%sTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n", target, headers)
			expect("POST", target+" 2 abc z")
		}
	}
	require.True(t, room.TryAcquire(all), "all memory is released")
}

// TestBodyOfPipelinedRequest requires that a body is not mistaken for a head if its own head needed no read.
func TestBodyOfPipelinedRequest(t *testing.T) {
	s, err := newWithStubs(nil)
	require.NoError(t, err)
	s.mountStubs(respondOK, mirror)
	client, server := net.Pipe() // Each write is one read.
	defer client.Close()
	go s.http.ServeConn(newRetryListener(nil, &s.o, s.longHeads).wrap(server))

	body := "GET /?" + strings.Repeat("x", 2*headBuffer) + " HTTP/1.1\r\nHost: x\r\n\r\n"
	go func() {
		fmt.Fprintf(client, "GET /api/v1/labels HTTP/1.1\r\nHost: x\r\n\r\nPOST /api/v1/labels HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", len(body))
		fmt.Fprint(client, body)
	}()

	in := bufio.NewReader(client)
	for _, want := range []string{"", body} {
		res, err := http.ReadResponse(in, nil)
		require.NoError(t, err)
		text, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		require.Equal(t, "/api/v1/labels? 0 "+want+" ", string(text))
	}
}

// TestCredentialsAfterLongHeaders requires that authorization, which precedes the body, sees all headers.
func TestCredentialsAfterLongHeaders(t *testing.T) {
	addr := listening(t, guarded(t, &Options{}))
	for token, code := range map[string]int{"write": 200, "read": 403, "wrong": 401} {
		c := dial(t, addr)
		go fmt.Fprintf(c, "POST /api/v1/write HTTP/1.1\r\nCookie: a=%s\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: 1\r\n\r\nx", strings.Repeat("x", 50_000), token)
		res, text, err := answerOn(c)
		require.NoError(t, err)
		require.Equal(t, code, res.StatusCode, text)
	}
}

// TestLimitsOfHeads sends each request on a new connection, and after another request.
func TestLimitsOfHeads(t *testing.T) {
	const all = 16 << 20
	memory := semaphore.NewWeighted(all)
	open := listening(t, guarded(t, &Options{Memory: memory}))
	busy := listening(t, guarded(t, &Options{Memory: semaphore.NewWeighted(1)}))
	long := strings.Repeat("x", headBuffer)

	for _, c := range []struct {
		addr, path, header string
		code               int
		text               string
	}{
		{open, "/api/v1/labels?" + strings.Repeat("x", maxURL), "", 414, `"the URL is longer than 1048576 bytes`},
		{open, "/api/v1/labels?" + strings.Repeat("&", maxParameters), "", 400, `"a request must have at most 10000 parameters`},
		{open, "/api/v1/label/" + long, "", 414, "16384 bytes"},
		{open, "/api/v1/labels", strings.Repeat("x", maxHeaders), 431, "1048576 bytes"},
		{open, "/api/v1/labels", strings.Repeat("\r\na:b", maxParameters), 431, "10000 headers and cookies"},
		{open, "/api/v1/labels", "\r\nCookie: " + strings.Repeat("a;", maxParameters), 431, "10000 headers and cookies"},
		{open, "/api/v1/labels", long + "\r\nContent-Length: 1\r\nContent-Length: 2", 400, "malformed"},
		{busy, "/api/v1/labels?" + long, "", 503, `"memory limit`},
		{busy, "/api/v1/labels", long, 503, `"memory limit`},
	} {
		for _, isReused := range []bool{false, true} {
			conn := dial(t, c.addr)
			if isReused {
				fmt.Fprint(conn, "GET /-/healthy HTTP/1.1\r\nHost: x\r\n\r\n")
				_, _, err := answerOn(conn)
				require.NoError(t, err)
			}

			go fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer read\r\nX-A: %s\r\n\r\n", c.path, c.header)
			res, text, err := answerOn(conn)
			require.NoError(t, err, c.text)
			require.Equal(t, c.code, res.StatusCode, text)
			require.Contains(t, text, c.text)

			if c.addr == open { // The client has not closed the connection yet.
				require.True(t, memory.TryAcquire(all), "a rejected head holds no memory")
				memory.Release(all)
			}
		}
	}
}

// TestHeadInPieces requires the same head and body, however a request is split into reads.
func TestHeadInPieces(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	heads := &longHeads{memory: semaphore.NewWeighted(1 << 20)}
	for i := range 400 {
		target := "/p?" + strings.Repeat("q", random.IntN(headBuffer))
		head := "GET " + target + " HTTP/1.1\r\nHost: x\r\nX: "
		size := random.IntN(2 * headBuffer)
		if i%2 == 0 { // The head ends near the end of the buffer.
			size = max(0, headBuffer-len(head)-random.IntN(8))
		}
		value := strings.Repeat("v", size)
		body := strings.Repeat("b\r\n\r\n", random.IntN(headBuffer/2))

		c := &conn{Conn: pieces{text: strings.NewReader(head + value + "\r\n\r\n" + body), random: random}, head: headReader{heads: heads}}
		c.head.begin()
		in := bufio.NewReaderSize(c, headBuffer)
		var h fasthttp.RequestHeader
		require.NoError(t, h.Read(in))
		heads.restore(&h)
		rest, err := io.ReadAll(in)
		require.NoError(t, err)
		c.head.release()

		require.Equal(t, []string{target, "x", value, body}, []string{string(h.RequestURI()), string(h.Host()), string(h.Peek("X")), string(rest)})
	}
}

// pieces is a connection on which each read returns a random number of bytes.
type pieces struct {
	net.Conn
	text   io.Reader
	random *rand.Rand
}

func (p pieces) Read(b []byte) (int, error) { return p.text.Read(b[:1+p.random.IntN(len(b))]) }

func (pieces) SetReadDeadline(time.Time) error { return nil }

// BenchmarkIdleConnections reports the memory of an idle connection, with and without an earlier long URL.
func BenchmarkIdleConnections(b *testing.B) {
	for _, n := range []int{0, 1 << 19} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s, err := newWithStubs(nil)
			if err != nil {
				b.Fatal(err)
			}
			s.mountStubs(respondOK, mirror)
			addr := listening(b, s)
			before := heap()
			conns := make([]net.Conn, b.N)
			for i := range conns {
				if conns[i], err = net.Dial("tcp", addr); err != nil {
					b.Fatal(err)
				}
				defer conns[i].Close()
				if _, err := fmt.Fprintf(conns[i], "GET /api/v1/labels?%s HTTP/1.1\r\nHost: x\r\n\r\n", strings.Repeat("x", n)); err != nil {
					b.Fatal(err)
				}
				if _, _, err := answerOn(conns[i]); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(heap()-before)/float64(b.N), "B/conn")
		})
	}
}
