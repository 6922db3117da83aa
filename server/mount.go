package server

import (
	"fmt"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/routing"
)

// mountWait is how long a request waits for its handler to be mounted before it gets 503.
const mountWait = 30 * time.Second

// handlers are the handlers of mounted features. They are immutable.
type handlers struct {
	byRoute map[*routing.Route]fasthttp.RequestHandler // by the route in Server.table
}

// serve serves a request and returns true if it has a handler. h may be nil.
func (h *handlers) serve(rc *fasthttp.RequestCtx, m routing.Match) bool {
	if h == nil {
		return false
	}

	handler := h.byRoute[m.Route]
	if handler == nil {
		return false
	}
	m.Serve(rc, handler)
	return true
}

// bind returns the handlers of routes. a may be nil if no route has a Data handler.
func (s *Server) bind(a *api.API, routes []routing.Route) (*handlers, error) {
	h := &handlers{byRoute: map[*routing.Route]fasthttp.RequestHandler{}}
	for _, r := range routes {
		declared := s.table.Declared(&r)
		switch {
		case declared == nil:
			return nil, fmt.Errorf("cannot mount %v %s: its feature is not in Options.Features", r.Methods, r.Path)
		case r.Data != nil && a == nil:
			return nil, fmt.Errorf("cannot mount %v %s without the API", r.Methods, r.Path)
		case r.Data != nil:
			h.byRoute[declared] = func(rc *fasthttp.RequestCtx) { a.Respond(rc, &r) }
		case r.Handler != nil:
			h.byRoute[declared] = r.Handler
		default: // It only sets the role for the methods that are not allowed.
			h.byRoute[declared] = notFound
		}
	}
	return h, nil
}

// MountFeatures installs the handlers of Options.Features and makes the server ready. a encodes the responses of
// the routes that return data.
func (s *Server) MountFeatures(a *api.API) error {
	h, err := s.bind(a, routesOf(s.o.Features))
	if err != nil {
		return err
	}
	s.mount(h)
	return nil
}

// MountWriteFeatures installs the handlers of ingestion features while the storage is still opening. It does not
// make the server ready. Other requests that need the storage then wait for MountFeatures instead of
// failing immediately. While Options.Waits returns a reason, all of them fail with 503.
func (s *Server) MountWriteFeatures(features ...Feature) error {
	h, err := s.bind(nil, routesOf(features))
	if err != nil {
		return err
	}
	s.early.Store(&early{h, make(chan struct{})})
	return nil
}

// Unmount removes the handlers. New requests get 503, and in-flight requests continue.
func (s *Server) Unmount() { s.mount(nil) }

// early are the handlers of a server whose storage is opening.
type early struct {
	*handlers
	ended chan struct{} // closed by mount
}

func (s *Server) mount(h *handlers) {
	s.mounted.Store(h)
	if e := s.early.Swap(nil); e != nil {
		close(e.ended)
	}
}

// awaitHandler waits until the request can be dispatched. If it returns false, it has responded instead: with an
// early handler, or with 503.
func (s *Server) awaitHandler(rc *fasthttp.RequestCtx, path string, m routing.Match) bool {
	if m.BeforeMount || s.mounted.Load() != nil {
		return true
	}
	if e := s.early.Load(); e != nil && !reportsStatus(path, m.Route) && !s.isStartupBlocked() {
		if e.serve(rc, m) {
			return false
		}
		s.awaitMount(e)
	}
	if s.mounted.Load() == nil {
		s.respondStarting(rc)
		return false
	}
	return true
}

// reportsStatus reports whether a client wants to know the current state, and so must not wait for the startup.
func reportsStatus(path string, r *routing.Route) bool {
	return r.Group == groupHealth || strings.HasPrefix(path, "/api/v1/status/") || strings.HasPrefix(path, "/api/v1/cluster/")
}

// isStartupBlocked reports whether the startup waits for something external, such as other nodes. That can last
// indefinitely.
func (s *Server) isStartupBlocked() bool { return s.o.Waits != nil && s.o.Waits() != "" }

func (s *Server) awaitMount(e *early) {
	const step = 100 * time.Millisecond
	for left := mountWait; left > 0 && !s.isStartupBlocked(); left -= step {
		select {
		case <-e.ended:
			return
		case <-time.After(step):
		}
	}
}

// dispatch calls the handler of a request that has passed all other stages.
func (s *Server) dispatch(rc *fasthttp.RequestCtx, m routing.Match) {
	h := s.mounted.Load()
	switch {
	case m.Group == groupOther:
		notFound(rc)
	case h == nil && !m.BeforeMount:
		s.respondStarting(rc)
	case s.ownHandlers[m.Route] != nil:
		m.Serve(rc, s.ownHandlers[m.Route])
	case h.serve(rc, m):
	case (rc.IsGet() || rc.IsHead()) && s.page.Handle(rc):
	default:
		notFound(rc)
	}
}
