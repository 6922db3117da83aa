package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestReleasedClusterWithDownsampledImport checks that a node that is held below the feature level of imported downsampled
// data stores it too, and that the data survives a rollback and a crash of all nodes.
//
//tier:released
func TestReleasedClusterWithDownsampledImport(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{program, program, *latest}}
	c.more = func(string) []string { return []string{"--shards=2", "--flush-interval=2h", "--head-bytes=64MiB"} }
	c.holdReleased(6)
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
	strand(t, "import", file, "--server", bases[0])
	change(0, *latest)
	change(0, program)
	change(2, program)

	for _, base := range bases[:2] { // another import changes nothing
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
	c.requireFloor(t, 2)
}

// TestReleasedClusterWithDownsamplingRule checks that upgraded nodes downsample while a node is held below the
// feature level for irregular series, that all replicas keep irregular series raw, and that a node can then be rolled back.
//
//tier:released
func TestReleasedClusterWithDownsamplingRule(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	dir := t.TempDir()
	config, file := filepath.Join(dir, "strandline.yml"), filepath.Join(dir, "history.jsonl")
	require.NoError(t, os.WriteFile(config, []byte("retention-rules:\n- {match: '{source=\"meter\"}', keep: 1y, downsample-after: 1d}\n"), 0o600))
	at := time.Now().Add(-120 * time.Hour).Truncate(time.Hour)
	require.NoError(t, os.WriteFile(file, meterHistory(t, at), 0o600))

	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}}
	c.more = func(string) []string { return []string{"--shards=1", "--config", config} }
	c.holdReleased(8)
	c.place(t)
	c.form(t)
	change := func(i int, to string) {
		c.nodes[i].terminate(t)
		c.programs[i] = to
		c.launch(t, i)
		c.await(t, i)
	}
	checkTotals := func(when string) {
		for _, n := range c.nodes {
			checkMeterTotals(t, n, at, when)
		}
	}
	rawSeries := func(metric string) int { return rawMeterSeries(t, c.nodes[0], metric, at) }
	awaitLog := func(text string) {
		awaitMaintenance(t, text, func() bool { return bytes.Contains(c.nodes[0].wrote(), []byte(text)) })
	}

	awaitLog("downsampling is postponed")
	change(1, program)
	change(0, program) // the preferred leader of the shard
	strand(t, "import", file, "--server", c.nodes[0].base)
	awaitMaintenance(t, "downsampling", func() bool {
		// The held release has postponed the rule, so the imported samples can require a confirmation.
		_, _ = run(t, "retention", "confirm", "--server", c.nodes[0].base, "--yes")
		time.Sleep(2 * time.Second)
		return rawSeries("regular") == 0
	})
	require.Equal(t, meterSeries, rawSeries("irregular"), "irregular series that stay raw")
	checkTotals("after the downsampling")
	c.sameHashes(t)

	change(1, *latest)
	checkTotals("after the rollback")
	change(2, program)
	checkTotals("after the upgrade")
	c.sameHashes(t)

	c.nodes[2].terminate(t)
	c.requireFloor(t, 2)
}

// The size of meterHistory.
const (
	meterSeries  = 8   // of each metric
	meterSamples = 120 // per series
)

func checkMeterTotals(t *testing.T, s *strandline, from time.Time, when string) {
	t.Helper()
	expr := fmt.Sprintf(`sum(count_over_time(regular[30m] @ %[1]d)) + sum(count_over_time(irregular[30m] @ %[1]d))`, from.Unix()+1800)
	require.Contains(t, strings.Join(seriesOf(t, s.base, "query", url.Values{"query": {expr}}), ""), fmt.Sprintf(`,"%d"]`, 2*meterSeries*meterSamples), when)
}

// rawMeterSeries returns the number of series of a metric that have all of their samples.
func rawMeterSeries(t *testing.T, s *strandline, metric string, from time.Time) (n int) {
	t.Helper()
	for _, series := range seriesOf(t, s.base, "query", url.Values{"query": {metric + "[30m]"}, "time": {fmt.Sprint(from.Unix() + 1800)}}) {
		if strings.Count(series, "],[") == meterSamples-1 {
			n++
		}
	}
	return n
}

// meterHistory returns JSON lines for a half hour of the metrics regular and irregular. The latter reports
// every 2 seconds under load, and every 55 seconds otherwise.
func meterHistory(t *testing.T, from time.Time) []byte {
	t.Helper()
	var lines bytes.Buffer
	for _, metric := range []string{"regular", "irregular"} {
		var times, values []int64
		at := from.UnixMilli() + 1000
		for i := range meterSamples {
			step, watts := int64(15_000), int64(100)
			switch {
			case metric == "regular":
			case i < meterSamples/5:
				step = 55_000
			default:
				step, watts = 2000, 2000
			}
			times = append(times, at)
			values = append(values, watts+int64(i%7))
			at += step
		}
		for s := range meterSeries {
			labels := map[string]string{"__name__": metric, "source": "meter", "s": fmt.Sprint(s)}
			require.NoError(t, json.NewEncoder(&lines).Encode(map[string]any{"metric": labels, "values": values, "timestamps": times}))
		}
	}
	return lines.Bytes()
}
