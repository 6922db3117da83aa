package temporality

import (
	"github.com/strandline-db/strandline/shard/model"
)

// Scan reports whether any sample of a batch has a temporality, and whether any is a delta.
func Scan(b *model.Batch) (hasRecorded, hasDeltas bool) {
	var kinds uint // a bit per kind
	for _, st := range b.ST {
		kinds |= 1 << Of(st)
	}
	for i := range b.Hist {
		kinds |= 1 << Of(b.Hist[i].ST)
	}
	for _, e := range b.Exemplars {
		if e.IsSummary() {
			kinds |= 1 << Of(e.Summary().ST)
		}
	}
	return kinds&^(1<<Unrecorded) != 0, kinds&(1<<Delta) != 0
}
