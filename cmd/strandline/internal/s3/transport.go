package s3

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// newTransport returns a transport whose requests fail if they make no progress for the given time.
// A timeout for the whole request would not suit both small ranges and large uploads.
func newTransport(stall time.Duration) (*http.Transport, error) {
	t := &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := (&net.Dialer{Timeout: stall / 2}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &stallConn{conn, stall}, nil
		},
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     stall * 3 / 4,
		DisableCompression:  true,
	}
	if name := os.Getenv("AWS_CA_BUNDLE"); name != "" {
		pem, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %s contains no PEM certificate", name)
		}
	}
	return t, nil
}

// stallConn extends the deadline of both directions before each read and write, because the transport
// is already waiting for the response while it sends a request.
type stallConn struct {
	net.Conn
	timeout time.Duration
}

func (c *stallConn) Read(b []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c *stallConn) Write(b []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

type metrics struct {
	requests, errors     *prometheus.CounterVec
	uploaded, downloaded prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help, label string, values ...string) *prometheus.CounterVec {
		v := promauto.With(reg).NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
		for _, value := range values {
			v.WithLabelValues(value)
		}
		return v
	}
	bytes := counter("strandline_object_store_bytes_total", "Bytes of objects transferred to and from the object store.", "direction")
	return &metrics{
		requests: counter("strandline_object_store_requests_total", "HTTP requests to the object store, including retries. A listing has the method LIST.",
			"method", "GET", "HEAD", "PUT", "POST", "DELETE", "LIST"),
		errors: counter("strandline_object_store_errors_total", "Object store operations that failed after all retries.",
			"operation", string(opPut), string(opGet), string(opStat), string(opList), string(opDelete)),
		uploaded: bytes.WithLabelValues("upload"), downloaded: bytes.WithLabelValues("download"),
	}
}

// countingTransport counts requests in the way that providers charge for them.
type countingTransport struct {
	next    http.RoundTripper
	metrics *metrics
}

func (t *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	method := r.Method
	if q := r.URL.Query(); method == http.MethodGet && (q.Has("list-type") || q.Has("uploads")) {
		method = "LIST"
	}
	t.metrics.requests.WithLabelValues(method).Inc()
	response, err := t.next.RoundTrip(r)
	if err == nil && method == http.MethodPut && response.StatusCode == http.StatusOK {
		t.metrics.uploaded.Add(float64(max(0, r.ContentLength)))
	}
	return response, err
}
