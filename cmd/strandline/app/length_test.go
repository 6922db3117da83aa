package app

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/testport"
)

func TestBodyWithoutLengthIsRejected(t *testing.T) {
	t.Parallel()
	listen := testport.Addr(t)
	s := startEmbedded(t, embeddedConfig(t, t.TempDir(), "listen", listen))
	program := httptest.NewServer(s.Handler("/"))
	defer program.Close()

	routes, err := Routes()
	require.NoError(t, err)
	placeholder := regexp.MustCompile(`\{.*?\}`)

	for _, addr := range []string{listen, program.Listener.Addr().String()} {
		for _, version := range []string{"HTTP/1.0", "HTTP/1.1"} {
			send := func(method, target, headers, body string) int {
				conn, err := net.Dial("tcp", addr)
				require.NoError(t, err)
				defer conn.Close()

				_, err = fmt.Fprintf(conn, "%s %s %s\r\nHost: localhost\r\n%s\r\n%s", method, target, version, headers, body)
				require.NoError(t, err)
				res, err := http.ReadResponse(bufio.NewReader(conn), nil)
				require.NoError(t, err)
				return res.StatusCode
			}

			for _, r := range routes {
				for _, method := range r.Methods {
					if r.HasRawBody() {
						target := placeholder.ReplaceAllString(r.Path, "x")
						require.Equal(t, http.StatusLengthRequired, send(method, target, "", "m v=1"), "%s %s %s", method, target, version)
					}
				}
			}

			const form = "Content-Type: application/x-www-form-urlencoded\r\n"
			require.Equal(t, http.StatusLengthRequired, send("POST", "/write", "", "m v=1"))
			require.Equal(t, http.StatusLengthRequired, send("POST", "/api/v1/admin/tsdb/delete_series?match[]=m_v", form, "end=1"))

			require.Equal(t, http.StatusNoContent, send("POST", "/write", "Content-Length: 5\r\n", "m v=1"))
			require.Equal(t, http.StatusNoContent, send("POST", "/write", "Content-Length: 0\r\n", ""))
			require.Equal(t, http.StatusOK, send("POST", "/-/reload", "", ""))
			require.Equal(t, http.StatusOK, send("POST", "/api/v1/query?query=1", "", ""))
			require.Equal(t, http.StatusAccepted, send("DELETE", "/metrics/job/x", "", ""))
		}
	}
}
