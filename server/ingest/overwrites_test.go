package ingest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOverwritesRemembersRecentSamples(t *testing.T) {
	o := newOverwrites(nil, nil)
	record := func(from, count int, fingerprint uint64) []overwrite {
		var ids []SampleID
		var fingerprints []uint64
		for i := from; i < from+count; i++ {
			ids = append(ids, SampleID{series: uint64(i % 100), ms: int64(i / 100)})
			fingerprints = append(fingerprints, fingerprint)
		}
		return o.record(ids, fingerprints)
	}
	const total = 3*recentSamples + 10
	require.Empty(t, record(0, total, 1))
	require.Empty(t, record(total-20, 20, 1), "a retry")
	require.Equal(t, []overwrite{{0, 1}}, record(total-recentSamples, 1, 2), "the oldest sample that must be remembered")
	require.Equal(t, []overwrite{{0, 1}, {1, 1}}, record(total-2, 4, 2))
	require.Empty(t, record(total-2, 4, 2), "a retry of the overwrite")
}
