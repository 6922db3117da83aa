package server

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestBeforeMount: while the storage opens, writes are taken, the server is not ready, and queries wait.
func TestBeforeMount(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*Server)
		want int
	}{
		"opened":   {func(s *Server) { s.mountStubs(respondOK, fakeAPI) }, 200},
		"stopped":  {(*Server).Unmount, 503},
		"too long": {func(*Server) {}, 503},
	} {
		s, err := newWithStubs(&Options{Hosts: []string{"here.example"}})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			require.NoError(t, s.MountWriteFeatures(writeStubs{}))
			query := make(chan int, 1)
			go func() { query <- s.as("GET /api/v1/query", nil).StatusCode() }()
			synctest.Wait()
			write, ready := s.as("POST /api/v1/write", nil).StatusCode(), s.as("GET /-/ready", nil).StatusCode()
			if write != 200 || ready != 503 || len(query) > 0 {
				t.Errorf("%s: write %d, ready %d, %d queries answered", name, write, ready, len(query))
			}
			c.then(s)
			if got := <-query; got != c.want {
				t.Errorf("%s: the query got %d, want %d", name, got, c.want)
			}
		})
	}
}

// TestHeldUp: nobody waits for a start that waits for other nodes.
func TestHeldUp(t *testing.T) {
	var why atomic.Value
	why.Store("")
	s, err := newWithStubs(&Options{Hosts: []string{"here.example"}, Waits: func() string { return why.Load().(string) }})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		require.NoError(t, s.MountWriteFeatures(writeStubs{}))
		query := make(chan int, 1)
		go func() { query <- s.as("GET /api/v1/query", nil).StatusCode() }()
		synctest.Wait()
		why.Store("waiting for n2")
		time.Sleep(time.Second)
		write := s.as("POST /api/v1/write", nil).StatusCode()
		s.mountStubs(respondOK, fakeAPI)
		if got := <-query; got != 503 || write != 503 {
			t.Errorf("query %d, write %d, want 503", got, write)
		}
	})
}
