package app

import (
	"context"
	"errors"
	"net/http"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
)

// Server is a running server. Its methods are safe for concurrent use.
type Server struct {
	stop    context.CancelCauseFunc
	started chan struct{} // closed when core is set
	core    *wiring.Core
	done    chan struct{} // closed when err is set
	err     error
}

// Start starts a server inside another program, and returns when its storage is open. A standalone server is then
// ready; a cluster node may still be waiting for a quorum, which Config.OnReady reports. The first start of a cluster node also
// waits for its peers to start. ctx cancels only the startup. The caller must call Close unless Start fails.
//
// The server opens no port unless Config.Listener or the listen setting is specified. Use [Server.Handler] instead.
func Start(ctx context.Context, c Config) (*Server, error) {
	c.embedded = true
	s := launch(context.WithoutCancel(ctx), c)
	select {
	case <-s.started:
		return s, nil
	case <-s.done:
		if s.err != nil {
			return nil, s.err
		}
		return nil, errStoppedDuringStartup
	case <-ctx.Done():
		return nil, errors.Join(ctx.Err(), s.Close())
	}
}

// Run runs a server until ctx is canceled or the server stops; see [Server.Wait]. Unlike [Start], it listens even if
// the listen setting has its default value.
func Run(ctx context.Context, c Config) error { return launch(ctx, c).Wait() }

// launch runs a server in the background until ctx is canceled or Close is called.
func launch(ctx context.Context, c Config) *Server {
	ctx, stop := context.WithCancelCause(ctx)
	s := &Server{stop: stop, started: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		defer stop(nil)
		s.err = run(ctx, c, func(started *wiring.Core) {
			s.core = started
			close(s.started)
		})
	}()
	return s
}

// DB returns the database, which the server closes. Queries, rules and live queries see its writes. These writes bypass
// relabeling, quotas and the write protection of a standby. In a cluster, its reads cover only the local shards.
func (s *Server) DB() *engine.DB { return s.core.DB }

// Query returns the PromQL engine of the HTTP API. It reads all shards, with HA deduplication.
func (s *Server) Query() *query.Engine { return s.core.Query.Unrestricted() }

// Live returns the hub of live queries, which the server closes.
func (s *Server) Live() *live.Hub { return s.core.Live.Hub.Unrestricted() }

// Handler returns the HTTP API and the web UI for the paths below prefix, such as "/metrics/ui". It removes the prefix
// itself; use "" if the router has already done so. After the server has stopped, it responds with 503.
//
// Unless the settings have users or tokens, every request has the admin role, so wrap the handler in the program's own
// authentication. WebSockets and server-sent events require that middleware which wraps the http.ResponseWriter has an
// Unwrap method; see [http.ResponseController].
func (s *Server) Handler(prefix string) http.Handler {
	return s.core.Handler(prefix)
}

// Wait blocks until Close is called, an administrator requests POST /-/quit or removes the node from its cluster, or
// the storage fails. It returns nil after a graceful shutdown, and an error that wraps [ErrStorage] after a failure of
// the storage. Unless Config.OwnsProcess is set, the listeners and the data directory are released when it returns.
func (s *Server) Wait() error {
	<-s.done
	return s.err
}

// Close drains the requests, flushes the head, and returns the result of Wait. It is idempotent.
func (s *Server) Close() error {
	s.stop(errClosed)
	return s.Wait()
}
