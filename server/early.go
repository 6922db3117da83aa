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

// MountWriteServices installs the ingestion handlers while the storage is still opening. It does not
// make the server ready. Other requests that need the storage then wait for MountServices instead of
// failing immediately. While Options.Waits returns a reason, all of them fail with 503.
func (s *Server) MountWriteServices(i Ingest, services Services) {
	s.early.Store(&early{handlers{ingest: i, services: services}, make(chan struct{})})
}

// MountWrites is like MountWriteServices, but selects the handler of a request as Mount does.
func (s *Server) MountWrites(i Ingest, apis ...API) {
	s.early.Store(&early{handlers{ingest: i, apis: apis}, make(chan struct{})})
}

func (s *Server) endEarly() {
	if e := s.early.Swap(nil); e != nil {
		close(e.over)
	}
}

// unmounted serves a request that needs the storage before it is mounted, or waits for it. It reports
// whether it has responded.
func (s *Server) unmounted(ctx *fasthttp.RequestCtx, path string, r route) bool {
	switch e := s.early.Load(); {
	case e == nil, isReadyPath(path), strings.HasPrefix(path, "/api/v1/status/"), strings.HasPrefix(path, "/api/v1/cluster/"): // they ask how things stand
	case s.heldUp():
	case e.handle(ctx, r):
		return true
	default:
		s.awaitMount(e)
	}
	if s.mounted.Load() == nil {
		s.starting(ctx)
		return true
	}
	return false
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
