package relabeler

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/shard/model"
)

// Change is a batch after relabeling or after a Policy. It shares the samples of its input, and is valid until Release.
type Change struct {
	Batch   *model.Batch
	Dropped Dropped

	relabeler   *Relabeler
	job         *job // nil if Batch is the input
	inputSeries int
	counters    []prometheus.Counter // see ruleSet.counters
}

// LeavesNothing reports whether the change has removed everything that the batch had.
func (c *Change) LeavesNothing() bool {
	return c.job != nil && len(c.Batch.Series)+len(c.Batch.Metadata) == 0
}

// Complete must be called once if Batch has been stored with the result res, so that a retried batch counts once
// in the metrics. It returns the result for the input, whose counts do not include what was dropped.
func (c *Change) Complete(res model.AppendResult) model.AppendResult {
	if c.job == nil {
		return res
	}
	for i, n := range c.job.counts {
		if n > 0 {
			c.counters[i].Add(float64(n))
		}
	}
	return c.job.translate(res, c.inputSeries)
}

// Release makes the memory of the change available for reuse.
func (c *Change) Release() {
	if c.job != nil {
		c.relabeler.release(c.job)
	}
}
