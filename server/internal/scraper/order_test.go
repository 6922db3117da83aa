package scraper

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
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
	f.now = f.now.Add(10 * time.Second)
	grouped := f.now.Add(-scrapeloop.MaxStartDelay)
	require.Equal(t, []int64{7000, grouped.UnixMilli()}, f.scrapeAt(target, func() {}, grouped, lines))
}

func TestScrapesAfterClockIsSetBack(t *testing.T) {
	f := newTermFixture(t, nil)
	target := newTarget("a")
	var log strings.Builder
	f.scraper.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	f.scrape(target, "a")
	f.now = f.now.Add(-17 * time.Second)
	require.Empty(t, f.scrape(target, "a"))
	require.ErrorIs(t, f.scraper.skips.last(target).err, errSetBack)
	require.Equal(t, []string{"a"}, f.scrape(target, "a"))
	require.NotContains(t, log.String(), "rates will be wrong")

	f.now = f.now.Add(-10 * time.Minute)
	require.Equal(t, []int64{f.now.UnixMilli()}, f.scrapeAt(target, func() {}, f.now, "a 1\n"))
	require.Contains(t, log.String(), "rates will be wrong")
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
		before granting
		moves  bool // during the scrape
		stored bool
	}{
		"owner":                       {stored: true},
		"moved during the scrape":     {moves: true},
		"replaced while unreachable":  {before: granting{doubtful: true, replaced: true}},
		"replaced while suspended":    {before: granting{replaced: true}},
		"after an election":           {before: granting{doubtful: true}, stored: true},
		"no leader":                   {before: granting{doubtful: true, err: model.ErrUnavailable}},
		"only the leader can connect": {before: granting{err: model.ErrUnavailable}, stored: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := &c.before
			cluster.grants = map[uint64]uint64{unitOf(target.Target): 1}
			f := newTermFixture(t, cluster)
			written := f.scrapeAt(target, func() {
				if c.moves {
					clear(cluster.grants)
				}
			}, f.now, "a 1\n")
			require.Equal(t, c.stored, len(written) > 0, name)
		})
	}
}

// resumed is the cluster of a machine that has just been resumed. The leader is unreachable, and the lease seems to be recent.
type resumed struct {
	granting
	since time.Time
}

func (r *resumed) Fence(uint64) (int64, bool) { return 0, time.Since(r.since) < renewalTime }

func TestResumedMachineDoesNotTrustItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newTarget("a")
		f := newTermFixture(t, &resumed{granting{grants: map[uint64]uint64{unitOf(target.Target): 1}, err: model.ErrUnavailable}, time.Now()})
		require.Empty(t, f.scrape(target, "a"))
		require.Equal(t, skipUnconfirmed, f.scraper.skips.last(target).reason)
	})
}

// unleased is the cluster of a node whose lease has expired.
type unleased struct{ granting }

func (*unleased) Epoch() uint64 { return 0 }

func TestExpiredLeaseIsNoMove(t *testing.T) {
	target := newTarget("a")
	for want, cluster := range map[skipReason]topology.Lease{skipUnconfirmed: &unleased{}, "": &granting{}} {
		f := newTermFixture(t, cluster)
		require.Empty(t, f.scrape(target, "a"))
		require.Equal(t, want, f.scraper.skips.last(target).reason)
	}
}

// electing is a cluster that has no leader until a given time.
type electing struct {
	granting
	until time.Time
}

func (e *electing) Confirm(ctx context.Context, id, grant uint64) (bool, error) {
	if time.Now().Before(e.until) {
		return false, model.ErrUnavailable
	}
	return e.granting.Confirm(ctx, id, grant)
}

func TestScrapeSurvivesElectionBeyondItsInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newTarget("a")
		cluster := &electing{until: time.Now().Add(4 * time.Second)}
		cluster.granting = granting{grants: map[uint64]uint64{unitOf(target.Target): 1}, doubtful: true}
		f := newTermFixture(t, cluster)
		due := f.now
		respondSlowly := func() { f.now = f.now.Add(target.Interval() - time.Second) }
		require.Equal(t, []int64{due.UnixMilli()}, f.scrapeAt(target, respondSlowly, due, "a 1\n"))
	})
}
