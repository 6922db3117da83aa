package degraded

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

// lostByName makes the series unavailable whose labels contain "lost".
func lostByName() func([]byte) bool {
	return func(key []byte) bool { return bytes.Contains(key, []byte("lost")) }
}

// rejectLast records the names in a batch, and rejects its last series.
type rejectLast struct{ names []string }

func (r *rejectLast) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	for _, s := range b.Series {
		r.names = append(r.names, string(model.KeyValue(s.Key, "__name__")))
	}
	return model.AppendResult{Rejected: []model.Rejection{{Series: len(b.Series) - 1, Err: model.ErrSeriesLimit}}}, nil
}

func TestAppender(t *testing.T) {
	b := &model.Batch{}
	for _, name := range []string{"lost", "a", "renamed", "b"} {
		b.Add(labels.FromStrings("__name__", name), time.Unix(1, 0), 1)
	}
	next := &rejectLast{}
	relabel := func(key []byte) []byte { return bytes.ReplaceAll(key, []byte("renamed"), []byte("is_lost")) }
	res, err := Appender{Next: next, Unavailable: lostByName, StoredKey: relabel}.Append(t.Context(), b)
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, next.names)
	require.Equal(t, []model.Rejection{{Series: 0, Err: ErrNoQuorum}, {Series: 2, Err: ErrNoQuorum}, {Series: 3, Err: model.ErrSeriesLimit}}, res.Rejected)
	require.Len(t, b.Series, 4)
}

func TestReader(t *testing.T) {
	store, b := querytest.New(), &model.Batch{}
	for name, seconds := range map[string][]int64{
		"current": {570, 585}, "delayed": {555, 570}, "slow": {100, 400}, "new": {550},
		"lost": {585, 600}, "stalled": {545, 560}, "single": {450},
	} {
		for _, second := range seconds {
			b.Add(labels.FromStrings("__name__", name), time.Unix(second, 0), 1)
		}
	}
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	selection, err := model.Select(t.Context(), Reader{Reader: store, Unavailable: lostByName}, &model.SelectRequest{MaxT: 600_000})
	require.NoError(t, err)
	defer selection.Close()
	var names []string
	for _, s := range selection.Series {
		names = append(names, s.Labels().Get("__name__"))
	}
	require.Equal(t, []string{"current", "delayed", "new", "slow"}, names)
}
