package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

func TestRestoreErrorSuggestsUsableFlags(t *testing.T) {
	for _, c := range []struct {
		cause              error
		time, allowMissing bool
	}{
		{nil, true, false},
		{engine.ErrNoTimeRange, false, false},
		{errors.Join(engine.ErrNoTimeRange, engine.ErrMissingObjects), false, true},
		{engine.ErrEarlierRelease, true, true},
	} {
		text := restoreError("s3://bucket", errors.Join(engine.ErrNotRecoverable, c.cause)).Error()
		require.Equal(t, c.time, strings.Contains(text, "use --time"), text)
		require.Equal(t, c.allowMissing, strings.Contains(text, "use --allow-missing"), text)
	}
}

func TestTierRestoreWarnsOfCombinedStores(t *testing.T) {
	report := func(storeIDs ...string) string {
		var out strings.Builder
		require.NoError(t, writeRestoredTier(&out, "data", storeIDs, &engine.RestoredTier{Windows: make([]engine.RestoredWindow, 1)}))
		return out.String()
	}
	require.Contains(t, report("new", "old"), "a series that new lacks counts as deleted")
	require.NotContains(t, report("new"), "warning")
}
