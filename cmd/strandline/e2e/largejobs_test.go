package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/bench/workload"
)

// TestReleasedCrashLoops lets a release without a memory budget for jobs work on an aged store, and kills it when it
// exceeds the memory limit. This version must then start on the same files, and finish the work within that limit.
//
//tier:headroom
func TestReleasedCrashLoops(t *testing.T) {
	t.Parallel()
	needRelease(t, *beforeJobs)
	for _, c := range []struct {
		step          string
		store         workload.AgedOptions
		before, after []string
	}{
		{step: "healing", store: workload.AgedOptions{EndedSeries: 720_000}, before: []string{"replication"}},
		{step: "retention-rule", store: workload.AgedOptions{EndedSeries: 720_000}, after: []string{"verify"}},
		{step: "deduplication", store: workload.AgedOptions{DedupSeries: 300_000}, after: []string{"verify"}},
		{step: "cold-compaction", store: workload.AgedOptions{ColdSeries: 150_000, LabelBytes: 4000}, after: []string{"verify"}},
	} {
		t.Run(c.step, func(t *testing.T) {
			t.Parallel()
			tour := newTour(t, c.store)
			tour.Binary = *beforeJobs
			for _, step := range c.before {
				_, err := tour.Run(t.Context(), step)
				require.NoError(t, err)
			}
			require.NoError(t, tour.RunUntilKilled(t.Context(), c.step), "the release must exceed the memory limit")
			tour.Binary = program
			runStep(t, tour, c.step)
			for _, step := range c.after {
				runStep(t, tour, step)
			}
		})
	}
}
