package scraper

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
)

// scrapeAt commits a scrape that is due at a time of the local clock, and returns the timestamps that it wrote. during runs while
// the request is in flight.
func (f *termFixture) scrapeAt(target *scrapeloop.Target, during func(), due time.Time, lines string) []int64 {
	tx := f.scraper.Begin(target, due)
	during()
	f.commit(target, tx, lines)
	defer f.take()
	return f.times
}

func TestWrongTimestampsAreCorrected(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	const lines = "a 1 7\nb 1\n"
	for _, offset := range []time.Duration{10 * time.Minute, -17 * time.Second} {
		f.now = f.now.Add(10 * time.Second)
		require.Equal(t, []int64{7000, f.now.UnixMilli()}, f.scrapeAt(target, func() {}, f.now.Add(offset), lines))
	}
	f.now = f.now.Add(10 * time.Second)
	aligned := f.now.Add(-2 * time.Millisecond)
	require.Equal(t, []int64{7000, aligned.UnixMilli()}, f.scrapeAt(target, func() {}, aligned, lines))
}

func TestScrapesAfterClockIsSetBack(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.scrape(target, "a")
	f.now = f.now.Add(-17 * time.Second)
	require.Empty(t, f.scrape(target, "a"))
	require.ErrorIs(t, f.term.storeError(target), errSetBack)
	require.Equal(t, []string{"a"}, f.scrape(target, "a"))

	f.now = f.now.Add(-10 * time.Minute)
	require.Equal(t, []int64{f.now.UnixMilli()}, f.scrapeAt(target, func() {}, f.now, "a 1\n"))
}

func TestNewOwnerWritesAfterPreviousOne(t *testing.T) {
	target := newTarget("a")
	cluster := &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}}
	f := newTermFixture(t, cluster)
	cluster.after = f.now.Add(10 * time.Second).UnixMilli()
	require.Empty(t, f.scrape(target, "up"))
	require.Equal(t, []string{"up"}, f.scrape(target, "up"))
}

func TestPreviousOwnerStopsWriting(t *testing.T) {
	target := newTarget("a")
	for name, c := range map[string]struct {
		before, during func(*granting)
		duration       time.Duration
		stored         bool
	}{
		"stopped before the scrape":  {before: func(g *granting) { clear(g.grants) }},
		"replaced while unreachable": {before: func(g *granting) { g.doubtful, g.replaced = true, true }},
		"during an election":         {before: func(g *granting) { g.doubtful = true }, stored: true},
		"moved during a fast scrape": {during: func(g *granting) { clear(g.grants) }, duration: time.Second, stored: true},
		"moved during a slow scrape": {during: func(g *granting) { clear(g.grants) }, duration: 7 * time.Second},
		"slow scrape":                {duration: 7 * time.Second, stored: true},
	} {
		cluster := &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}}
		f := newTermFixture(t, cluster)
		if c.before != nil {
			c.before(cluster)
		}
		written := f.scrapeAt(target, func() {
			f.now = f.now.Add(c.duration)
			if c.during != nil {
				c.during(cluster)
			}
		}, f.now, "a 1\n")
		require.Equal(t, c.stored, len(written) > 0, name)
	}
}
