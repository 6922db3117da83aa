package app

import (
	"errors"
	"log/slog"
	"net"
	"net/url"
	"os"
	"runtime/debug"

	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/otlp"
	"github.com/strandline-db/strandline/server/tracing"
)

// frontend adds the listener, authentication and OTLP to the HTTP server of the Core. It runs before the storage is open.
type frontend struct {
	*wiring.Core
	env       *environment
	cert      *server.Certificate // nil without TLS
	auth      *auth.Authenticator // nil without authentication; only the goroutine that reloads may use it
	auditFile *os.File            // nil if audit events go to the server log
	otlp      *otlp.Handler
	loops     forward.LoopGuard
}

// listen creates the HTTP server and starts serving.
func (f *frontend) listen(requests lifecycleRequests) (err error) {
	env := f.env
	defer func() {
		if err != nil {
			f.closeAuditLog()
		}
	}()
	if err := f.newServer(requests); err != nil {
		return err
	}

	ln, err := env.openListener()
	if err != nil {
		return err
	}
	if ln != nil {
		if err := f.HTTP.Permit(ln.Addr()); err != nil {
			return errors.Join(err, ln.Close())
		}
		env.log.Info("listening", "addr", ln.Addr().String(), "version", env.version, "data", env.cfg.Data)
		f.Serve(ln)
	}
	if env.host.embedded {
		f.ServeInProcess()
	}
	return nil
}

func (f *frontend) newServer(requests lifecycleRequests) (err error) {
	env := f.env
	c := env.cfg
	conns := maxConnections(c, debug.SetMemoryLimit(-1))
	o := &server.Options{
		ExternalURL: externalURL(c), Insecure: c.Insecure, Hosts: c.Hosts, OwnHosts: ownHosts(c),
		TenantLabel: c.TenantLabel, AccessDiffers: env.node.accessDiffers,
		MaxBody: int(c.MaxBodyBytes), MaxConns: connectionsWithin(conns, maxOpenFiles()),
		Ready: env.health.ready, Degraded: env.health.degraded, Primary: env.role.checkPrimary,
		Waits: env.health.waitingFor, ReadyBeforeMount: env.health.converting.Load, Reload: requests.reload, Quit: requests.quit,
	}
	if o.MaxConns < conns {
		env.log.Warn("connections are limited to fewer than max-connections because half of the open file limit is reserved for storage; raise ulimit -n",
			"connections", o.MaxConns, "open_files", maxOpenFiles())
	}
	if env.traces != nil {
		o.Tracer = env.traces
	}
	if f.auth, err = newAuthenticator(c, c, nil, f.env.log); err != nil {
		return err
	}
	o.Auth = f.auth
	if c.TLSCert != "" {
		if f.cert, err = server.LoadCertificate(c.TLSCert, c.TLSKey, env.log, nil); err != nil {
			return err
		}
		o.TLS = f.cert.TLS()
		env.certificates.addListener(c.TLSCert, o.TLS)
		if err := acceptClientCertificates(o.TLS, c.TLSClientCA, env.certificates); err != nil {
			return err
		}
	}
	if c.AuditLog != "" {
		if f.auditFile, err = os.OpenFile(c.AuditLog, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600); err != nil {
			return err
		}
		o.Audit = slog.New(tracing.Logs(slog.NewJSONHandler(f.auditFile, nil)))
	}
	if err := f.NewServer(o); err != nil {
		return err
	}
	f.HTTP.SetOrigins(allowedOrigins(c, c))
	f.HTTP.Quotas().SetTenantLimits(tenantSampleLimits(c))
	return nil
}

// Routes implements server.Feature for wiring.Options.WriteRoutes.
func (f *frontend) Routes() []api.Route { return f.otlp.Routes() }

// Routes returns the route table of the server that [Run] starts, for documentation and tests. The handlers must not
// be called.
func Routes() ([]api.Route, error) {
	s, err := server.New(&server.Options{Features: newCore(&environment{}, wiring.Options{}).HTTPFeatures()})
	if err != nil {
		return nil, err
	}
	return s.Routes(), nil
}

