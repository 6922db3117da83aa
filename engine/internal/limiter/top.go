package limiter

import (
	"cmp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard"
)

// SeriesCount is the number of series of a metric, job or label.
type SeriesCount struct {
	Name   string `json:"name"`
	Series int    `json:"series"`
}

// LargestByValue returns the values of a label that have the most active series.
func LargestByValue(shards []*shard.Shard, label string, limit int) []SeriesCount {
	counts := map[string]int{}
	for _, s := range shards {
		s.AddSeriesByValue(counts, label)
	}
	return Largest(counts, limit)
}

// Largest returns the entries with the highest counts, in descending order.
func Largest(counts map[string]int, limit int) []SeriesCount {
	out := make([]SeriesCount, 0, limit+1)
	for name, n := range counts {
		c := SeriesCount{name, n}
		i, _ := slices.BinarySearchFunc(out, c, func(a, b SeriesCount) int { return cmp.Or(b.Series-a.Series, strings.Compare(a.Name, b.Name)) })
		out = slices.Insert(out, i, c)[:min(len(out)+1, limit)]
	}
	return out
}
