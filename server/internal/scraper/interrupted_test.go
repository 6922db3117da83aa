package scraper

import (
	"errors"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"
)

// interruptedFixture returns a process that has started at 1105 s, and has saved targets with an interval of 10 s.
func interruptedFixture(t *testing.T, instances ...string) (*termFixture, *interruptions) {
	f := newTermFixture(t, nil)
	for _, instance := range instances {
		f.scrapeFully(newTarget(instance), "m 1")
	}
	f = f.restart(t, nil)
	f.now = time.Unix(1105, 0)
	return f, newInterruptions(f.scraper)
}

// skippedAt returns the instances that count as skipped at a time in seconds.
func (f *termFixture) skippedAt(in *interruptions, seconds int64, started time.Time) (instances []string) {
	f.now = time.Unix(seconds, 0)
	for _, identity := range in.update(f.term.ctx, started) {
		instances = append(instances, identity.Get("instance"))
	}
	return instances
}

func TestOnlyUnscrapedTargetsAreSkippedDuringDiscovery(t *testing.T) {
	f, in := interruptedFixture(t, "waiting", "down", "moved", "ended", "unstored")
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `load 10s
		up{instance="waiting"} 1x110 _x5 1x5
		up{instance="down"} 0x110
		up{instance="moved"} 1x111
		up{instance="ended"} 1x105 stale
		up{instance="pushed"} 1x110`)
	both := []string{"waiting", "down"}
	require.ElementsMatch(t, both, f.skippedAt(in, 1150, time.Time{}))
	require.ElementsMatch(t, both, f.skippedAt(in, 1155, time.Now()), "before the first scrape")
	require.ElementsMatch(t, both, f.skippedAt(in, 1165, time.Now()), "before the second scrape")
	require.Equal(t, []string{"down"}, f.skippedAt(in, 1175, time.Now()))
	require.Empty(t, f.skippedAt(in, 1180, time.Now().Add(-time.Minute)), "discovery has not found the target")
	require.Empty(t, in.targets)
}

func TestNoTargetIsSkippedAfterPromptDiscovery(t *testing.T) {
	f, in := interruptedFixture(t, "a")
	require.Empty(t, f.skippedAt(in, 1115, time.Time{}))
	require.Empty(t, f.skippedAt(in, 1120, time.Now()))
	require.Empty(t, in.targets)
}

func TestTargetIsNotSkippedDuringDiscoveryUntilItIsOverdue(t *testing.T) {
	f, in := interruptedFixture(t, "a")
	for _, target := range in.targets {
		target.interval = time.Minute
	}
	f.scraper.o.Storage = promqltest.LoadedStorage(t, "load 10s\n"+`up{instance="a"} 1x110`)
	require.Empty(t, f.skippedAt(in, 1165, time.Time{}))
	require.Equal(t, []string{"a"}, f.skippedAt(in, 1170, time.Time{}))
}

func TestInterruptedTargetsOutlastAFailedQuery(t *testing.T) {
	f, in := interruptedFixture(t, "a")
	working := f.scraper.o.Storage
	failing := storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return nil, errors.New("no quorum") })
	f.scraper.o.Storage = failing
	require.Empty(t, f.skippedAt(in, 1120, time.Time{}))
	f.scraper.o.Storage = working
	require.Equal(t, []string{"a"}, f.skippedAt(in, 1125, time.Time{}))
	f.scraper.o.Storage = failing
	require.Equal(t, []string{"a"}, f.skippedAt(in, 1130, time.Time{}))
}
