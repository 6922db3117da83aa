package scraper

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"
)

// scrapeAt commits a scrape with the given timestamps, of which the last is that of the scrape, and returns those
// that it wrote. during runs while the request is in flight.
func (f *termFixture) scrapeAt(target *scrape.Target, during func(), timestamps ...time.Time) []int64 {
	a := f.scraper.AppenderV2(scrape.ContextWithTarget(context.Background(), target))
	during()
	for i, t := range timestamps {
		_, _ = a.Append(0, labels.FromStrings("__name__", string(rune('a'+i))), 0, t.UnixMilli(), 1, nil, nil, storage.AppendV2Options{}) // never fails
	}
	_ = a.Commit() // never fails
	defer f.take()
	return f.times
}

func TestWrongTimestampsAreCorrected(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	exposed := time.UnixMilli(7)
	for _, offset := range []time.Duration{10 * time.Minute, -17 * time.Second} {
		f.now = f.now.Add(10 * time.Second)
		require.Equal(t, []int64{7, f.now.UnixMilli()}, f.scrapeAt(target, func() {}, exposed, f.now.Add(offset)))
	}
	f.now = f.now.Add(10 * time.Second)
	aligned := f.now.Add(-2 * time.Millisecond)
	require.Equal(t, []int64{7, aligned.UnixMilli()}, f.scrapeAt(target, func() {}, exposed, aligned))
}

func TestScrapesAfterClockIsSetBack(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.scrape(target, "a")
	f.now = f.now.Add(-17 * time.Second)
	require.Empty(t, f.scrape(target, "a"))
	require.ErrorIs(t, f.term.storeError(target), errSetBack)
	require.Equal(t, []string{"a"}, f.scrape(target, "a"))

	stuck := f.now // the scrape package repeats this timestamp
	f.now = f.now.Add(-10 * time.Minute)
	require.Equal(t, []int64{f.now.UnixMilli()}, f.scrapeAt(target, func() {}, stuck))
}

func TestNewOwnerWritesAfterPreviousOne(t *testing.T) {
	target := newTarget("a")
	cluster := &granting{grants: map[uint64]uint64{unitOf(target): 1}}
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
		cluster := &granting{grants: map[uint64]uint64{unitOf(target): 1}}
		f := newTermFixture(t, cluster)
		if c.before != nil {
			c.before(cluster)
		}
		written := f.scrapeAt(target, func() {
			f.now = f.now.Add(c.duration)
			if c.during != nil {
				c.during(cluster)
			}
		}, f.now)
		require.Equal(t, c.stored, len(written) > 0, name)
	}
}
