package e2e

import (
	"testing"

	"github.com/strandline-db/strandline/bench/workload"
)

// TestLargeJobsFit runs jobs on stores that are so large that a job without a memory budget would exceed the limit.
//
//tier:headroom
func TestLargeJobsFit(t *testing.T) {
	t.Parallel()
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
			for _, step := range c.before {
				runStep(t, tour, step)
			}
			runStep(t, tour, c.step)
			for _, step := range c.after {
				runStep(t, tour, step)
			}
		})
	}
}
