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
// But all get it while Options.Waits names something.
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
	case e == nil, path == "/-/ready", strings.HasPrefix(path, "/api/v1/status/"), strings.HasPrefix(path, "/api/v1/cluster/"): // they ask how things stand
	case s.heldUp():
	case path == "/api/v1/write":
		e.ingest.Handle(ctx)
		return
	case e.handle(ctx):
		return
	default:
		s.awaitMount(e)
	}
	if s.mounted.Load() == nil {
		s.starting(ctx)
		return
	}
	s.dispatch(ctx, path)
}

// heldUp tells whether the start waits for something outside, such as other nodes. That may take for ever.
func (s *Server) heldUp() bool { return s.o.Waits != nil && s.o.Waits() != "" }

func (s *Server) awaitMount(e *early) {
	const step = 100 * time.Millisecond
	for left := mountWait; left > 0 && !s.heldUp(); left -= step {
		select {
		case <-e.over:
			return
		case <-time.After(step):
		}
	}
}
