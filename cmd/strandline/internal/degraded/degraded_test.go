package degraded

import (
	"bytes"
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
