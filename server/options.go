package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Options configure a Server. A nil *Options or a zero field selects the default.
type Options struct {
	// Features supply the route table. MountFeatures installs their handlers. The response for any other path is 404,
	// before authentication.
	Features []Feature

	Auth *auth.Authenticator // nil: everyone is admin
	TLS  *tls.Config         // nil: plain HTTP
	// Insecure permits listening beyond loopback without TLS and Auth.
	Insecure bool
	// Hosts are the names that the Host header may contain, in addition to OwnHosts, the host of ExternalURL and the names
	// that a stranger cannot register. If it is empty, the header is checked only without Auth, and only in requests that
	// a web page may have sent.
	Hosts []string
	// OwnHosts are further names of this server. They may have a port, which is ignored.
	OwnHosts []string
	// ExternalURL is the URL at which browsers reach this server, possibly through a proxy. Its
	// origin is treated as the server's own, and request paths may start with its path. If it is
	// nil, the URL of each request is used.
	ExternalURL *url.URL
	// TenantLabel is the label to which the headers X-Scope-OrgID and THANOS-TENANT are mapped. If it is
	// empty, only the first tenant that writes is served; see Server.SetRecords.
	TenantLabel string
	// Node lets the server wait for the first tenant that another node has recorded. Default: a standalone server.
	Node topology.Node
	// AccessDiffers reports whether more nodes of the cluster have another value of an access setting than have this
	// node's. If permissive is set, this node's value restricts nothing, and a tie counts too. The server rejects
	// the requests whose scope depends on such a setting. It is optional.
	AccessDiffers func(key string, permissive bool) bool
	// Ready returns nil if the mounted server is ready for traffic. If it is nil, the server is
	// always ready.
	Ready func() error
	// Degraded reports whether a server that is not ready can still serve reads, so that
	// /-/ready?degraded=true succeeds. Such a server closes the connection after a 503 response.
	// It is optional.
	Degraded func() bool
	// Primary returns an error if clients must use the other side of a standby pair, so that /-/primary fails. Such a server
	// also closes the connection after a 503 response. It is optional.
	Primary func() error
	// Waits describes what startup is waiting for before the server is mounted, or returns "" if it
	// is not blocked. It is optional.
	Waits func() string
	// ReadyBeforeMount reports whether the readiness checks succeed although the server is not mounted. Requests that
	// need the storage still fail with 503, and so does a check with degraded=true. It is optional.
	ReadyBeforeMount func() bool
	// Reload reloads the settings and Quit starts a shutdown, when an administrator requests it
	// over HTTP. The context is canceled when the server stops. If either is nil, its endpoint does
	// not exist.
	Reload, Quit func(context.Context) error
	// Metrics serves /metrics. If it is nil, the endpoint does not exist.
	Metrics fasthttp.RequestHandler
	// Registerer registers the server's own metrics. If it is nil, they are not exposed.
	Registerer    prometheus.Registerer
	Logger, Audit *slog.Logger // nil: discard
	// Tracer records request traces for a collector. If it is nil, tracing is disabled.
	Tracer   *reqtrace.Tracer
	MaxBody  int // bytes; default 32 MiB
	MaxConns int // default 4096
	// Memory limits the total size of in-flight request bodies, in bytes. Default: 8 times MaxBody.
	Memory *semaphore.Weighted
	// WriteReserve is the part of Memory, in bytes, that long URLs, large headers and large bodies of reads must leave free.
	WriteReserve int64
	// SlowBodyBytes is the part of Memory that bodies which arrive slowly can hold together. It must exceed
	// MaxBody. Default: no limit.
	SlowBodyBytes int64
	// Budget limits all requests except writes and public routes. Share it with the query engine and
	// the API. Default: the default slots, and no limit on memory. Without that limit, the parsing of
	// concurrent requests is limited to 512 MiB.
	Budget *budget.Budget
	// QueueTimeout is the maximum time that a request waits for a slot of the budget, including
	// restarts for lack of memory. Default: 2m.
	QueueTimeout time.Duration
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Audit == nil {
		o.Audit = slog.New(slog.DiscardHandler)
	}
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.MaxBody == 0 {
		o.MaxBody = 32 << 20
	}
	if o.MaxConns == 0 {
		o.MaxConns = 4096
	}
	if o.SlowBodyBytes == 0 {
		o.SlowBodyBytes = math.MaxInt64
	}
	if o.Budget == nil {
		o.Budget = budget.New(budget.Options{})
	}
	if o.QueueTimeout == 0 {
		o.QueueTimeout = 2 * time.Minute
	}
	if o.Memory == nil {
		o.Memory = semaphore.NewWeighted(8 * max(0, int64(o.MaxBody)))
	}
}

// Validate reports all invalid options in one error that wraps ErrBadOptions.
func (o *Options) Validate() error {
	var errs []error
	if o.MaxBody < 0 {
		errs = append(errs, fmt.Errorf("%w: MaxBody must not be negative, got %d", ErrBadOptions, o.MaxBody))
	}
	if o.MaxConns < 0 {
		errs = append(errs, fmt.Errorf("%w: MaxConns must not be negative, got %d", ErrBadOptions, o.MaxConns))
	}
	return errors.Join(errs...)
}
