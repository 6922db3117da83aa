package e2e

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const handoverTargets = 6

// handoverSource is an HTTP discovery source and the exporter of its targets, whose counter grows with every scrape.
type handoverSource struct {
	flags   []string
	hanging atomic.Bool // discovery does not respond
	scrapes atomic.Int64
	resumed atomic.Int64 // the end of the last suspension of the machine, in Unix milliseconds
}

// watchSuspensions records when the whole machine, including the test, has not run for several seconds.
func (source *handoverSource) watchSuspensions(t *testing.T) {
	for t.Context().Err() == nil {
		before := time.Now().UnixMilli()
		time.Sleep(100 * time.Millisecond)
		if now := time.Now().UnixMilli(); now-before > 5000 {
			t.Logf("the machine was suspended for %d ms", now-before)
			source.resumed.Store(now)
		}
	}
}

// startHandoverSource returns flags that scrape the targets and moreJobs, with an alert for each target that stays pending.
func startHandoverSource(t *testing.T, moreJobs string) *handoverSource {
	s := &handoverSource{}
	var watcher sync.WaitGroup
	watcher.Go(func() { s.watchSuspensions(t) })
	t.Cleanup(watcher.Wait)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/discovery" {
			w.Header().Set("Content-Type", "text/plain")
			fmt.Fprintf(w, "requests_total %d\n", s.scrapes.Add(1))
			return
		}
		for s.hanging.Load() && r.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		var groups []string
		for i := range handoverTargets {
			groups = append(groups, fmt.Sprintf(`{"targets": [%q], "labels": {"instance": "%d"}}`, r.Host, i))
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, "[%s]", strings.Join(groups, ","))
	}))
	t.Cleanup(server.Close)
	rules := "groups:\n"
	for i := range handoverTargets {
		rules += fmt.Sprintf("- {name: g%d, interval: 1s, rules: [{alert: A, for: 1h, expr: 'last_over_time(up{instance=\"%[1]d\"}[10s])'}]}\n", i)
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, "rules"), rules)
	write(t, filepath.Join(dir, "jobs"), fmt.Sprintf(
		"scrape_configs: [{job_name: j, scrape_interval: 500ms, http_sd_configs: [{url: %s/discovery, refresh_interval: 1h}]}, %s]", server.URL, moreJobs))
	s.flags = []string{"--shards=2", "--flush-interval=2h", "--head-bytes=256MiB", "--rule-files", filepath.Join(dir, "rules"), "--scrape-config", filepath.Join(dir, "jobs")}
	return s
}

// awaitProgress waits until all targets and alerts have samples that are at least d later than the call.
func awaitProgress(t *testing.T, base string, d time.Duration, step string) {
	t.Helper()
	expr := fmt.Sprintf("timestamp(requests_total) > %d and on (instance) timestamp(ALERTS_FOR_STATE) > %[1]d", time.Now().Add(d).Unix())
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		stored, err := instant(t.Context(), base, expr, time.Now().UnixMilli())
		require.NoError(c, err)
		require.Len(c, stored, handoverTargets)
	}, patience, 200*time.Millisecond, step)
}

// requireContinuity checks that no series has a stale marker or a wrong timestamp, that no counter decreases, and that
// no alert has restarted. Nothing is scraped while the machine is suspended, so alerts are checked only afterwards.
func (source *handoverSource) requireContinuity(t *testing.T, base string, since time.Time) {
	t.Helper()
	checked := 0
	all := rawSamples(t, base)
	now := time.Now().Add(2 * time.Second) // a clock that is ahead by this much is not wrong
	for series, samples := range all {
		if strings.Contains(series, "ALERTS") {
			const recoveryMs = 10_000
			samples = slices.DeleteFunc(samples, func(s rawSample) bool { return s.time < source.resumed.Load()+recoveryMs })
		}
		previous := 0
		_, target, _ := strings.Cut(series, "instance=")
		up := all[`{__name__="up", instance=`+target]
		for _, s := range samples {
			timedOut := slices.ContainsFunc(up, func(u rawSample) bool { return u.time == s.time && u.value == "0" })
			if timedOut && !strings.Contains(series, "ALERTS") { // on a loaded machine
				continue
			}
			require.NotEqual(t, "stale", s.value, "%s at %d\nits samples: %v\nthose of up: %v", series, s.time, samples, up)
			require.WithinRange(t, time.UnixMilli(s.time), since, now, series)
			if strings.Contains(series, "requests_total") {
				value, err := strconv.Atoi(s.value)
				require.NoError(t, err)
				require.Greater(t, value, previous, "%s at %d", series, s.time)
				previous = value
			} else if strings.Contains(series, "ALERTS_FOR_STATE") {
				require.Equal(t, samples[0].value, s.value, "%s at %d", series, s.time)
			}
		}
		if strings.Contains(series, "requests_total") || strings.Contains(series, "ALERTS_FOR_STATE") {
			checked++
		}
	}
	require.Equal(t, 2*handoverTargets, checked)
}

