package transfer

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// threeParts is a Stream whose part n has the samples at time n.
type threeParts struct{ n, incomplete, failing int64 }

var errRead = errors.New("read error")

func (s *threeParts) ReadPart(emit func(*model.Batch) error) (last, complete bool, err error) {
	if s.n++; emit != nil {
		err = numbers(s.n, s.n+1)(context.Background(), emit, func(int64) {})
	}
	if s.n == s.failing {
		err = errRead
	}
	return s.n == 3, s.n != s.incomplete, err
}

// TestStreamResumes checks that only complete parts are skipped, and that samples before an error are sent.
func TestStreamResumes(t *testing.T) {
	srv := newServer(t, func(int, http.ResponseWriter) int { return 0 })
	path := filepath.Join(t.TempDir(), "state")
	run := func(source Stream) error {
		s := NewSender(t.Context(), Options{Client: &client.Client{URL: srv.URL}})
		defer s.Close()
		state, err := OpenState(path)
		require.NoError(t, err)
		return (&Run{Sender: s, State: state}).Stream(t.Context(), source)
	}
	require.ErrorIs(t, run(&threeParts{incomplete: 1, failing: 3}), errRead)
	require.NoError(t, run(&threeParts{}))
	require.Equal(t, []int64{1, 2, 3, 1, 3}, srv.got["a"])
	require.NoFileExists(t, path)
}

func TestDroppedSamplesAreNotStored(t *testing.T) {
	srv := newServer(t, func(_ int, w http.ResponseWriter) int {
		w.Header().Set("X-Strandline-Samples-Dropped", "2")
		return 0
	})
	s := NewSender(t.Context(), Options{Client: &client.Client{URL: srv.URL}, Lanes: 1})
	defer s.Close()
	require.NoError(t, (&Run{Sender: s}).Stream(t.Context(), &threeParts{}))
	require.Equal(t, []int{9, 6}, []int{s.Stored(), s.Dropped()})
}
