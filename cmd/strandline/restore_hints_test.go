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
