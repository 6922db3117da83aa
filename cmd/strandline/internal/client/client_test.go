package client

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
)

// newTestClient returns a client whose server runs in memory, so that it works in virtual time.
func newTestClient(t *testing.T, handler http.HandlerFunc) (_ *Client, messages func() []string) {
	l := &pipeListener{accepted: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	var mu sync.Mutex
	var received []string
	c := &Client{URL: "http://user:secret@server.invalid/prefix", Notify: func(message string) {
		mu.Lock()
		defer mu.Unlock()
		received = append(received, message)
	}}
	c.start.Do(func() { c.http.Transport = &http.Transport{DialContext: l.dial} })
	t.Cleanup(c.CloseIdleConnections)
	return c, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(received)
	}
}

type pipeListener struct {
	accepted chan net.Conn
	closed   chan struct{}
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case l.accepted <- theirs:
		return ours, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func stall(w http.ResponseWriter, r *http.Request) {
	fmt.Fprint(w, `{"status":`)
	w.(http.Flusher).Flush()
	hang(w, r)
}

func succeedAfter(d time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if clock.Sleep(r.Context(), clock.Real{}, d) {
			fmt.Fprint(w, `{"status":"success"}`)
		}
	}
}

// withHealth responds to health checks with a status.
func withHealth(status int, handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/prefix"+healthPath {
			w.WriteHeader(status)
		} else {
			handler(w, r)
		}
	}
}

func TestTimeouts(t *testing.T) {
	silent := &TimeoutError{After: DefaultTimeout}
	for _, tc := range []struct {
		name    string
		handler http.HandlerFunc
		wait    Wait
		want    *TimeoutError
	}{
		{"silent", hang, Unlimited, silent},
		{"every body stalls", stall, Unlimited, silent},
		{"silent behind a proxy", withHealth(http.StatusGatewayTimeout, hang), Unlimited, silent},
		{"busy", withHealth(http.StatusOK, succeedAfter(3*time.Hour)), Unlimited, nil},
		{"busy without a health route", withHealth(http.StatusNotFound, succeedAfter(time.Hour)), Unlimited, nil},
		{"busy at its connection limit", withHealth(http.StatusServiceUnavailable, succeedAfter(time.Hour)), Unlimited, nil},
		{"slow read", withHealth(http.StatusOK, succeedAfter(4*time.Minute)), Slow, nil},
		{"lost read", withHealth(http.StatusOK, hang), Slow, &TimeoutError{After: 5 * time.Minute, Alive: true}},
		{"lost quick request", withHealth(http.StatusOK, hang), Quick, &TimeoutError{After: DefaultTimeout, Alive: true}},
		{"one body stalls", withHealth(http.StatusOK, stall), Unlimited, &TimeoutError{After: 5 * time.Minute, Alive: true}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, messages := newTestClient(t, tc.handler)
				_, err := c.Call(t.Context(), Request{Method: http.MethodGet, Path: "/x", Wait: tc.wait, Repeatable: true})
				require.Equal(t, "waiting for http://user:xxxxx@server.invalid/prefix: no response for 5s", messages()[0])
				if tc.want == nil {
					require.NoError(t, err)
					return
				}
				want := *tc.want
				want.Server = Redact(c.URL)
				want.Path = "/prefix/x"
				require.Equal(t, &want, err)
			})
		})
	}
}

func TestServerPausesDuringLongOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pausedAt := time.Now().Add(time.Hour)
		c, _ := newTestClient(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost || time.Now().After(pausedAt) {
				hang(w, r)
			}
		})
		_, err := c.Change(t.Context(), "/backup", nil)
		require.ErrorContains(t, err, "not even to health checks")
		require.ErrorContains(t, err, "may still take effect")
		require.True(t, time.Now().After(pausedAt), "the request ended before the pause")

		failedAt := time.Now()
		require.True(t, IsTimeout(c.Get(t.Context(), "/next", nil, nil)), "the next request fails too")
		require.Equal(t, failedAt, time.Now(), "virtual time after the next request")
	})
}

func TestHungNodeBehindLoadBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int64
		c, _ := newTestClient(t, func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1) == 1 { // All later connections reach other nodes.
				hang(w, r)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, err := c.Query(ctx, "/x", nil)
		require.Equal(t, &TimeoutError{Server: Redact(c.URL), Path: "/prefix/x", After: DefaultTimeout, Alive: true}, err)
	})
}

func TestChangeReportsUnknownOutcome(t *testing.T) {
	page := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", code) }
	}
	for _, tc := range []struct {
		name    string
		handler http.HandlerFunc
		unknown bool
	}{
		{"lost connection", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, true},
		{"timeout of a proxy", page(http.StatusGatewayTimeout), true},
		{"error of a proxy", page(http.StatusBadGateway), true},
		{"rejected", page(http.StatusForbidden), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, _ := newTestClient(t, withHealth(http.StatusOK, tc.handler))
			_, err := c.Change(t.Context(), "/change", nil)
			require.Error(t, err)
			require.Equal(t, tc.unknown, strings.Contains(err.Error(), "may still take effect"), "error: %v", err)
			require.NotContains(t, err.Error(), "invalid character")
		})
	}
}

func TestSlowTransferIsNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newTestClient(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, healthPath) {
				hang(w, r)
				return
			}
			for range 100 {
				fmt.Fprint(w, "x")
				w.(http.Flusher).Flush()
				time.Sleep(DefaultTimeout / 2)
			}
		})
		require.NoError(t, c.Read(t.Context(), Request{Method: http.MethodGet, Wait: Quick}, func(res *http.Response) error {
			time.Sleep(time.Hour) // The caller is busy, for example with a slow destination.
			text, err := io.ReadAll(res.Body)
			require.Len(t, text, 100)
			return err
		}))
	})
}

func TestRetriesOutlastSlowServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newTestClient(t, withHealth(http.StatusOK, succeedAfter(100*time.Second)))
		attempts := 0
		require.NoError(t, c.Policy().Run(t.Context(), func() error {
			attempts++
			_, err := c.Call(t.Context(), Request{Method: http.MethodPost, Wait: Quick})
			return err
		}))
		require.Equal(t, 3, attempts, "attempts with the limits 30s, 1m and 2m")
	})
}

func TestOnlySafeRequestsAreRetried(t *testing.T) {
	status := func(code int, retryAfter string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", retryAfter)
			w.WriteHeader(code)
		}
	}
	for _, tc := range []struct {
		name    string
		first   http.HandlerFunc
		retried bool
	}{
		{"lost connection", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, true},
		{"error of a proxy", status(http.StatusBadGateway, ""), true},
		{"short delay", status(http.StatusTooManyRequests, "1"), true},
		{"long delay", status(http.StatusTooManyRequests, "60"), false},
		{"query timeout", status(http.StatusServiceUnavailable, ""), false},
		{"invalid request", status(http.StatusBadRequest, "1"), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var requests atomic.Int64
				c, _ := newTestClient(t, withHealth(http.StatusOK, func(w http.ResponseWriter, r *http.Request) {
					if requests.Add(1) == 1 {
						tc.first(w, r)
					} else {
						succeedAfter(0)(w, r)
					}
				}))
				_, err := c.Query(t.Context(), "/query", nil)
				require.Equal(t, tc.retried, err == nil, "success of the query; error: %v", err)
				requests.Store(0)
				_, err = c.Change(t.Context(), "/change", nil)
				require.Error(t, err)
				require.EqualValues(t, 1, requests.Load(), "requests for the change")
			})
		})
	}
}

func TestPolicyEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, messages := newTestClient(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "starting", http.StatusServiceUnavailable) })
		attempts := 0
		require.Error(t, c.Policy().Run(t.Context(), func() error {
			attempts++
			return io.ErrUnexpectedEOF
		}))
		require.Equal(t, 1, attempts, "attempts before the server has responded")

		err := c.Policy().Run(t.Context(), func() error { return c.Read(t.Context(), Request{Method: http.MethodGet, Path: "/x"}, nil) })
		require.EqualError(t, err, "/x returned 503 Service Unavailable: starting")
		require.Contains(t, messages()[0], "retrying after an error: /x returned 503")
	})
}

func TestCredentials(t *testing.T) {
	var got *http.Request
	c, _ := newTestClient(t, func(w http.ResponseWriter, r *http.Request) {
		got = r
		w.WriteHeader(http.StatusNoContent)
	})
	c.Header = http.Header{"X-A": {"1", "2"}, "Host": {"mimir.example"}}
	c.TokenFile = filepath.Join(t.TempDir(), "token")
	for _, token := range []string{"first", "rotated"} {
		require.NoError(t, os.WriteFile(c.TokenFile, []byte(token+"\n"), 0o600))
		_, err := c.Query(t.Context(), "/x", nil)
		require.NoError(t, err)
		require.Equal(t, "Bearer "+token, got.Header.Get("Authorization"))
	}
	require.Equal(t, []string{"1", "2"}, got.Header.Values("X-A"))
	require.Equal(t, "mimir.example", got.Host)
}

func TestUntrustedCertificateErrorHasRemedy(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()

	c := &Client{URL: server.URL}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
	require.NoError(t, err)

	_, err = c.Do(req)
	require.ErrorContains(t, err, "certificate signed by unknown authority; add a private CA")
}

func TestParseRetryAfter(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for text, want := range map[string]time.Duration{"": 0, "7": 7 * time.Second, "-1": 0, "soon": 0, now.Add(time.Minute).Format(http.TimeFormat): time.Minute} {
		require.Equal(t, want, parseRetryAfter(text, now), text)
	}
}

func TestErrorsSuggestHTTPS(t *testing.T) {
	const hint = "if the server uses TLS"
	var hangUp atomic.Bool
	c, _ := newTestClient(t, func(w http.ResponseWriter, _ *http.Request) {
		if hangUp.Load() {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNoContent)
	})

	hangUp.Store(true)
	_, err := c.Call(t.Context(), Request{Method: http.MethodPost})
	require.ErrorContains(t, err, hint)

	hangUp.Store(false)
	_, err = c.Call(t.Context(), Request{Method: http.MethodPost})
	require.NoError(t, err)

	hangUp.Store(true)
	_, err = c.Call(t.Context(), Request{Method: http.MethodPost})
	require.Error(t, err)
	require.NotContains(t, err.Error(), hint, "the server has already responded without TLS")
}

func TestErrorsSuggestCredentials(t *testing.T) {
	c, _ := newTestClient(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"status": "error", "errorType": "unauthorized", "error": "denied"}`)
	})

	_, err := c.Call(t.Context(), Request{Method: http.MethodGet})
	require.EqualError(t, err, "request failed: 401 Unauthorized: unauthorized: denied", "the URL has a password")

	c.URL = "http://server.invalid"
	_, err = c.Call(t.Context(), Request{Method: http.MethodGet})
	require.ErrorContains(t, err, "--token-file")
}