// mountWrites mounts the write endpoints on an engine that may still be replaying its WAL.
func (f *frontend) mountWrites(db *engine.Starting) error {
	env := f.env
	err := f.StartIngest(db, &ingest.Options{
		MaxBodyBytes: int(env.cfg.MaxBodyBytes), SpareMemory: spareMemory{env.pool, env.memory().bodies},
		ForwardChecker: &f.loops, AcceptFuture: env.cfg.HasMaxFuture(),
	})
	if err != nil {
		return err
	}

	f.Ingest.SetRelabeling(env.cfg.WriteRelabelConfigs, env.memory().relabelCache)
	f.Ingest.ReserveTeamLabel(f.HTTP.Authenticator().HasTeams())
	f.Drops.Require(requiredLabels(env.cfg, env.cfg))

	f.otlp = otlp.New(f.Ingest, nil)
	f.configureOTLP(env.cfg)
	return f.MountWrites(db)
}

// apply applies reloaded settings. If it fails, authentication, relabeling, hosts and origins are unchanged.
func (f *frontend) apply(c *config.Config) error {
	initial := f.env.cfg
	a, err := newAuthenticator(c, initial, f.auth, f.env.log)
	if err != nil {
		return err
	}
	if a == nil && f.auth != nil {
		return errAuthenticationRemoved
	}
	if f.cert != nil {
		if err := f.cert.Reload(); err != nil {
			return err
		}
	}
	if err := f.HTTP.SetAuth(a); err != nil {
		return err
	}
	f.auth = a
	f.Ingest.ReserveTeamLabel(a.HasTeams())
	f.Drops.Require(requiredLabels(c, initial))
	f.Ingest.SetRelabeling(c.WriteRelabelConfigs, boundMemory(c, debug.SetMemoryLimit(-1)).relabelCache)
	f.configureOTLP(c)
	f.HTTP.SetHosts(c.Hosts)
	f.HTTP.Quotas().SetTenantLimits(tenantSampleLimits(c))
	f.HTTP.SetOrigins(allowedOrigins(c, initial))
	return nil
}

func (f *frontend) closeAuditLog() {
	if f.auditFile != nil {
		_ = f.auditFile.Close() // writes are not buffered
	}
}

// newAuthenticator returns nil if no credentials are configured. previous and log may be nil.
func newAuthenticator(c, initial *config.Config, previous *auth.Authenticator, log *slog.Logger) (*auth.Authenticator, error) {
	o := c.AuthOptions()
	if o == nil {
		return nil, nil
	}
	o.Previous = previous
	o.Logger = log
	o.TenantLabel = initial.TenantLabel // A new one requires a restart.
	return auth.New(o)
}

// allowedOrigins returns the origins that may make cross-origin requests.
func allowedOrigins(c, initial *config.Config) server.Origins {
	return server.Origins{Read: c.CORSOrigin, Live: liveOrigins(c, initial), Query: c.LiveClientOrigins}
}

// connectionsWithin limits connections to half of the file descriptors, because the storage stops
// if it cannot open a file. files is 0 if the limit is unknown.
func connectionsWithin(wanted int, files uint64) int {
	if files == 0 {
		return wanted
	}
	return int(min(uint64(wanted), max(1, files/2)))
}

// externalURL returns external-url, or nil if it is not set.
func externalURL(c *config.Config) *url.URL {
	if c.ExternalURL == "" {
		return nil
	}
	u, _ := url.Parse(c.ExternalURL) // validated by config.Load
	return u
}

// ownHosts returns the listen address and the host name of the machine, which publicURL uses in links.
func ownHosts(c *config.Config) []string {
	hosts := []string{c.Listen}
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	return hosts
}

// publicURL returns external-url or, like Prometheus, a URL made of the host name and the port of addr.
func publicURL(c *config.Config, addr string) *url.URL {
	if u := externalURL(c); u != nil {
		return u
	}
	host, err := os.Hostname()
	_, port, addrErr := net.SplitHostPort(addr)
	if err != nil || addrErr != nil {
		return nil
	}
	u := &url.URL{Scheme: "http", Host: net.JoinHostPort(host, port)}
	if c.TLSCert != "" {
		u.Scheme = "https"
	}
	return u
}
