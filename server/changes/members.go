package changes

import (
	"cmp"
	"math"
	"slices"
	"unsafe"
)

// maxMembers limits the memory for the members of all groups of a metric. Further series are not listed.
const maxMembers = 10_000

// member is a series that appeared or ended. A search keeps members only if each series has its own row.
type member struct {
	key          []byte
	coverage     steps
	gained, lost float64 // see presenceChange
}

// addMember includes a series that is not permanent.
func (m *metricScan) addMember(c *churn, key []byte, s *signal) error {
	gained, lost := presenceChange(m.grid, s)
	if m.members >= maxMembers || gained == 0 && lost == 0 {
		return nil
	}
	m.members++
	c.members = append(c.members, &member{slices.Clone(key), s.coverage, gained, lost})
	return m.memory.Add(int(unsafe.Sizeof(member{})) + len(key))
}

// split replaces a finding about the number of series in a group with one for each series that it represents.
func (c *churn) split(f *finding) (list []*finding) {
	if f.measure != measureSeries || f.series == 1 || len(c.members) == 0 {
		return []*finding{f}
	}
	before, during := 1.0, 0.0
	weight := func(m *member) float64 { return m.lost }
	if math.IsNaN(f.before) || f.during > f.before {
		before = math.NaN()
		during = 1
		weight = func(m *member) float64 { return m.gained }
	}
	slices.SortStableFunc(c.members, func(a, b *member) int { return cmp.Compare(weight(b), weight(a)) })
	for _, m := range c.members[:min(f.series, len(c.members), maxLimit)] {
		if weight(m) > 0 {
			list = append(list, &finding{key: m.key, measure: measureSeries, values: m.coverage, before: before, during: during, series: 1, score: f.score})
		}
	}
	return list
}
