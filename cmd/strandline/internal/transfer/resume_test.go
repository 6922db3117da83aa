package transfer

import (
	"context"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// passThrough is a Filter that changes nothing.
type passThrough struct{}

func (passThrough) Add(_ context.Context, b *model.Batch, emit func(*model.Batch) error) error {
	return emit(b)
}

func (passThrough) Flush(context.Context, func(*model.Batch) error) error { return nil }

func TestResumeFirstRepeatsOverlappingParts(t *testing.T) {
	s := newServer(t, func(int, http.ResponseWriter) int { return 0 })
	r := newRun(t, s.URL, filepath.Join(t.TempDir(), "state"))
	r.Filter = passThrough{}
	var progress int64
	r.Done = func(n int64) { progress += n }
	var read []string
	part := func(name string, minT, maxT int64) Part {
		return Part{
			Name: name, Size: 1,
			Period: func(context.Context) (int64, int64) { return minT, maxT },
			Read: func(context.Context, func(*model.Batch) error, func(int64)) error {
				read = append(read, name)
				return nil
			},
		}
	}
	parts := []Part{part("adjacent", 0, 9), part("earlier", 5, 10), part("pending", 10, 19), part("later", 19, 29), part("independent", 10, 19)}
	parts[4].Period = nil
	for _, name := range []string{"adjacent", "earlier", "later", "independent"} {
		require.NoError(t, r.State.Add(name, Witness{}))
	}
	require.NoError(t, r.Do(t.Context(), parts))
	require.Equal(t, []string{"earlier", "later", "pending"}, read, "parts that were read")
	require.EqualValues(t, len(parts), progress, "reported progress")
}
