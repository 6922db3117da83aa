package server

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/server/auth"
)

// counting answers a write with the length of its body.
func counting(ctx *fasthttp.RequestCtx) { fmt.Fprint(ctx, len(ctx.PostBody())) }

// guarded is a Server that each role has its name as a token for.
func guarded(t *testing.T, o *Options) *Server {
	t.Helper()
	var tokens []auth.Token
	for _, r := range []auth.Role{auth.Read, auth.Write, auth.Admin} {
		sum := sha256.Sum256([]byte(r))
		tokens = append(tokens, auth.Token{Name: string(r), Hash: hex.EncodeToString(sum[:]), Role: r})
	}
	var err error
	if o.Auth, err = auth.New(&auth.Options{Tokens: tokens}); err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(o)
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(counting, fakeAPI)
	return s
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// answerOn reads an answer and its body.
func answerOn(c io.Reader) (*http.Response, string, error) {
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return nil, "", err
	}
	text, err := io.ReadAll(res.Body)
	return res, string(text), err
}

// TestBodiesOfTheRefused: the head alone decides, no body is asked for or waited for, and a
// sender that sends a large one all the same can read why it was refused.
func TestBodiesOfTheRefused(t *testing.T) {
	const most = 4 << 20
	full := semaphore.NewWeighted(most)
	if !full.TryAcquire(most) {
		t.Fatal("it is not free")
	}
	open, busy := listening(t, guarded(t, &Options{MaxBody: most})), listening(t, guarded(t, &Options{MaxBody: most, Memory: full}))
	body := strings.Repeat("x", most-1)
	for _, c := range []struct {
		addr, path, role string
		length, code     int
	}{
		{open, "/api/v1/write", "", most, 401},
		{open, "/api/v1/write", "read", most, 403},
		{open, "/api/v1/write", "write", most + 1, 413},
		{open, "/-/ready", "", most, 200},
		{open, "/api/v1/write", "read", 10, 403},
		{busy, "/api/v1/write", "write", most, 503},
	} {
		for _, how := range []string{"Content-Length: %d\r\n", "Content-Length: %d\r\nExpect: 100-continue\r\n", "Transfer-Encoding: chunked\r\n"} {
			if c.code == 503 && strings.Contains(how, "Expect") { // it is asked for its body, for there may be room by then
				continue
			}
			method := "POST"
			if c.path == "/-/ready" {
				method = "GET"
			}
			framing, sent := how, body
			if strings.Contains(how, "%d") {
				framing = fmt.Sprintf(how, c.length)
				sent = body[:min(len(body), c.length-1)]
			} else if c.code == 413 {
				sent = fmt.Sprintf("%x\r\n%sxx\r\n", most+1, body)
			} else {
				sent = fmt.Sprintf("%x\r\n%s", most, body)
			}
			conn := dial(t, c.addr)
			head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n%s\r\n", method, c.path, c.role, framing)
			if _, err := io.WriteString(conn, head+sent); err != nil {
				t.Errorf("%d, %q: sending: %v", c.code, framing, err)
			}
			res, text, err := answerOn(conn)
			if err != nil || res.StatusCode != c.code || !res.Close {
				t.Errorf("%d, %q: got %v %s %v", c.code, framing, res, text, err)
			} else if c.code == 503 && res.Header.Get("Retry-After") == "" {
				t.Error("503 without Retry-After")
			}
			if c.code == 503 || strings.Contains(how, "chunked") {
				continue
			}
			conn = dial(t, c.addr) // and once more with the head alone
			if _, err := io.WriteString(conn, head); err != nil {
				t.Fatal(err)
			}
			if res, text, err := answerOn(conn); err != nil || res.StatusCode != c.code {
				t.Errorf("%d, %q, head alone: got %v %s %v", c.code, framing, res, text, err)
			}
		}
	}
}

// TestExpectedBody: a sender that asks first and may send is told to, once.
func TestExpectedBody(t *testing.T) {
	conn := dial(t, listening(t, guarded(t, &Options{})))
	in := bufio.NewReader(conn)
	for range 2 {
		if _, err := io.WriteString(conn, "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer write\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if line, err := in.ReadString('\n'); err != nil || line != "HTTP/1.1 100 Continue\r\n" {
			t.Fatalf("got %q %v", line, err)
		}
		if _, err := in.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, "abc"); err != nil {
			t.Fatal(err)
		}
		res, err := http.ReadResponse(in, nil)
		if err != nil || res.StatusCode != 200 {
			t.Fatalf("got %v %v", res, err)
		}
		if text, err := io.ReadAll(res.Body); err != nil || string(text) != "3" {
			t.Errorf("got %s %v", text, err)
		}
	}
}

// TestMemoryOfBodies: 300 senders that hold back their last byte take no more memory than all may
// together. Who finds no room is told to try again, and in the end all of it is free.
//
//tier:long
func TestMemoryOfBodies(t *testing.T) {
	const most, all, senders = 512 << 10, 8 << 20, 300
	room := semaphore.NewWeighted(all)
	for role, want := range map[string]int{"": 401, "write": 200} {
		addr := listening(t, guarded(t, &Options{MaxBody: most, Memory: room}))
		before := heap()
		body := strings.Repeat("x", most-1)
		conns := make([]net.Conn, senders)
		var wg sync.WaitGroup
		for i := range conns {
			conns[i] = dial(t, addr)
			wg.Go(func() {
				if _, err := fmt.Fprintf(conns[i], "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s", role, most, body); err != nil {
					t.Errorf("sending: %v", err)
				}
			})
		}
		wg.Wait()
		if grown := heap() - before; grown > all+senders*(64<<10) { // and the buffers of the connections
			t.Errorf("as %q: %d MiB more in memory", role, grown>>20)
		}
		codes := map[int]int{}
		for _, c := range conns {
			_, _ = io.WriteString(c, "x") // it may be closed
			res, _, err := answerOn(c)
			if err != nil {
				t.Fatal(err)
			}
			codes[res.StatusCode]++
			if err := c.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
				t.Error(err)
			}
		}
		if codes[want] == 0 || codes[want]+codes[503] != senders || role == "" && codes[503] > 0 {
			t.Errorf("as %q: got %v", role, codes)
		}
	}
	if err := room.Acquire(t.Context(), all); err != nil {
		t.Error(err)
	}
}

// heap returns how much of it is in use.
func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// large answers with 4 MiB that it writes into the connection's own buffer.
func large(ctx *fasthttp.RequestCtx) { _, _ = ctx.Write(make([]byte, 4<<20)) }

// TestBuffersOfAnswers: a connection that is idle does not keep the buffer of a large answer.
func TestBuffersOfAnswers(t *testing.T) {
	s, err := newWithStubs(nil)
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(large, notFound)
	addr, before := listening(t, s), heap()
	for range 10 {
		c := dial(t, addr)
		if _, err := io.WriteString(c, "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, text, err := answerOn(c); err != nil || len(text) != 4<<20 {
			t.Fatalf("got %d bytes, %v", len(text), err)
		}
		// The answer to another request comes after the buffer of the first was let go.
		if _, err := io.WriteString(c, "GET /-/healthy HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, _, err := answerOn(c); err != nil {
			t.Fatal(err)
		}
	}
	if grown := heap() - before; grown > 10<<20 {
		t.Errorf("10 idle connections keep %d MiB", grown>>20)
	}
}
