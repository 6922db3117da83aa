package scraper

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// grow scrapes a response that requires more memory than the target has.
func (f *termFixture) grow(target *scrapeloop.Target) []string {
	var lines []string
	for i := range 1000 {
		lines = append(lines, fmt.Sprintf("new%d 1", i))
	}
	return f.scrapeFully(target, lines...)
}

func TestOwnFailureIsNoEvidence(t *testing.T) {
	target := newTarget("a", "job", "j", "namespace", "system")
	for reason, scrape := range map[skipReason]func(*termFixture){
		skipMemory: func(f *termFixture) {
			f.scraper.LimitTargetBytes(0)
			f.grow(target)
			f.scraper.LimitTargetBytes(1 << 30)
		},
		skipWriteFailed: func(f *termFixture) {
			f.failures = []error{model.ErrReadOnly}
			f.scrapeFully(target, "m 1", "ended 1")
		},
		skipOpenFiles: func(f *termFixture) { f.fail(target, &net.OpError{Err: syscall.EMFILE}) },
		skipPaused:    func(f *termFixture) { f.fail(target, scrapeloop.ErrPaused) },
	} {
		for _, scrapes := range []int{1, scrapepage.MaxFailedScrapes + 1} {
			f := newTermFixture(t, nil)
			f.scrapeFully(target, "m 1", "ended 1")
			for range scrapes {
				scrape(f)
			}
			skips := f.scraper.skips
			require.Equal(t, 1, f.batches, reason)
			require.EqualValues(t, scrapes, testutil.ToFloat64(skips.total.WithLabelValues(string(reason))), reason)
			require.EqualValues(t, 1, skips.count(reason), reason)
			require.Regexp(t, "^the scrape was (skipped|not stored): ", f.scraper.describe(f.term, "j", target, labels.NewBuilder(labels.EmptyLabels())).LastError)

			require.Equal(t, []string{"ended"}, f.scrapeFully(target, "m 1"), reason)
			require.Zero(t, skips.count(reason))
			require.Equal(t, []labels.Labels{labels.FromStrings("instance", "a", "job", "j")}, f.scraper.SkippedTargets())
			f.scrapeFully(target, "m 1")
			require.Empty(t, f.scraper.SkippedTargets())
		}
	}
}

func TestOwnLimitOfTargetFailsEvenWithoutMemory(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.job.SampleLimit = 1
	f.scrapeFully(target, "m 1")
	f.scraper.LimitTargetBytes(0)
	require.Equal(t, []string{"m"}, f.scrapeFully(target, "m 1", "a 1", "b 1"))
	require.Empty(t, f.scraper.SkippedTargets())
}

func TestSkippedSuccessorEndsNoSeries(t *testing.T) {
	f, old, successor := newTermFixture(t, nil), newTarget("a"), newTarget("a", "__metrics_path__", "/other")
	f.scrapeFully(old, "m 1", "ended 1")
	f.fail(successor, scrapeloop.ErrPaused)
	f.checkRemovals(time.Minute, successor)
	require.Empty(t, f.take())
	require.Zero(t, f.term.mu.table.Len(), "the series in memory")
	require.Equal(t, []string{"ended"}, f.scrapeFully(successor, "m 1"))
	require.Equal(t, []string{"m"}, f.fail(successor, errors.New("unreachable")))
}

// pair is a cluster with one other node.
type pair struct {
	topology.SoleLease
	other *Scraper
}

func (p pair) AskPeers(ctx context.Context, path, query string) ([][]byte, []string) {
	_, body := httpjson.NewCallMux(p.other.Calls()).Serve(ctx, path, query)
	return [][]byte{body}, nil
}

func TestSkippedTargetsOfOtherNodes(t *testing.T) {
	other := newTermFixture(t, nil)
	other.fail(newTarget("a"), scrapeloop.ErrPaused)
	s := New(Options{Node: topologytest.Node{Name: "n1", Lease: pair{other: other.scraper}}})
	s.pollSkippedOfPeers(t.Context())
	require.Equal(t, []labels.Labels{labels.FromStrings("instance", "a")}, s.SkippedTargets())

	other.scraper.skips.retain(nil)
	s.pollSkippedOfPeers(t.Context())
	require.Empty(t, s.SkippedTargets(), "the target was removed")
}

func TestMissedScrapesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{targets: 1, fsync: 2 * time.Second}
		f.run(t, 41*time.Second)
		s := f.scraper
		target := s.loops.Active()["j"][0]
		intervals := (target.LastScrape().UnixMilli() - f.times[0]) / 1000 // before the scrape in flight
		require.Equal(t, 10, f.batches)
		require.EqualValues(t, intervals-10, testutil.ToFloat64(s.skips.total.WithLabelValues("overrun")))
		require.EqualValues(t, 1, s.skips.count(skipOverrun))
		require.Equal(t, errOverrun.Error(), s.describe(s.term.Load(), "j", target, labels.NewBuilder(labels.EmptyLabels())).LastError)
		require.Contains(t, f.log.String(), "missed scrapes")
		require.Empty(t, s.SkippedTargets(), "alerts continue")
	})
}

func TestTargetThatTimesOutIsNoOverrun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{targets: 1, fsync: 20 * time.Millisecond, responseTime: time.Hour}
		f.run(t, time.Minute)
		require.EqualValues(t, 2, testutil.ToFloat64(f.scraper.skips.total.WithLabelValues("slow_target")))
		require.Zero(t, testutil.ToFloat64(f.scraper.skips.total.WithLabelValues("overrun")))
	})
}
