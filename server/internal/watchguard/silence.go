package watchguard

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// silences records since when the watches of each path have been cut off without data. Behind a proxy that closes idle
// connections, a hung watch and a quiet one look the same, so only a new list shows whether the objects have changed.
// The zero value is ready to use. It is safe for concurrent use.
type silences struct {
	mu     sync.Mutex
	byPath map[string]*silence
}

type silence struct {
	since     time.Time
	suspended bool
}

// begin starts or resumes a silence.
func (s *silences) begin(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPath == nil {
		s.byPath = map[string]*silence{}
	}
	if s.byPath[path] == nil {
		s.byPath[path] = &silence{since: time.Now()}
	}
	s.byPath[path].suspended = false
}

// suspend keeps a silence from expiring until the next call of begin.
func (s *silences) suspend(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if current := s.byPath[path]; current != nil {
		current.suspended = true
	}
}

func (s *silences) end(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byPath, path)
}

// expire ends a silence that has lasted for requestTimeout, and reports whether it has done so.
func (s *silences) expire(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	current := s.byPath[path]
	if current == nil || current.suspended || time.Since(current.since) < requestTimeout {
		return false
	}
	delete(s.byPath, path)
	return true
}

// expiredResponse returns the response with which an API server makes the client of a watch list the objects again.
func expiredResponse(req *http.Request) *http.Response {
	const event = `{"type": "ERROR", "object": {"apiVersion": "v1", "kind": "Status", "status": "Failure",
		"code": 410, "reason": "Expired", "message": "the watch has returned no data for too long"}}`
	return &http.Response{
		Request:    req,
		StatusCode: http.StatusOK,
		Header:     http.Header{"Content-Type": {"application/json"}},
		Body:       io.NopCloser(strings.NewReader(event)),
	}
}
