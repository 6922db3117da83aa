package server

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

func TestTruncatedBodyIsRejected(t *testing.T) {
	const chunked = "Transfer-Encoding: chunked\r\n\r\n6\r\nm v=12\r\n"
	addr := listening(t, guarded(t, &Options{}))
	for rest, want := range map[string]int{
		chunked + "2\r\n34\r\n0\r\n\r\n":    200,
		chunked:                             400,
		chunked + "2\r\n3":                  400,
		chunked + "2":                       400,
		"Content-Length: 8\r\n\r\nm v=1234": 200,
		"Content-Length: 8\r\n\r\nm v=12":   400,
		"Content-Type: multipart/form-data; boundary=b\r\nContent-Length: 59\r\n\r\n" +
			"--b\r\nContent-Disposition: form-data; name=a\r\n\r\n1\r\n--b\r\nCont": 400,
	} {
		c := dial(t, addr)
		_, err := io.WriteString(c, "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer write\r\n"+rest)
		require.NoError(t, err)
		require.NoError(t, c.(*net.TCPConn).CloseWrite())
		res, text, err := answerOn(c)
		require.NoError(t, err)
		require.Equal(t, want, res.StatusCode, "%q: %s", rest, text)
	}
}

// TestOTLPErrorsAreStatus covers the errors that the server returns before it calls the OTLP handler.
func TestOTLPErrorsAreStatus(t *testing.T) {
	addr := listening(t, guarded(t, &Options{MaxBody: 4}))
	for kind, unmarshal := range map[string]func([]byte, proto.Message) error{"application/x-protobuf": proto.Unmarshal, "application/json": protojson.Unmarshal} {
		for role, want := range map[string]code.Code{"": code.Code_UNAUTHENTICATED, "read": code.Code_PERMISSION_DENIED, "write": code.Code_RESOURCE_EXHAUSTED} {
			c := dial(t, addr)
			_, err := io.WriteString(c, "POST /api/v1/otlp/v1/metrics HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "+role+"\r\nContent-Type: "+kind+"\r\nContent-Length: 5\r\n\r\n")
			require.NoError(t, err)
			res, text, err := answerOn(c)
			require.NoError(t, err)
			require.Equal(t, kind, res.Header.Get("Content-Type"))
			var s status.Status
			require.NoError(t, unmarshal([]byte(text), &s), text)
			require.EqualValues(t, want, s.Code)
			require.NotEmpty(t, s.Message)
		}
	}
}

// panicking panics in a handler, or in the stream of a response.
type panicking struct{}

func (p panicking) Handle(ctx *fasthttp.RequestCtx) {
	if ctx.QueryArgs().Has("stream") {
		ctx.SetBodyStream(p, -1)
		return
	}
	panic("in the handler")
}

func (panicking) Read([]byte) (int, error) { panic("in the stream") }

func TestPanicDoesNotStopServer(t *testing.T) {
	s := guarded(t, &Options{})
	s.mountStubs(panicking{}.Handle, notFound)
	addr := listening(t, s)
	const write = "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer write\r\nContent-Length: 0\r\n\r\n"
	require.Equal(t, 500, exchange(t, addr, write))

	c := dial(t, addr)
	_, err := io.WriteString(c, strings.Replace(write, "write ", "write?stream ", 1))
	require.NoError(t, err)
	_, _, err = answerOn(c)
	require.Error(t, err, "the client must see that the response is incomplete")
	require.Equal(t, 200, exchange(t, addr, "GET /-/healthy HTTP/1.1\r\nHost: x\r\n\r\n"))
}
