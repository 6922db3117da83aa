package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

// TestReleasedClusterWithDownsampledImport checks that an import of downsampled data fails while a node
// is below its feature level, that the others can be rolled back until it succeeds, and that the data
// then survives a crash of all nodes.
//
//tier:released
func TestReleasedClusterWithDownsampledImport(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{program, program, *latest}}
	c.more = func(string) []string { return []string{"--shards=2", "--flush-interval=2h", "--head-bytes=64MiB"} }
	c.holdReleased(engine.LevelSummaries - 1)
	c.place(t)
	c.form(t)
	l := &histogramLoad{first: time.Now().Add(-time.Hour).Truncate(time.Second)}
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	bases := []string{c.nodes[0].base, c.nodes[1].base, c.nodes[2].base}
	writer.Go(func() { l.run(ctx, t, bases) })
	defer cancel()
	change := func(i int, to string) {
		c.nodes[i].terminate(t)
		c.programs[i] = to
		c.launch(t, i)
		c.await(t, i)
		l.more(t)
	}

	at := time.Now().Add(-72 * time.Hour).Truncate(time.Hour).UnixMilli()
	lines := ""
	for s := range 8 { // 60 samples with a sum of 130
		lines += fmt.Sprintf(`{"metric":{"__name__":"m","s":"%d"},"values":[1,3,3],"timestamps":[%d,%d,%d],"downsampled":{"dropped":[49,8,0],"excess":[50,0,0],"before":%d}}`+"\n",
			s, at+1000, at+1_501_000, at+1_771_000, at+3_600_000)
	}
	file := filepath.Join(t.TempDir(), "m.jsonl")
	require.NoError(t, os.WriteFile(file, []byte(lines), 0o600))
	res, err := http.Post(bases[0]+"/api/v1/import", "application/json", strings.NewReader(lines))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusServiceUnavailable, res.StatusCode)
	change(0, *latest)
	change(0, program)
	change(2, program)

	for _, base := range bases[:2] { // the second import changes nothing
		out, err := run(t, "import", file, "--server", base)
		require.NoError(t, err, out)
	}
	cancel()
	writer.Wait()
	for _, n := range c.nodes {
		n.kill(t)
	}
	c.form(t)
	c.sameHashes(t)
	for _, base := range bases {
		for expr, want := range map[string]int64{
			fmt.Sprintf("sum(count_over_time(m[1h] @ %d))", at/1000+3600): 8 * 60,
			fmt.Sprintf("sum(sum_over_time(m[1h] @ %d))", at/1000+3600):   8 * 130,
			"sum(count_over_time(latency[2h]))":                           20 * l.requests.Load(),
		} {
			require.Contains(t, strings.Join(seriesOf(t, base, "query", url.Values{"query": {expr}}), ""), fmt.Sprintf(`,"%d"]`, want), expr)
		}
	}
	c.nodes[2].terminate(t)
	c.programs[2] = *beforeRules
	c.launch(t, 2)
	rejectsNewerFormat(t, c.nodes[2].child)
}

// TestReleasedClusterWithDownsamplingRule checks that upgraded nodes postpone downsampling while a node is
// below the feature level for irregular series, that they can be rolled back meanwhile, and that they keep
// irregular series raw after the level has been raised.
//
//tier:released
func TestReleasedClusterWithDownsamplingRule(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	const series, samples = 8, 120 // of each metric, and per series
	dir := t.TempDir()
	config, file := filepath.Join(dir, "strandline.yml"), filepath.Join(dir, "history.jsonl")
	require.NoError(t, os.WriteFile(config, []byte("retention-rules:\n- {match: '{job=\"meter\"}', keep: 1y, downsample-after: 1d}\n"), 0o600))
	at := time.Now().Add(-120 * time.Hour).Truncate(time.Hour)
	require.NoError(t, os.WriteFile(file, meterHistory(t, at, series, samples), 0o600))

	c := &trio{dir: t.TempDir(), programs: [3]string{*beforeHealth, *beforeHealth, *beforeHealth}}
	c.more = func(string) []string { return []string{"--shards=1", "--config", config} }
	c.holdReleased(engine.LevelVerified - 1)
	c.holdUpgrades(t)
	c.place(t)
	c.form(t)
	change := func(i int, to string) {
		c.nodes[i].terminate(t)
		c.programs[i] = to
		c.launch(t, i)
		c.await(t, i)
	}
	checkTotals := func(when string) {
		expr := fmt.Sprintf(`sum(count_over_time(regular[30m] @ %[1]d)) + sum(count_over_time(irregular[30m] @ %[1]d))`, at.Unix()+1800)
		for _, n := range c.nodes {
			require.Contains(t, strings.Join(seriesOf(t, n.base, "query", url.Values{"query": {expr}}), ""), fmt.Sprintf(`,"%d"]`, 2*series*samples), when)
		}
	}
	rawSeries := func(metric string) (n int) {
		for _, s := range seriesOf(t, c.nodes[0].base, "query", url.Values{"query": {metric + "[30m]"}, "time": {fmt.Sprint(at.Unix() + 1800)}}) {
			if strings.Count(s, "],[") == samples-1 {
				n++
			}
		}
		return n
	}
	awaitLog := func(text string) {
		awaitMaintenance(t, text, func() bool { return bytes.Contains(c.nodes[0].wrote(), []byte(text)) })
	}

	awaitLog("raised the feature level") // That release applies the rule, so later samples need no confirmation.
	c.restart(t, 1)                      // Meanwhile, the leader commits the cutoffs of the rule.
	c.replaceAll(t, *latest)
	change(1, program)
	change(0, program) // the preferred leader of the shard
	strand(t, "import", file, "--server", c.nodes[0].base)
	awaitLog("downsampling is postponed")
	require.Equal(t, series, rawSeries("regular"), "series that wait for the upgrade")
	change(1, *latest)
	checkTotals("after the rollback")
	change(1, program)
	change(2, program)
	awaitLog("feature level 9 is postponed until")
	require.Equal(t, series, rawSeries("regular"), "series that wait for the end of the hold")
	strand(t, "feature-level", "raise", "--server", c.nodes[0].base)
	awaitMaintenance(t, "downsampling", func() bool { return rawSeries("regular") == 0 })
	require.Equal(t, series, rawSeries("irregular"), "irregular series that stay raw")
	checkTotals("after the upgrade")
	c.sameHashes(t)

	c.nodes[2].terminate(t)
	c.programs[2] = *beforeHealth
	c.launch(t, 2)
	rejectsNewerFormat(t, c.nodes[2].child)
}

// meterHistory returns JSON lines for a half hour of the metrics regular and irregular. The latter reports
// every 2 seconds under load, and every 55 seconds otherwise.
func meterHistory(t *testing.T, from time.Time, series, samples int) []byte {
	t.Helper()
	var lines bytes.Buffer
	for _, metric := range []string{"regular", "irregular"} {
		var times, values []int64
		at := from.UnixMilli() + 1000
		for i := range samples {
			step, watts := int64(15_000), int64(100)
			switch {
			case metric == "regular":
			case i < samples/5:
				step = 55_000
			default:
				step, watts = 2000, 2000
			}
			times = append(times, at)
			values = append(values, watts+int64(i%7))
			at += step
		}
		for s := range series {
			labels := map[string]string{"__name__": metric, "job": "meter", "s": fmt.Sprint(s)}
			require.NoError(t, json.NewEncoder(&lines).Encode(map[string]any{"metric": labels, "values": values, "timestamps": times}))
		}
	}
	return lines.Bytes()
}
