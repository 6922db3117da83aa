package overlap

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// every returns timestamps from first to last with a step, all given in seconds.
func every(step, first, last int64) (times []int64) {
	for t := first; t <= last; t += step {
		times = append(times, t*1000)
	}
	return times
}

func TestCoverage(t *testing.T) {
	for name, c := range map[string]struct {
		source, stored, covered []int64
		imported                func(int64) bool
	}{
		"empty destination":      {source: every(15, 0, 300)},
		"remote write":           {source: every(15, 0, 300), stored: every(15, 150, 600)},
		"remote write with loss": {source: every(15, 0, 300), stored: every(45, 0, 600)},
		"scraping alongside":     {source: every(15, 0, 300), stored: every(15, 157, 600), covered: every(15, 165, 300)},
		"longer interval":        {source: every(15, 0, 300), stored: every(60, 157, 600), covered: every(15, 165, 300)},
		"next scrape is pending": {source: every(15, 0, 300), stored: every(15, 157, 292), covered: every(15, 165, 300)},
		"scraping has stopped":   {source: every(15, 0, 900), stored: every(15, 157, 292), covered: every(15, 165, 285)},
		"repeated import": {source: every(15, 0, 300), stored: slices.Concat(every(15, 0, 150), every(60, 157, 600)),
			covered: every(15, 165, 300)},
		"outage of the destination": {source: every(15, 15, 300), stored: slices.Concat(every(15, 7, 97), every(15, 202, 600)),
			covered: slices.Concat(every(15, 15, 90), every(15, 210, 300))},
		"continuation of an import": {source: every(15, 300, 600), stored: every(15, 0, 285)},
		"gap between two imports":   {source: every(15, 300, 300), stored: slices.Concat(every(15, 0, 285), every(15, 315, 600))},
		"out-of-order samples":      {source: every(60, 7, 300), stored: every(15, 0, 300), imported: func(t int64) bool { return t <= 300_000 }},
		"stray sample in a gap":     {source: every(15, 0, 600), stored: slices.Concat(every(15, 0, 90), every(1, 307, 307), every(15, 510, 600))},
		"source has imported some scrapes": {source: slices.Concat(every(15, 0, 90), every(15, 97, 202), every(15, 210, 300)),
			stored: every(15, 0, 300), covered: every(15, 97, 202)},
		"unrelated late samples": {source: every(15, 0, 9000), stored: every(3600, 7, 9000)},
	} {
		var covered []int64
		coverage := NewCoverage(c.source, c.stored, c.imported)
		for _, at := range c.source {
			if coverage.Covers(at) {
				covered = append(covered, at)
			}
		}
		require.Equal(t, c.covered, covered, "overlapping timestamps: %s", name)
	}
}

func TestInterleaved(t *testing.T) {
	for name, c := range map[string]struct{ source, stored, want []int64 }{
		"long interval":        {every(900, 0, 9000), every(900, 100, 9000), every(900, 900, 9000)},
		"two scrapes":          {every(15, 0, 900), every(15, 37, 52), every(15, 45, 60)},
		"remote write":         {every(900, 0, 9000), every(900, 1800, 9000), nil},
		"detected overlap":     {every(15, 0, 900), every(15, 157, 292), nil},
		"outage of the source": {slices.Concat(every(15, 0, 90), every(15, 300, 400)), every(15, 97, 292), nil},
		"continuation":         {every(900, 0, 9000), every(900, 9100, 18000), nil},
	} {
		require.Equal(t, c.want, NewCoverage(c.source, c.stored, nil).Interleaved(), name)
	}
}
