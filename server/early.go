package server

import (
	"strings"
	"time"

	"github.com/valyala/fasthttp"
)

// mountWait is how long a request waits for Mount before it gets 503.
const mountWait = 30 * time.Second

// early is what a server has while its storage opens.
type early struct {
	handlers
	over chan struct{} // closed by Mount or Unmount
}

// MountWrites gives the server, before Mount, the handlers that take samples. It is not ready by that.
// Other requests that need the storage wait for Mount from now on, instead of getting 503 at once.
func (s *Server) MountWrites(i Ingest, apis ...API) {
	s.early.Store(&early{handlers{i, apis}, make(chan struct{})})
}

func (s *Server) endEarly() {
	if e := s.early.Swap(nil); e != nil {
		close(e.over)
	}
}

// unmounted answers a request that needs the storage, of a server that had none when it came.
func (s *Server) unmounted(ctx *fasthttp.RequestCtx, path string) {
	switch e := s.early.Load(); {
	case e == nil, path == "/-/ready", strings.HasPrefix(path, "/api/v1/status/"): // they ask how things stand
	case path == "/api/v1/write":
		e.ingest.Handle(ctx)
		return
	case e.handle(ctx):
		return
	default:
		select {
		case <-e.over:
		case <-time.After(mountWait):
		}
	}
	if s.mounted.Load() == nil {
		s.starting(ctx)
		return
	}
	s.dispatch(ctx, path)
}
