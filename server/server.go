package server

import (
	"container/list"
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/bodypool"
	"github.com/strandline-db/strandline/server/internal/firsttenant"
	"github.com/strandline-db/strandline/server/internal/rejectlog"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/web"
)

// Server is the HTTP server.
type Server struct {
	o           Options
	http        *fasthttp.Server
	metrics     *metrics
	conns       *connLimiter
	quotas      *quota.Quotas
	parsing     *semaphore.Weighted // see parseMemory; nil if the budget limits memory
	listings    chan struct{}       // the slots of api.QueuedSeparately
	watcher     *socket.Watcher     // of queued requests
	page        *web.Page
	pathPrefix  string // path of ExternalURL without a trailing slash
	bodyBuffers bodypool.Pool
	longHeads   *longHeads
	early       atomic.Pointer[early] // nil: requests get 503 until the server is mounted
	mounted     atomic.Pointer[handlers]
	auth        atomic.Pointer[auth.Authenticator] // nil: everyone is admin
	sessions    atomic.Pointer[auth.Sessions]      // nil: there are none yet
	origins     atomic.Pointer[Origins]            // nil: none
	ownHosts    []string                           // Options.OwnHosts and the host of Options.ExternalURL
	hosts       atomic.Pointer[[]string]           // Options.Hosts in effect
	exposed     atomic.Bool                        // listening beyond loopback, and not allowed to without protection

	routes      []routing.Route
	table       *routing.Table                             // of routes
	ownHandlers map[*routing.Route]fasthttp.RequestHandler // of the routes in routes.go

	writes         *writeoutcome.Recorder
	rejectedWrites *rejectlog.Logger
	slowBodies     *semaphore.Weighted // see Options.SlowBodyBytes

	firstTenants atomic.Pointer[firsttenant.Registry] // nil until SetRecords
	setRecords   sync.Once
}

// New validates the options and returns a Server, which responds with 503 until it is mounted.
func New(o *Options) (*Server, error) {
	s := &Server{listings: make(chan struct{}, 16), watcher: socket.NewWatcher(disconnectPoll)}
	if o != nil {
		s.o = *o
	}
	s.o.EnsureDefaults()
	if err := s.o.Validate(); err != nil {
		return nil, err
	}
	s.collectRoutes()
	if s.o.Budget.Status().Capacity == math.MaxInt64 {
		s.parsing = semaphore.NewWeighted(parseMemory)
	}
	s.writes = writeoutcome.New()
	s.rejectedWrites = rejectlog.New(s.o.Logger)
	s.slowBodies = semaphore.NewWeighted(s.o.SlowBodyBytes)
	s.longHeads = &longHeads{memory: s.o.Memory, reserve: s.o.WriteReserve}
	var err error
	if s.metrics, err = newMetrics(s.o.Registerer, s.o.Budget, authMetrics{&s.auth}, s.writes); err != nil {
		return nil, err
	}
	s.conns = &connLimiter{limit: s.o.MaxConns, log: s.o.Logger, closed: s.metrics.limited, warnings: rate.Sometimes{Interval: time.Minute}}
	s.conns.mu.conns = map[net.Conn]*list.Element{}
	if s.quotas, err = quota.New(s.o.Registerer, nil); err != nil {
		return nil, err
	}
	if s.page, err = web.New(); err != nil {
		return nil, fmt.Errorf("web UI: %w", err)
	}
	s.ownHosts = slices.Clone(s.o.OwnHosts)
	if u := s.o.ExternalURL; u != nil {
		s.ownHosts = append(s.ownHosts, u.Host)
		s.pathPrefix = strings.TrimRight(u.EscapedPath(), "/")
	}
	s.auth.Store(s.o.Auth)
	s.SetHosts(s.o.Hosts)
	s.http = &fasthttp.Server{
		Handler: s.handle, HeaderReceived: s.received, NoDefaultServerHeader: true, CloseOnShutdown: true,
		Concurrency: math.MaxInt32, ConnState: s.conns.setState, ReadBufferSize: headBuffer, // s.conns enforces MaxConns
		// Bodies are read by readBody, once it is known that the request may be served.
		StreamRequestBody: true, MaxRequestBodySize: 1, DisablePreParseMultipartForm: true,
		KeepHijackedConns: true, // live connections outlive their handler
		// Invalid headers are not logged, because they can contain credentials.
		SecureErrorLogMessage: true,
		// WriteTimeout would limit the total duration of a response; conn.Write sets an idle deadline.
		ReadTimeout: readTimeout, IdleTimeout: 2 * time.Minute,
		Logger: quiet{s.o.Logger}, ErrorHandler: s.handleHeaderError,
	}
	return s, nil
}

