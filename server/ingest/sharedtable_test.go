package ingest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBackfillCausesFewInspections(t *testing.T) {
	var keys [][]byte
	for i := range 2 * lateInspectionBurst {
		keys = append(keys, fmt.Append(nil, i))
	}
	table := newSharedTable()
	inspect := func(keys [][]byte, isLate bool, now time.Time) (inspected map[string]bool) {
		inspected = map[string]bool{}
		for range 4 {
			for key := range table.countIrregular(keys, isLate, now) {
				inspected[key] = true
			}
		}
		return inspected
	}

	now := time.Unix(1e9, 0)
	require.Len(t, inspect(keys, true, now), lateInspectionBurst)
	require.Len(t, inspect([][]byte{[]byte("live")}, false, now), 1, "a backfill must not delay the inspection of live series")

	// The series of a second sender that lags are all inspected eventually.
	last := string(keys[len(keys)-1])
	for minutes := 1; !inspect(keys, true, now.Add(time.Duration(minutes)*time.Minute))[last]; minutes++ {
		require.Less(t, minutes, 10)
	}
}
