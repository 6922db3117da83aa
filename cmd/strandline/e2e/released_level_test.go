package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

// histogramLoad writes 4 series of native histograms, 5 samples per request and 10 ms apart.
type histogramLoad struct {
	first    time.Time
	requests atomic.Int64 // acknowledged
}

func (l *histogramLoad) body(t *testing.T, request int64) []byte {
	var r prompb.WriteRequest
	for s := range int64(4) {
		series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "latency"}, {Name: "s", Value: fmt.Sprint(s)}}}
		for i := 5 * request; i < 5*request+5; i++ {
			series.Histograms = append(series.Histograms, prompb.FromIntHistogram(l.first.UnixMilli()+10*i, tsdbutil.GenerateTestHistogram(s*i%500)))
		}
		r.Timeseries = append(r.Timeseries, series)
	}
	body, err := r.Marshal()
	if err != nil {
		t.Error(err)
	}
	return snappy.Encode(nil, body)
}

// run sends each request to the nodes in turn until one acknowledges it. It stops after an
// acknowledged request once ctx is done.
func (l *histogramLoad) run(ctx context.Context, t *testing.T, bases []string) {
	for i, pending := 0, false; (pending || ctx.Err() == nil) && t.Context().Err() == nil; i++ {
		status, _, err := post(t.Context(), http.DefaultClient, bases[i%len(bases)], v1, l.body(t, l.requests.Load()))
		if pending = err != nil || status != http.StatusNoContent; !pending {
			l.requests.Add(1)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// more waits for enough requests to cause several flushes.
func (l *histogramLoad) more(t *testing.T) {
	t.Helper()
	want := l.requests.Load() + 15
	awaitMaintenance(t, "more writes", func() bool { return l.requests.Load() >= want })
}

const jitteredSeries = 8

// writeJittered writes the series of target n, whose timestamps have jitter, in the hour before a time.
func writeJittered(t *testing.T, base string, n int, end time.Time) {
	t.Helper()
	var r prompb.WriteRequest
	for s := range jitteredSeries {
		series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "jittered"}, {Name: "s", Value: fmt.Sprint(n, "-", s)}}}
		for i := range int64(100) {
			series.Samples = append(series.Samples, prompb.Sample{Timestamp: end.UnixMilli() - (100-i)*15_000 + i*i*int64(n+7)%499, Value: float64(s)})
		}
		r.Timeseries = append(r.Timeseries, series)
	}
	body, err := r.Marshal()
	require.NoError(t, err)
	await(t, "a write with jitter", func() error {
		status, text, err := post(t.Context(), http.DefaultClient, base, v1, snappy.Encode(nil, body))
		if err == nil && status != http.StatusNoContent {
			return fmt.Errorf("%d %s", status, text)
		}
		return err
	})
}

// TestReleasedClusterWithHistograms upgrades a cluster under a load of native histograms and of scrapes with jitter. It can be
// rolled back until its feature level is raised explicitly.
//
//tier:released
func TestReleasedClusterWithHistograms(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}}
	held := "n3"
	c.more = func(name string) []string {
		if name == held && c.programs[name[1]-'1'] == program {
			return []string{"--shards=2", "--flush-interval=1s", "--max-feature-level=3"}
		}
		return []string{"--shards=2", "--flush-interval=1s"}
	}
	c.holdReleased(engine.LevelHistograms - 1)
	c.holdUpgrades(t)
	c.place(t)
	c.form(t)
	l := &histogramLoad{first: time.Now().Add(-time.Hour).Truncate(time.Second)}
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	bases := []string{c.nodes[0].base, c.nodes[1].base, c.nodes[2].base}
	writer.Go(func() { l.run(ctx, t, bases) })
	defer cancel()
	jittered := 0 // targets
	change := func(i int, to string) {
		t.Helper()
		c.nodes[i].terminate(t)
		c.programs[i] = to
		c.launch(t, i)
		c.await(t, i)
		l.more(t)
		writeJittered(t, c.nodes[i].base, jittered, l.first)
		jittered++
	}
	logged := func(text string) {
		t.Helper()
		awaitMaintenance(t, text, func() bool { return strings.Contains(string(c.nodes[0].wrote()), text) })
	}
	l.more(t)
	change(0, program)
	change(1, program)
	change(2, program)
	logged("feature level 4 is postponed until")
	out, err := run(t, "feature-level", "raise", "4", "--server", c.nodes[0].base)
	require.Error(t, err)
	require.Contains(t, out, "max-feature-level holds node n3 at level 3")
	for _, to := range []string{*latest, program} {
		for i := range c.nodes {
			change(i, to)
		}
	}
	held = ""
	change(2, program)
	require.Contains(t, strand(t, "cluster", "status", "--server", c.nodes[0].base), "only an explicit action raises the level above 3")
	raise := func(level int) {
		t.Helper()
		strand(t, "feature-level", "raise", fmt.Sprint(level), "--server", c.nodes[0].base)
		await(t, fmt.Sprint("feature level ", level), func() error {
			for _, name := range []string{"n1", "n2", "n3"} {
				b, err := os.ReadFile(filepath.Join(c.dir, name, "FORMAT"))
				if err != nil || !strings.Contains(string(b), fmt.Sprintf(`"version":%d,`, level+1)) {
					return errors.Join(err, fmt.Errorf("%s: %s", name, b))
				}
			}
			return nil
		})
	}
	raise(engine.LevelHistograms)
	change(1, program)
	raise(engine.LevelDenseBlocks)
	change(0, program)
	l.more(t)
	cancel()
	writer.Wait()
	c.sameHashes(t)

	reference := serve(t, t.TempDir())
	raw := url.Values{"query": {"latency[2h]"}, "consistency": {"linearizable"}}
	for request := range l.requests.Load() {
		status, text, err := post(t.Context(), http.DefaultClient, reference.base, v1, l.body(t, request))
		require.True(t, err == nil && status == http.StatusNoContent, "%v %d %s", err, status, text)
	}
	want := seriesOf(t, reference.base, "query", raw)
	require.Len(t, want, 4)
	for _, base := range bases {
		require.True(t, strings.Join(want, "") == strings.Join(seriesOf(t, base, "query", raw), ""), "%s has different samples", base)
	}
	for i := range jittered {
		writeJittered(t, reference.base, i, l.first)
	}
	raw.Set("query", "jittered[2h]")
	require.Len(t, seriesOf(t, reference.base, "query", raw), jitteredSeries*jittered)
	require.Equal(t, seriesOf(t, reference.base, "query", raw), seriesOf(t, bases[0], "query", raw))
	c.nodes[2].terminate(t)
	c.requireLevel(t, 2, engine.LevelDenseBlocks)
}
