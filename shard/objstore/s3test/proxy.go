package s3test

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"sync"
	"time"
)

// MethodList is the method under which listings are counted.
const MethodList = "LIST"

// Fault describes what the proxy does to a request. With the zero Fault, it only forwards it.
type Fault struct {
	// Delay is added before the request is handled. It ends early if the client disconnects.
	Delay time.Duration
	// Status and Code, if set, are the error response to send instead of forwarding the request,
	// such as 503 and SlowDown.
	Status int
	Code   string
	// Truncate breaks the connection after half of the response body, rounded up.
	Truncate bool
	// Corrupt inverts every byte of the response body.
	Corrupt bool
}

// Proxy is the HTTP proxy in front of a Server. It is safe for concurrent use.
type Proxy struct {
	server    *httptest.Server
	backend   string
	transport *http.Transport
	closing   chan struct{}

	mu       sync.Mutex
	inject   func(*http.Request) Fault
	requests map[string]int
}

func newProxy(backend string) *Proxy {
	p := &Proxy{backend: backend, transport: &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true},
		closing: make(chan struct{}), requests: map[string]int{}}
	p.server = httptest.NewServer(http.HandlerFunc(p.serve))
	return p
}

// Endpoint returns the URL to which clients send requests.
func (p *Proxy) Endpoint() string { return p.server.URL }

// Inject sets the function that selects the fault of each later request; nil removes it. The function
// is called concurrently.
func (p *Proxy) Inject(fn func(*http.Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inject = fn
}

// Requests returns the number of requests with one of the methods, or of all requests if none is given.
func (p *Proxy) Requests(methods ...string) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for method, count := range p.requests {
		if len(methods) == 0 || slices.Contains(methods, method) {
			n += count
		}
	}
	return n
}

// Method returns the request's HTTP method, or MethodList.
func Method(r *http.Request) string {
	if q := r.URL.Query(); r.Method == http.MethodGet && (q.Has("list-type") || q.Has("uploads")) {
		return MethodList
	}
	return r.Method
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.requests[Method(r)]++
	inject := p.inject
	p.mu.Unlock()
	var fault Fault
	if inject != nil {
		fault = inject(r)
	}
	select {
	case <-time.After(fault.Delay):
	case <-r.Context().Done():
		panic(http.ErrAbortHandler)
	case <-p.closing:
		panic(http.ErrAbortHandler)
	}
	if fault.Status != 0 {
		w.WriteHeader(fault.Status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected fault</Message></Error>", fault.Code)
		return
	}
	(&httputil.ReverseProxy{
		// The Host header stays unchanged, because it is signed.
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", p.backend },
		Transport: p.transport, FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0),
		ModifyResponse: func(response *http.Response) error {
			response.Body = &faultyBody{response.Body, fault, (response.ContentLength + 1) / 2}
			return nil
		},
	}).ServeHTTP(w, r)
}

func (p *Proxy) close() {
	close(p.closing)
	p.server.CloseClientConnections()
	p.server.Close()
	p.transport.CloseIdleConnections()
}

type faultyBody struct {
	io.ReadCloser
	fault Fault
	left  int64 // bytes before a truncation
}

func (f *faultyBody) Read(b []byte) (int, error) {
	if f.fault.Truncate {
		if f.left <= 0 {
			return 0, io.ErrUnexpectedEOF
		}
		b = b[:min(int64(len(b)), f.left)]
	}
	n, err := f.ReadCloser.Read(b)
	f.left -= int64(n)
	for i := 0; f.fault.Corrupt && i < n; i++ {
		b[i] = ^b[i]
	}
	return n, err
}
