package pair

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// resolveEstimates prepares series that were read with estimates for merging. It returns the
// estimates of the merged series.
//
// An estimate of a counter is consistent only with the samples of its own sender. Next to those of
// another, it could look like a reset. In each downsampled interval, only the sender with the most
// samples therefore keeps its estimates, and the others lose their floats in these time ranges.
func resolveEstimates(parts []*model.Columns) (kept []model.Estimate) {
	if !slices.ContainsFunc(parts, func(p *model.Columns) bool { return len(p.Estimates) > 0 }) {
		return nil
	}
	rest, drop := make([][]model.Estimate, len(parts)), make([][]model.Estimate, len(parts))
	for i, p := range parts {
		rest[i] = p.Estimates
	}
	own := make([][]model.Estimate, len(parts))
	for {
		start := int64(math.MaxInt64)
		for _, list := range rest {
			if len(list) > 0 {
				start = min(start, model.DownsampleStart(list[0].MinT))
			}
		}
		if start == math.MaxInt64 {
			break
		}
		winner, most, end := 0, -1, start+model.DownsampleInterval
		for i, p := range parts {
			n, _ := slices.BinarySearchFunc(rest[i], end, func(e model.Estimate, t int64) int { return compare(e.MinT, t) })
			own[i], rest[i] = rest[i][:n], rest[i][n:]
			from, _ := slices.BinarySearch(p.T, start)
			if to, _ := slices.BinarySearch(p.T, end); n > 0 && to-from > most {
				winner, most = i, to-from
			}
		}
		kept = append(kept, own[winner]...)
		for i := range parts {
			if i != winner {
				drop[i] = append(append(drop[i], own[i]...), own[winner]...)
			}
		}
	}
	for i, p := range parts {
		slices.SortFunc(drop[i], func(a, b model.Estimate) int { return compare(a.MinT, b.MinT) })
		p.DropRanges(0, drop[i])
	}
	return kept
}
