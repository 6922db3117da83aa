package ingest

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// rejectLast records the names in a batch, and rejects its last series.
type rejectLast struct{ names []string }

func (r *rejectLast) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	for _, s := range b.Series {
		r.names = append(r.names, string(model.KeyValue(s.Key, "__name__")))
	}
	return model.AppendResult{Rejected: []model.Rejection{{Series: len(b.Series) - 1, Err: model.ErrSeriesLimit}}}, nil
}

func TestPartialAppender(t *testing.T) {
	b := &model.Batch{}
	for _, name := range []string{"lost", "a", "renamed", "b"} {
		b.Add(labels.FromStrings("__name__", name), time.Unix(1, 0), 1)
	}
	next := &rejectLast{}
	relabel := func(key []byte) []byte { return bytes.ReplaceAll(key, []byte("renamed"), []byte("is_lost")) }
	lostByName := func() func([]byte) bool {
		return func(key []byte) bool { return bytes.Contains(key, []byte("lost")) }
	}
	res, err := PartialAppender{Next: next, Unavailable: lostByName, StoredKey: relabel}.Append(t.Context(), b)
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, next.names)
	require.Equal(t, []model.Rejection{{Series: 0, Err: ErrNoQuorum}, {Series: 2, Err: ErrNoQuorum}, {Series: 3, Err: model.ErrSeriesLimit}}, res.Rejected)
	require.Len(t, b.Series, 4)
}
