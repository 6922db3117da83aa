package transfer

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// server takes remote-write. answer says what becomes of a request, by its number; 0: it is taken.
type server struct {
	*httptest.Server
	mu     sync.Mutex
	asked  int
	got    map[string][]int64 // times by series, as they came
	answer func(n int, w http.ResponseWriter) int

	metadata int // number of entries
}

func newServer(t *testing.T, answer func(int, http.ResponseWriter) int) *server {
	s := &server{got: map[string][]int64{}, answer: answer}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		packed, err := io.ReadAll(r.Body)
		raw, err2 := snappy.Decode(nil, packed)
		var m prompb.WriteRequest
		if err := errors.Join(err, err2, m.Unmarshal(raw)); err != nil {
			t.Error(err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.asked++
		if code := s.answer(s.asked, w); code != 0 {
			w.WriteHeader(code)
			return
		}
		s.metadata += len(m.Metadata)
		for _, x := range m.Timeseries {
			for _, p := range x.Samples {
				s.got[x.Labels[0].Value] = append(s.got[x.Labels[0].Value], p.Timestamp)
			}
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// numbers emits samples of some series at the times from..to.
func numbers(from, to int64) func(context.Context, func(*model.Batch) error, func(int64)) error {
	return func(_ context.Context, emit func(*model.Batch) error, done func(int64)) error {
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			s := Series{Key: model.AppendKey(nil, labels.FromStrings("__name__", name))}
			for t := from; t < to; t++ {
				s.Add(t, 1)
			}
			done(1)
			if err := s.Emit(emit); err != nil {
				return err
			}
		}
		return nil
	}
}

func newRun(t *testing.T, url, state string) *Run {
	s := NewSender(t.Context(), Options{Client: &client.Client{URL: url + "/"}, Patience: 10 * time.Second})
	t.Cleanup(s.Close)
	st, err := OpenState(state)
	require.NoError(t, err)
	return &Run{Sender: s, State: st, Done: func(int64) {}, Damage: func(error) {}}
}

// TestSend: all samples arrive, those of a series in their order, while the server is busy now and then.
func TestSend(t *testing.T) {
	s := newServer(t, func(n int, w http.ResponseWriter) int {
		if n%3 == 1 {
			w.Header().Set("Retry-After", "0")
			return http.StatusServiceUnavailable
		}
		return 0
	})
	r := newRun(t, s.URL, filepath.Join(t.TempDir(), "state"))
	require.NoError(t, r.Do(t.Context(), []Part{{Name: "x", Read: numbers(0, 25_000)}}))
	require.NoError(t, r.Sender.Refusals())
	require.Equal(t, 125_000, r.Sender.Stored())
	require.Len(t, s.got, 5)
	for name, times := range s.got {
		require.Len(t, times, 25_000, name)
		require.True(t, slices.IsSorted(times), name)
	}
}

// TestResume: a run that was broken off goes on after the last part that was acknowledged.
func TestResume(t *testing.T) {
	var full atomic.Bool
	s := newServer(t, func(int, http.ResponseWriter) int {
		if full.Load() {
			return http.StatusForbidden
		}
		return 0
	})
	state := filepath.Join(t.TempDir(), "folder", "state")
	parts := []Part{{Name: "one part", Read: numbers(0, 10)}, {Name: "two", Read: numbers(10, 20)}, {Name: "three", Read: numbers(20, 30)}}
	broken := slices.Clone(parts)
	broken[1].Read = func(ctx context.Context, emit func(*model.Batch) error, done func(int64)) error {
		full.Store(true)
		return numbers(10, 20)(ctx, emit, done)
	}
	require.ErrorIs(t, newRun(t, s.URL, state).Do(t.Context(), broken), ErrRefused)
	full.Store(false)
	r := newRun(t, s.URL, state)
	require.Equal(t, 1, r.State.Len())
	require.Equal(t, Witness{Key: model.AppendKey(nil, labels.FromStrings("__name__", "e")), T: 9}, r.State.Last())
	require.NoError(t, r.Do(t.Context(), parts))
	s.mu.Lock()
	defer s.mu.Unlock()
	times := slices.Sorted(slices.Values(s.got["a"]))
	require.Equal(t, []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10}, times[:11]) // what was done came once
	require.Len(t, slices.Compact(times), 30)
	require.NoFileExists(t, state)
}

// TestDamagedPart: it is told and not taken for done, or ends the run.
func TestDamagedPart(t *testing.T) {
	s := newServer(t, func(int, http.ResponseWriter) int { return 0 })
	parts := []Part{{Name: "one", Read: func(context.Context, func(*model.Batch) error, func(int64)) error { return ErrDamaged }}, {Name: "two", Read: numbers(0, 2)}}
	r := newRun(t, s.URL, filepath.Join(t.TempDir(), "state"))
	told := 0
	r.Damage = func(error) { told++ }
	require.NoError(t, r.Do(t.Context(), parts))
	require.Equal(t, 1, told)
	require.Equal(t, 10, r.Sender.Stored())
	r.Strict = true
	require.ErrorIs(t, r.Do(t.Context(), parts), ErrDamaged)
}

// TestRefusedInPart: what the server leaves out is counted, histograms too, and the rest goes on.
func TestRefusedInPart(t *testing.T) {
	s := newServer(t, func(_ int, w http.ResponseWriter) int {
		w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", "3")
		w.Header().Set("X-Prometheus-Remote-Write-Histograms-Written", "1")
		return http.StatusBadRequest
	})
	r := newRun(t, s.URL, filepath.Join(t.TempDir(), "state"))
	r.Sender = NewSender(t.Context(), Options{Client: &client.Client{URL: s.URL}, Lanes: 1})
	defer r.Sender.Close()
	require.NoError(t, r.Do(t.Context(), []Part{{Name: "x", Read: numbers(0, 2)}}))
	require.Equal(t, 4, r.Sender.Stored())
	require.ErrorContains(t, r.Sender.Refusals(), "rejected 6 of the samples")
}

// TestResumeRepeatsRejectedParts: otherwise the resumed run would report success.
func TestResumeRepeatsRejectedParts(t *testing.T) {
	s := newServer(t, func(_ int, w http.ResponseWriter) int {
		w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", "1")
		return http.StatusBadRequest
	})
	state := filepath.Join(t.TempDir(), "state")
	parts := []Part{{Name: "rejected", Read: numbers(0, 2)}, {Name: "interrupted", Read: func(context.Context, func(*model.Batch) error, func(int64)) error { return io.ErrUnexpectedEOF }}}
	require.ErrorIs(t, newRun(t, s.URL, state).Do(t.Context(), parts), io.ErrUnexpectedEOF)
	resumed := newRun(t, s.URL, state)
	require.NoError(t, resumed.Do(t.Context(), parts[:1]))
	require.ErrorIs(t, resumed.Sender.Refusals(), ErrRefused)
}

func TestWebPageIsNotAnAcknowledgement(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/redirect/", http.RedirectHandler("/login", http.StatusFound))
	mux.HandleFunc("/login", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/page/", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>Log in</html>") })
	server := httptest.NewServer(mux)
	defer server.Close()
	for _, path := range []string{"/redirect", "/page"} {
		r := newRun(t, server.URL+path, filepath.Join(t.TempDir(), "state"))
		require.ErrorContains(t, r.Do(t.Context(), []Part{{Name: "x", Read: numbers(0, 2)}}), "not a remote write endpoint")
		require.Zero(t, r.Sender.Stored())
	}
}
