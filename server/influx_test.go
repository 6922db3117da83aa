package server

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/strandline-db/strandline/server/auth"
)

// influxServer has the user ann with the password s3cret:& and the token s3cret:token, which may write.
// Its text endpoints respond with "ingest".
func influxServer(t *testing.T) (*Server, *strings.Builder) {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte("s3cret:&"), bcrypt.MinCost)
	require.NoError(t, err)
	sum := sha256.Sum256([]byte("s3cret:token"))
	a, err := auth.New(&auth.Options{
		Users:  []auth.User{{Name: "ann", Hash: string(hash), Role: auth.Write}},
		Tokens: []auth.Token{{Name: "t", Hash: hex.EncodeToString(sum[:]), Role: auth.Write}},
	})
	require.NoError(t, err)
	log := &strings.Builder{}
	logger := slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	s, err := newWithStubs(&Options{Auth: a, Logger: logger, Audit: logger})
	require.NoError(t, err)
	s.mountStubs(respondOK, respondWith("ingest"))
	return s, log
}

func TestInfluxCredentials(t *testing.T) {
	s, log := influxServer(t)
	const valid = "u=ann&p=s3cret%3A%26"
	for _, c := range []struct {
		request, header string
		code            int
	}{
		{"POST /write?db=d&" + valid, "", 200},
		{"POST /api/v2/write?" + valid, "", 200},
		{"GET /query?q=SHOW+DATABASES&" + valid, "", 200},
		{"POST /write?p=s3cret:token", "", 200},
		{"POST /influx/write?" + valid, "", 200},
		{"GET /influx/query?q=SHOW+DATABASES&" + valid, "", 200},
		{"POST /api/v3/write_lp", "Bearer s3cret:token", 200},
		{"POST /api/v3/write_lp", "", 401},
		{"POST /api/v2/write", "Token ann:s3cret:&", 200},
		{"POST /api/v2/write", "Token s3cret:token", 200},
		{"POST /write?u=root&p=s3cret", "Token s3cret:token", 200},
		{"POST /write?" + valid, "Token s3cret", 401},
		{"POST /write?u=ann&p=s3cret", "", 401},
		{"POST /write?u=ann", "", 401},
		{"POST /api/v2/write", "Token ann:s3cret", 401},
		{"POST /api/v2/write", "Bearer ann:s3cret:&", 401},
		{"GET /query?q=SHOW+DATABASES", "", 401},
		{"POST /api/v1/import?" + valid, "", 401},
		{"GET /api/v1/query?" + valid, "", 401},
		{"POST /write&" + valid, "", 404},
	} {
		res := s.as(c.request, map[string]string{"Authorization": c.header})
		require.Equal(t, c.code, res.StatusCode(), "%s with %q", c.request, c.header)
		require.NotContains(t, res.String(), "s3cret")
	}
	require.Contains(t, log.String(), "denied")
	require.NotContains(t, log.String(), "s3cret")
}

func TestInvalidRequestLineIsNotLogged(t *testing.T) {
	for _, line := range []string{"POST /write?p=s3cret", "POST /write?p=s3cret\x01 HTTP/1.1", "POST write?p=s3cret HTTP/1.1", "POST /write?p=my s3cret HTTP/1.1"} {
		s, log := influxServer(t)
		client, conn := net.Pipe()
		var response []byte
		var wg sync.WaitGroup
		wg.Go(func() {
			_, _ = io.WriteString(client, line+"\r\nHost: a\r\n\r\n") // A failure shows in the response.
			response, _ = io.ReadAll(client)
		})
		err := s.http.ServeConn(conn)
		wg.Wait()
		require.Error(t, err)
		s.http.Logger.Printf("error when serving connection: %v", err) // as fasthttp.Server.Serve does
		require.Contains(t, string(response), "400 Bad Request")
		require.Contains(t, log.String(), "error when reading request headers")
		require.NotContains(t, log.String()+string(response), "s3cret")
	}
}

func TestInfluxStartupChecks(t *testing.T) {
	s, _ := influxServer(t)
	for _, c := range []struct {
		request, userAgent, accept string
		code                       int
		body                       string
	}{
		{"GET /ping", "", "", 204, ""},
		{"HEAD /ping", "", "", 204, ""},
		{"GET /ping?verbose=true", "", "", 200, `{"version":"1.8.0"}`},
		{"GET /health", "curl", "*/*", 200, "healthy\n"},
		{"GET /health", "influxdb-client-go/2.14.0", "", 200, `"status":"pass"`},
		{"GET /health", "", "application/json", 200, `"status":"pass"`},
		{"GET /ready", "", "", 200, `{"status":"ready"}`},
		{"GET /query?q=SHOW+DATABASES", "", "", 401, `"error":"credentials are missing`},
		{"POST /api/v2/write", "", "", 401, `"message":"credentials are missing`},
	} {
		res := s.as(c.request, map[string]string{"User-Agent": c.userAgent, "Accept": c.accept})
		require.Equal(t, c.code, res.StatusCode(), c.request)
		require.Contains(t, string(res.Body()), c.body, c.request)
		require.Equal(t, "1.8.0", string(res.Header.Peek("X-Influxdb-Version")), c.request)
	}
	require.Contains(t, string(s.as("GET /query?g0.expr=up", nil).Header.ContentType()), "text/html")
	s.Unmount()
	require.Equal(t, 503, s.as("GET /ready", nil).StatusCode())
}

func TestWritesRejectedByTheServerAreLogged(t *testing.T) {
	s, log := influxServer(t)
	s.Unmount()
	for request, want := range map[string]string{
		"POST /api/v1/otlp/v1/metrics": `level=WARN msg="write request failed" code=503 err="not ready`,
		"POST /v1/traces":              `level=WARN msg="write request failed" code=404 err="no such path" path=/v1/traces`,
		"GET /v1/traces":               "",
		"GET /-/ready":                 "",
	} {
		log.Reset()
		s.as(request, map[string]string{"Authorization": "Bearer s3cret:token", "Content-Type": "application/x-protobuf"})
		require.Contains(t, log.String(), want, request)
		require.Equal(t, want == "", log.Len() == 0, request)
	}
}
