package alertmanager_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/alertmanager"
)

const shortTimeout = 500 * time.Millisecond

func sendOne(s *alertmanager.Sender) {
	s.Send([]alertmanager.Alert{{Labels: labels.FromStrings("alertname", "A"), EndsAt: time.Now().Add(time.Hour)}})
}

// After an orderly close, the kernel would keep retransmitting the request.
func TestTimeoutResetsConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s, err := alertmanager.New(&alertmanager.Options{URLs: []string{"http://" + listener.Addr().String()}, Timeout: shortTimeout})
	require.NoError(t, err)
	defer s.Close()
	defer listener.Close()
	sendOne(s)

	conn, err := listener.Accept()
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.Copy(io.Discard, conn)
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

// HTTP/2 cancels only the stream, whose data would remain in the connection.
func TestTimeoutClosesHTTP2Connection(t *testing.T) {
	clients := make(chan string, 100)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.ContentLength > int64(len("[]")) { // not a probe
			clients <- r.RemoteAddr
			<-r.Context().Done()
		}
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	client := server.Client()
	client.Timeout = shortTimeout

	s, err := alertmanager.New(&alertmanager.Options{Attempts: 100, Backoff: time.Millisecond, DrainTime: time.Millisecond})
	require.NoError(t, err)
	defer s.Close()
	s.Set([]alertmanager.Group{{URLs: []string{server.URL}, Client: client}})
	sendOne(s)
	first := <-clients
	require.NotEqual(t, first, <-clients, "the retry uses the same connection")
}
