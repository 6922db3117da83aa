package e2e

import (
	"cmp"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	churnShards   = 2
	churnPods     = 10 // all are replaced daily
	churnInterval = 5 * time.Minute
)

// TestReleasedClusterWithOldHistory upgrades a cluster of the latest release node by node and rolls it back, while it
// receives writes. It has months of churned history from an HA pair, in wide blocks. At each step, all replicas must have the
// same hash and results, while each divides the blocks that the retention cutoff has reached.
//
//tier:released
func TestReleasedClusterWithOldHistory(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	const day = 24 * time.Hour
	today := time.Now().Truncate(day)
	days := 84 + int(today.Sub(time.Unix(0, 0))/day)%28 // from the start of a cold window
	oldest := today.Add(-time.Duration(days) * day)
	retentionDays := 400 // A shorter retention would result in narrow blocks.
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}}
	c.more = func(string) []string {
		return []string{fmt.Sprint("--shards=", churnShards), fmt.Sprintf("--retention=%dd", retentionDays), "--flush-interval=2s"}
	}
	c.place(t)
	c.form(t)
	for d := range days {
		require.NoError(t, writeRetrying(t.Context(), c.nodes[0], churnedPairs(d, oldest.Add(time.Duration(d)*day))))
	}
	for i := range c.nodes {
		c.awaitOldestBlocks(t, i, "wide and deduplicated", isWideAndDeduplicated)
	}

	// The query omits the days that will expire, but includes the rest of their blocks.
	queriedDays := days - 5
	query := url.Values{"query": {fmt.Sprintf("sum(count_over_time(churned[%dd]))", queriedDays)}, "time": {fmt.Sprint(today.Unix())}}
	want := fmt.Sprintf(`{"metric":{},"value":[%d,"%d"]}`, today.Unix(), queriedDays*churnPods*int(day/churnInterval))
	hourly := url.Values{"query": {"sum(rate(steady[1h]))"}, "step": {"1h"},
		"start": {fmt.Sprint(today.Add(-time.Duration(queriedDays) * day).Unix())}, "end": {fmt.Sprint(today.Unix())}}
	wantHourly := seriesOf(t, c.nodes[0].base, "query_range", hourly)
	require.Len(t, wantHourly, 1)

	retentionDays = days + 2
	c.replaceAll(t, *latest)
	l := newLedger()
	first := time.Now().Add(-time.Hour).UnixMilli()
	next := first
	restart := func(i int, binary string) {
		t.Logf("restarting n%d with %s", i+1, binary)
		progress := &gaps{}
		stop := startWriters(t, c.addrs[:], l, next, progress)
		progress.more(t, 20)
		c.programs[i] = binary
		c.restart(t, i)
		progress.more(t, 20)
		next = stop() + 1
		c.sameHashes(t)
		for _, n := range c.nodes {
			l.check(t, n.base, first, next)
			require.Equal(t, []string{want}, seriesOf(t, n.base, "query", query))
			require.Equal(t, wantHourly, seriesOf(t, n.base, "query_range", hourly))
		}
	}

	retentionDays = days - 2 // too small a change for a confirmation
	restart(1, *latest)
	restart(2, *latest)
	restart(0, program)
	c.awaitOldestBlocks(t, 0, "narrow", isNarrow)
	c.sameHashes(t)
	restart(1, program)
	restart(2, program)
	for i := range c.nodes {
		restart(i, *latest)
	}
	c.awaitOldestBlocks(t, 0, "still narrow", isNarrow)
	c.nodes[0].terminate(t)
	check := start(t, *latest, "check", "data", filepath.Join(c.dir, "n1"))
	require.NoError(t, check.awaitExit(t), "%s", check.wrote())
}

// churnedPairs returns the samples that both senders of an HA pair have for the pods of one day, and those of a
// long-lived series.
func churnedPairs(day int, midnight time.Time) (series []prompb.TimeSeries) {
	const samples = int(24 * time.Hour / churnInterval)
	for pod := range churnPods {
		for i, replica := range []string{"a", "b"} {
			from := midnight.Add(time.Duration(i+1) * time.Second)
			series = append(series, containerSeries("churned", day*churnPods+pod, from, churnInterval, samples, "__replica__", replica))
		}
	}
	return append(series, containerSeries("steady", 0, midnight, time.Minute, 24*60))
}

// awaitOldestBlocks waits until the oldest block of each shard on node i meets a condition. That can take several runs of
// the maintenance, which are a minute apart.
func (c *trio) awaitOldestBlocks(t *testing.T, i int, what string, condition func(shard.BlockRef) bool) {
	t.Helper()
	for s := range churnShards {
		dir := filepath.Join(c.dir, fmt.Sprintf("n%d/shards/%03d", i+1, s))
		require.Eventually(t, func() bool {
			m, err := shard.ReadManifest(vfs.OS{}, dir)
			if err != nil || len(m.Blocks) == 0 {
				return false
			}
			return condition(slices.MinFunc(m.Blocks, func(a, b shard.BlockRef) int { return cmp.Compare(a.MinT, b.MinT) }))
		}, 5*patience, 200*time.Millisecond, "the oldest block in %s must be %s", dir, what)
	}
}
