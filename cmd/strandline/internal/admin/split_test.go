package admin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
)

func TestSplitPlanWarnsNearSizeLimit(t *testing.T) {
	s := newPreviewService(t, 0)
	appendAt(t, s.DB, []int64{1, 2, 3})
	require.NoError(t, s.DB.Flush(t.Context()))
	size, _ := s.DB.ShardBytes(0)
	warnings := func(limit int64) []string {
		require.NoError(t, s.DB.SetRetention(t.Context(), engine.RetentionSettings{Retention: -1, Bytes: limit}))
		plan, err := s.splitPlan(t.Context(), api.Params{})
		require.NoError(t, err)
		return plan.(SplitPlan).Warnings
	}
	require.Empty(t, warnings(-1))
	require.Empty(t, warnings(2*size))
	near := warnings(size * 10 / 9)
	require.Len(t, near, 1)
	require.Contains(t, near[0], "this server uses about 90% of retention-bytes")
}
