package inprocess

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"path"
	"strings"
)

// Handler returns a handler that passes the requests below a path prefix to the server of l, without that prefix.
func (l *Listener) Handler(prefix string, log *slog.Logger) http.Handler {
	prefix = strings.TrimSuffix(path.Join("/", prefix), "/")
	h := &handler{listener: l, prefix: prefix, log: log}
	return http.StripPrefix(prefix, h)
}

type handler struct {
	listener *Listener
	prefix   string // without a trailing slash
	log      *slog.Logger
}

// ServeHTTP serves a request whose prefix has been removed.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "": // The web UI refers to its files by relative URLs, so it needs the trailing slash.
		target := url.URL{Path: "./" + path.Base(h.prefix) + "/", RawQuery: r.URL.RawQuery}
		w.Header().Set("Location", target.String())
		w.WriteHeader(http.StatusFound)
	case r.URL.Path[0] != '/':
		http.NotFound(w, r)
	default:
		h.proxy(w, r)
	}
}

// proxy passes one request to the server, and its response to the client.
func (h *handler) proxy(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	x := &exchange{client: w, cancel: cancel, hostShutdown: h.listener.hosts.shutdownOf(r)}
	defer x.finish(ctx)

	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return h.listener.dial(ctx, clientAddress(r))
	}
	proxy := httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true},
		Rewrite: func(p *httputil.ProxyRequest) {
			rewrite(p)
			if p.Out.Body != nil {
				p.Out.Body = &requestBody{ReadCloser: p.Out.Body, responded: &x.responded, finished: ctx}
			}
			keepMissingLength(p)
		},
		ModifyResponse: func(res *http.Response) error {
			h.prefixLocation(res.Header)
			return x.beginResponse(res)
		},
		ErrorHandler: h.fail,
		ErrorLog:     slog.NewLogLogger(h.log.Handler(), slog.LevelDebug),
	}

	// The proxy removes the headers that Connection names, which would let a client remove a tenant or a label policy
	// that the host's middleware has set. This value has an effect only if the request has an Upgrade header.
	cloned := r.Clone(ctx)
	cloned.Header.Set("Connection", "Upgrade")
	proxy.ServeHTTP(w, cloned)
}

// rewrite keeps the Host header, which the server compares with the origin of a request.
func rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme = "http"
	r.Out.URL.Host = address{}.String()
	r.Out.URL.RawQuery = r.In.URL.RawQuery // including the parameters that net/url cannot parse
	r.Out.Header.Del("Expect")             // net/http responds to it when the body is read
}

// keepMissingLength keeps http.Transport from adding "Content-Length: 0" to an HTTP/1 request that has no length. net/http
// has ignored any body of that request, so the server must be able to reject it.
func keepMissingLength(r *httputil.ProxyRequest) {
	sendsBody := r.In.Method == http.MethodPost || r.In.Method == http.MethodPut
	hasLength := r.In.ProtoMajor > 1 || r.In.ContentLength != 0 || r.In.Header.Get("Content-Length") != ""
	if !sendsBody || hasLength {
		return
	}

	r.Out.Body = io.NopCloser(strings.NewReader(""))
	r.Out.ContentLength = -1
	r.Out.TransferEncoding = []string{"identity"}
}

// clientAddress returns the address for the audit log and for the client's share of the read budget.
func clientAddress(r *http.Request) net.Addr {
	if addr, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		return net.TCPAddrFromAddrPort(addr)
	}
	if ip, err := netip.ParseAddr(r.RemoteAddr); err == nil { // set by middleware from X-Forwarded-For
		return net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
	}
	return address{}
}

func (h *handler) prefixLocation(header http.Header) {
	if location := header.Get("Location"); strings.HasPrefix(location, "/") {
		prefix := url.URL{Path: h.prefix}
		header.Set("Location", prefix.EscapedPath()+location)
	}
}

// fail responds to a request that has no response from the server.
func (h *handler) fail(w http.ResponseWriter, r *http.Request, err error) {
	select {
	case <-r.Context().Done():
		w.WriteHeader(http.StatusServiceUnavailable)
	case <-h.listener.closed:
		w.Header().Set("Retry-After", "5")
		http.Error(w, "the embedded Strandline server has stopped", http.StatusServiceUnavailable)
	default:
		h.log.Warn("failed to pass a request to the embedded server", "path", r.URL.Path, "err", err)
		http.Error(w, "failed to pass the request to the embedded Strandline server: "+err.Error(), http.StatusBadGateway)
	}
}