// quiet logs fasthttp's messages about broken connections at debug level.
type quiet struct{ log *slog.Logger }

// Printf implements fasthttp.Logger. It cuts errors off at the first quotation mark. Even with
// SecureErrorLogMessage, they quote an invalid request line, whose parameters can contain a password.
func (q quiet) Printf(format string, args ...any) {
	args = slices.Clone(args)
	for i, arg := range args {
		if err, ok := arg.(error); ok {
			args[i], _, _ = strings.Cut(err.Error(), `"`)
		}
	}
	q.log.Debug(fmt.Sprintf(format, args...))
}

// SetAuth replaces the access rules. With nil, every client has the admin role. If that would leave
// a non-loopback listener unprotected, it changes nothing and returns ErrOpenListener. It also fails
// for nil while a provider or client certificate is configured. Handlers of
// long-lived connections must recheck their access; see Access. It is safe for concurrent use.
func (s *Server) SetAuth(a *auth.Authenticator) error {
	if a == nil && s.exposed.Load() {
		return ErrOpenListener
	}
	if old := s.auth.Load(); a == nil && old != nil && old.HasMappings() {
		return errLastProvider
	}
	s.auth.Store(a)
	s.endRemovedSessions()
	return nil
}

// SetHosts replaces Options.Hosts for subsequent requests. It is safe for concurrent use.
func (s *Server) SetHosts(names []string) {
	names = slices.Clone(names)
	s.hosts.Store(&names)
}

// Permit returns ErrOpenListener if addr is not a loopback address and is unprotected. Serve makes
// the same check; call Permit first to fail before an expensive startup.
func (s *Server) Permit(addr net.Addr) error {
	tcp, ok := addr.(*net.TCPAddr)
	if ok && !tcp.IP.IsLoopback() && !s.o.Insecure {
		s.exposed.Store(true)
		if s.o.TLS == nil || s.auth.Load() == nil {
			return ErrOpenListener
		}
	}
	return nil
}

// Serve handles requests on ln until Shutdown is called. It returns ErrOpenListener if Permit
// rejects the address.
func (s *Server) Serve(ln net.Listener) error {
	if err := s.Permit(ln.Addr()); err != nil {
		return err
	}
	return s.http.Serve(newRetryListener(ln, &s.o, s.longHeads))
}

// Shutdown closes the listener and waits for in-flight requests until ctx is canceled. It does not affect a call of
// Serve that has not started yet, so a caller that runs Serve in a goroutine should close the listener afterwards.
func (s *Server) Shutdown(ctx context.Context) error { return s.http.ShutdownWithContext(ctx) }

// Access returns a function that reports whether the client of a live query request is still
// authorized under the current access rules. The function may outlive the request and is safe for
// concurrent use.
func (s *Server) Access(ctx *fasthttp.RequestCtx) func() bool {
	id := auth.Of(ctx)
	tenants, hasTenants := s.unlabeledTenants(ctx, false)

	return func() bool {
		// The connection can be older than the first write of another tenant.
		if hasTenants && !s.firstTenants.Load().Allows(tenants) {
			return false
		}

		a, k := s.auth.Load(), s.sessions.Load()
		return a == nil || a.Holds(id, auth.Read) && (k == nil || k.Holds(id))
	}
}