func (c *trio) awaitScraping(t *testing.T, node int, want bool, step string) {
	t.Helper()
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		metrics, err := get(t.Context(), c.nodes[node].base+"/metrics")
		require.NoError(ct, err)
		require.Equal(ct, want, strings.Contains(metrics, "\nstrandline_scrape_active 1"))
	}, patience, 200*time.Millisecond, step)
}

// Two of three nodes restart without waiting for each other's discovery.
func TestRestartsWithSlowDiscovery(t *testing.T) {
	t.Parallel()
	missing := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(missing.Close)
	for name, moreJobs := range map[string]string{
		"valid configuration":    "",
		"another provider fails": fmt.Sprintf("{job_name: typo, http_sd_configs: [{url: %q}]}", missing.URL),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			restartWithSlowDiscovery(t, startHandoverSource(t, moreJobs))
		})
	}
}

func restartWithSlowDiscovery(t *testing.T, source *handoverSource) {
	begin := time.Now()
	c := newTrio(t, func(string) []string { return source.flags })
	awaitProgress(t, c.nodes[2].base, time.Second, "start")
	source.hanging.Store(true)
	for i := range 2 {
		c.nodes[i].terminate(t)
		c.launch(t, i)
		awaitProgress(t, c.nodes[i].base, 6*time.Second, "restart")
		readiness, err := get(t.Context(), c.nodes[i].base+"/-/ready?degraded=true") // the probe of the Helm chart
		require.NoError(t, err)
		require.Contains(t, readiness, "http discovery of job")
	}
	awaitProgress(t, c.nodes[2].base, 12*time.Second, "one node has all targets")
	source.hanging.Store(false)
	for i := range 2 {
		c.await(t, i)
		c.awaitScraping(t, i, true, "synchronized")
	}
	awaitProgress(t, c.nodes[2].base, 2*time.Second, "end")
	source.requireContinuity(t, c.nodes[2].base, begin)
}

func TestHandoversWithWrongClocks(t *testing.T) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the clock of a process can only be set on linux/amd64")
	}
	t.Parallel()
	begin, source := time.Now(), startHandoverSource(t, "")
	c := &trio{dir: t.TempDir(), more: func(string) []string { return source.flags }}
	offset, err := os.Create(filepath.Join(c.dir, "offset"))
	require.NoError(t, err)
	defer offset.Close()
	setClock := func(seconds int64) {
		_, err := offset.WriteAt(binary.LittleEndian.AppendUint64(nil, uint64(seconds)), 0)
		require.NoError(t, err)
	}
	setClock(0)
	c.command[0] = []string{"env", "STRANDLINE_CLOCK_OFFSET_FILE=" + offset.Name()}
	c.place(t)
	c.form(t)
	healthy := c.nodes[1].base
	c.awaitScraping(t, 0, true, "start")
	awaitProgress(t, healthy, time.Second, "start")

	for _, seconds := range []int64{600, -17} {
		step := fmt.Sprint("offset ", seconds)
		setClock(seconds)
		awaitProgress(t, healthy, 5*time.Second, step)
		c.awaitScraping(t, 0, true, step) // with the time of the other nodes
		setClock(0)
		c.awaitScraping(t, 0, true, step+" corrected")
		awaitProgress(t, healthy, 3*time.Second, step+" corrected")
	}

	setClock(1) // within the tolerance, but longer than the scrape interval
	awaitProgress(t, healthy, 3*time.Second, "slightly ahead")
	c.nodes[0].terminate(t)
	awaitProgress(t, healthy, 3*time.Second, "handover")
	source.requireContinuity(t, healthy, begin)
}
