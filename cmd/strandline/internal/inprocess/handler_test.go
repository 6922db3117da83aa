package inprocess

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// serve returns the handler of a server with these routes:
//
//	/echo?bytes=N    reads the body, and responds with its length and N more bytes
//	/ignore?bytes=N  responds with N bytes without reading the body
//	/events          sends one event, and waits for the end of the test
//	/truncated       sends a part of its response
func serve(t *testing.T) http.Handler {
	ended := make(chan struct{})
	server := &fasthttp.Server{StreamRequestBody: true, MaxRequestBodySize: 1, Logger: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)}
	server.Handler = func(rc *fasthttp.RequestCtx) {
		switch string(rc.Path()) {
		case "/echo":
			n, _ := io.Copy(io.Discard, rc.RequestBodyStream())
			rc.Response.Header.Set("Received", strconv.FormatInt(n, 10))
			fallthrough
		case "/ignore":
			rc.SetBody(bytes.Repeat([]byte("x"), rc.QueryArgs().GetUintOrZero("bytes")))
		case "/events":
			rc.SetContentType("text/event-stream")
			rc.SetBodyStreamWriter(func(w *bufio.Writer) {
				fmt.Fprintln(w, "data: 1")
				w.Flush()
				<-ended
			})
		case "/truncated":
			rc.HijackSetNoResponse(true)
			fmt.Fprintf(rc.Conn(), "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n")
			rc.Conn().Close()
		}
	}

	l := Listen()
	go server.Serve(l)
	t.Cleanup(func() {
		close(ended)
		l.Close()
	})
	return l.Handler("", slog.New(slog.DiscardHandler))
}

// host starts a server for a handler. It reports the result of each call: nil, or the value of its panic.
func host(t *testing.T, h http.Handler, http2 bool) (*httptest.Server, <-chan any) {
	results := make(chan any, 1000)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			failure := recover()
			results <- failure
			if failure != nil {
				panic(failure)
			}
		}()
		h.ServeHTTP(w, r)
	}))

	s.EnableHTTP2 = http2
	if http2 {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return s, results
}

// checkPost requires a complete response. The body has no length if it is chunked.
func checkPost(t *testing.T, s *httptest.Server, path string, sent, wanted int, chunked bool) {
	var body io.Reader = strings.NewReader(strings.Repeat("y", sent))
	if chunked {
		body = io.MultiReader(body)
	}
	res, err := s.Client().Post(fmt.Sprintf("%s%s?bytes=%d", s.URL, path, wanted), "text/plain", body)
	require.NoError(t, err)
	defer res.Body.Close()

	n, err := io.Copy(io.Discard, res.Body)
	require.NoError(t, err, "%s, chunked: %t", path, chunked)
	require.EqualValues(t, wanted, n)
	if path == "/echo" {
		require.Equal(t, strconv.Itoa(sent), res.Header.Get("Received"))
	}
}

func TestResponsesToPostAreComplete(t *testing.T) {
	s, _ := host(t, serve(t), false)
	for i := range 50 {
		checkPost(t, s, "/echo", 100, 130_000, i%2 == 0)
		checkPost(t, s, "/ignore", 100_000, 130_000, i%2 == 0)
	}
}

//tier:long
func TestLargeBodiesAndResponses(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		s, _ := host(t, serve(t), http2)
		for _, chunked := range []bool{false, true} {
			checkPost(t, s, "/echo", 30<<20, 30<<20, chunked)
			checkPost(t, s, "/ignore", 100_000, 30<<20, chunked)
		}
	}
}

// openEvents returns a stream whose first event has arrived.
func openEvents(t *testing.T, s *httptest.Server) io.ReadCloser {
	res, err := s.Client().Get(s.URL + "/events")
	require.NoError(t, err)
	line, err := bufio.NewReader(res.Body).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "data: 1\n", line)
	return res.Body
}

func TestEventStreamEndsWhenTheHostShutsDown(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		s, results := host(t, serve(t), http2)
		events := openEvents(t, s)
		defer events.Close()

		require.NoError(t, s.Config.Shutdown(t.Context()))
		require.Nil(t, <-results)
	}
}

func TestClientThatLeavesCausesNoPanic(t *testing.T) {
	s, results := host(t, serve(t), false)
	require.NoError(t, openEvents(t, s).Close())
	require.Nil(t, <-results)

	res, err := s.Client().Get(s.URL + "/ignore?bytes=30000000")
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Nil(t, <-results)
}

func TestTruncatedResponseIsAborted(t *testing.T) {
	s, results := host(t, serve(t), false)
	res, err := s.Client().Get(s.URL + "/truncated")
	if err == nil {
		defer res.Body.Close()
		_, err = io.ReadAll(res.Body)
	}
	require.Error(t, err)
	require.Equal(t, http.ErrAbortHandler, <-results)
}

func TestEventStreamRequiresAWriterThatCanFlush(t *testing.T) {
	recorder := httptest.NewRecorder()
	serve(t).ServeHTTP(struct{ http.ResponseWriter }{recorder}, httptest.NewRequest(http.MethodGet, "/events", nil))
	require.Equal(t, http.StatusBadGateway, recorder.Code)
	require.Contains(t, recorder.Body.String(), "Unwrap")
}
