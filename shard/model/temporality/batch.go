package temporality

import (
	"slices"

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

// Without returns a copy of a batch with plain start timestamps. It shares the other memory of b.
func Without(b *model.Batch) *model.Batch {
	plain := *b
	plain.ST = AppendStarts(make([]int64, 0, len(b.ST)), b.ST)
	plain.Hist = slices.Clone(b.Hist)
	for i := range plain.Hist {
		plain.Hist[i].ST = Start(plain.Hist[i].ST)
	}
	plain.Exemplars = slices.Clone(b.Exemplars)
	for i, e := range plain.Exemplars {
		if !e.IsSummary() {
			continue
		}
		if s := e.Summary(); len(s.T) > 0 {
			s.ST = Start(s.ST)
			plain.Exemplars[i] = s.Exemplar()
		}
	}
	return &plain
}
