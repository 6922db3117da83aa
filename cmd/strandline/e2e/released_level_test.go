package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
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

// TestReleasedClusterWithHistograms upgrades a cluster under a load of native histograms and of scrapes with jitter. The released
// nodes are held below the feature levels of both, and the cluster can be rolled back nevertheless.
//
//tier:released
func TestReleasedClusterWithHistograms(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}}
	c.more = func(string) []string { return []string{"--shards=2", "--flush-interval=1s"} }
	c.holdReleased(3)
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
	l.more(t)
	for _, to := range []string{program, *latest, program} {
		for i := range c.nodes {
			change(i, to)
		}
	}
	require.Contains(t, strand(t, "cluster", "status", "--server", c.nodes[0].base), "uses feature level 12")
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
	c.requireFloor(t, 2)
}

// TestReleasedFounderKeepsOldLabels bootstraps a cluster together with a release that does not store the InfluxDB bucket. The
// new nodes must not store it either, and must raise the feature level of the released node.
//
//tier:released
func TestReleasedFounderKeepsOldLabels(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{program, program, *latest}, more: func(string) []string { return []string{"--shards=1"} }}
	c.place(t)
	c.form(t)

	rulerClient{t: t, s: c.nodes[0]}.send(http.StatusNoContent, "POST", "/api/v2/write?bucket=production", "orders value=500")
	series := seriesOf(t, c.nodes[0].base, "query", url.Values{"query": {`{__name__=~"orders.*"}`}, "consistency": {"linearizable"}})
	require.Len(t, series, 1)
	require.NotContains(t, series[0], "production")

	awaitMaintenance(t, "the feature level of n3", func() bool { return formatVersionOf(t, filepath.Join(c.dir, "n3"))-1 == engine.LevelFloor })
}
