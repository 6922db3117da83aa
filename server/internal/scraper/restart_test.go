package scraper

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/providers"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/vfs"
)

// restart returns the fixture of the next process after a crash. It has the same storage, and its discovery has synchronized and
// found the given targets.
func (f *termFixture) restart(t *testing.T, cluster topology.Lease, targets ...*scrapeloop.Target) *termFixture {
	if f.scraper.o.StateFile == "" {
		f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
		f.term.checkpoint(f.now)
	}
	next := newTermFixture(t, cluster)
	next.now = f.now
	next.samples = f.samples
	next.scraper.o.StateFile = f.scraper.o.StateFile
	next.scraper.loadTargets()
	next.scraper.pendingObjects.Store(new([]providers.Pending))
	index := &endpointIndex{units: map[uint64]bool{}}
	for _, target := range targets {
		index.units[unitOf(target.Target)] = true
	}
	next.scraper.endpoints.Store(index)
	return next
}

// checkSaved returns the stale markers that are written for the saved targets after some time.
func (f *termFixture) checkSaved(after time.Duration) []string {
	f.term.markSavedTargets(f.now.Add(after))
	return f.takeMarkers()
}

// awaitSaved is checkSaved for targets that discovery has lacked since the start.
func (f *termFixture) awaitSaved(after time.Duration) []string {
	return append(f.checkSaved(0), f.checkSaved(after)...)
}

// savedFixture returns a fixture that has scraped the target a with the series m.
func savedFixture(t *testing.T) *termFixture {
	f := newTermFixture(t, nil)
	f.scrapeFully(newTarget("a"), "m 1")
	return f
}

func TestTargetThatIsRemovedDuringRestart(t *testing.T) {
	for tracks, want := range map[bool][]string{false: {"detached", "ended", "honored", "up"}, true: {"detached", "ended", "honored", "timestamped", "up"}} {
		f := newTermFixture(t, nil)
		f.job.TrackTimestampsStaleness = tracks
		f.scrapeFully(newTarget("kept"), "kept 1")
		f.scrapeFully(newTarget("removed", "namespace", "system", "path", "other"), "timestamped 1 1001")
		f.scrapeFully(newTarget("removed", "namespace", "system"), "ended 1", `honored{namespace="shop"} 1`, "timestamped 1 1002",
			`detached{instance="b"} 1`, `continued{instance="b"} 1`)
		lastScrape := f.now
		f.store(labels.FromStrings("__name__", "recorded", "instance", "removed", "namespace", "system"), lastScrape.UnixMilli()-1)

		f = f.restart(t, nil, newTarget("kept"), newTarget("removed", "namespace", "system", "path", "other"))
		f.scrapeFully(newTarget("added", "namespace", "system"), `continued{instance="b"} 1`)
		require.Empty(t, f.awaitSaved(21*time.Second), "the target may still return")
		f.term.markSavedTargets(f.now.Add(22 * time.Second))
		require.Equal(t, lastScrape.Add(10*time.Second).UnixMilli(), f.times[0], "the time of the markers")
		require.ElementsMatch(t, want, f.takeMarkers())
		require.Empty(t, f.scraper.saved)
	}
}

// The checkpoint is from 1010 s, and the process continues to scrape until 1100 s.
func TestSavedTargetIsComparedWithStorage(t *testing.T) {
	const up = `up{instance="a",namespace="system"} `
	for name, test := range map[string]struct {
		stored string
		want   []string
	}{
		"up": {up + `1x11
			later{instance="a",namespace="system"} 1x11
			honored{instance="a",namespace="shop"} 1x11
			ended{instance="a",namespace="system"} 1x10 stale
			continued{instance="a",namespace="system"} 1x12
			other{instance="b",namespace="system"} 1x11`, []string{"honored", "later", "up"}},
		"down":           {up + "1x10 0", []string{"up"}},
		"already marked": {up + "1x10 stale", nil},
		"other data":     {"other 1x11", nil},
		"another node":   {up + "1x12", nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTermFixture(t, nil)
			f.scrapeFully(newTarget("a", "namespace", "system"), `honored{namespace="shop"} 1`)
			f = f.restart(t, nil)
			f.now = time.Unix(1150, 0)
			f.scraper.o.Storage = promqltest.LoadedStorage(t, "load 100s\n"+test.stored)
			require.Empty(t, f.checkSaved(0))
			f.now = time.Unix(1205, 0)
			f.term.markSavedTargets(f.now)
			for _, at := range f.times {
				require.EqualValues(t, 1110_000, at, "the first missed scrape")
			}
			require.ElementsMatch(t, test.want, f.takeMarkers())
			require.Empty(t, f.scraper.saved)
		})
	}
}

func TestFileOfEarlierRelease(t *testing.T) {
	f := newTermFixture(t, nil)
	f.scrapeFully(newTarget("a", "namespace", "system"), `honored{namespace="shop"} 1`)
	f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
	const line = `{"job":"j","labels":{"instance":"a","namespace":"system"},"lastScrape":1010000,"interval":10000000000,"series":"AA=="}`
	require.NoError(t, os.WriteFile(f.scraper.o.StateFile, []byte(line), 0o600))
	require.ElementsMatch(t, []string{"honored", "up"}, f.restart(t, nil).awaitSaved(time.Minute))
}

func TestSeriesThatEndDuringRestart(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.job.TrackTimestampsStaleness = true
	f.scrapeFully(target, "kept 1", "ended 1")
	f.scrapeFully(target, "kept 1", "ended 1", "timestamped 1 1001")
	f = f.restart(t, nil, target)
	f.failures = []error{model.ErrReadOnly}
	require.Empty(t, f.scrapeFully(target, "kept 1"))
	f.failures = []error{nil, model.ErrReadOnly}
	require.Empty(t, f.scrapeFully(target, "kept 1"), "only the markers fail")
	require.ElementsMatch(t, []string{"ended", "timestamped"}, f.scrapeFully(target, "kept 1"))
	require.Empty(t, f.scrapeFully(target, "kept 1"))
}

func TestTargetIsDownAfterTakeover(t *testing.T) {
	down, sibling := newTarget("a", "namespace", "system"), newTarget("b", "namespace", "system")
	lines := []string{`timestamped{namespace="shop"} 1 1001`, "m 1"}
	previous := newTermFixture(t, nil)
	previous.job.TrackTimestampsStaleness = true
	previous.scrapeFully(down, lines...)

	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(down.Target): 1, unitOf(sibling.Target): 1}})
	f.now = previous.now
	f.samples = previous.samples
	f.job = previous.job
	f.scrapeFully(sibling, lines...)
	require.ElementsMatch(t, []string{"m", "timestamped"}, f.fail(down, errors.New("unreachable")))
}

// setRelabeling makes the write path add a label to the metrics m and up.
func (f *termFixture) setRelabeling(version uint64) {
	f.scraper.o.StoredKey = func(key []byte) []byte {
		ls := model.KeyLabels(key)
		if name := ls.Get("__name__"); name != "m" && name != "up" {
			return key
		}
		return model.AppendKey(nil, labels.NewBuilder(ls).Set("version", fmt.Sprint(version)).Labels())
	}
}

func TestRelabelingEndsSeries(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	scrape := func() []string { return f.scrapeFully(target, "m 1", "unchanged 1") }
	want := []string{"m", "up"}
	scrape()
	f.setRelabeling(1)
	f.scraper.SetRelabeling(1)
	require.ElementsMatch(t, want, scrape(), "a reload")
	require.Empty(t, scrape())

	f.setRelabeling(2)
	require.Empty(t, scrape())
	f.scraper.SetRelabeling(2)
	require.ElementsMatch(t, want, scrape(), "a scrape during the reload")

	f = f.restart(t, nil, target)
	f.setRelabeling(3)
	require.ElementsMatch(t, want, scrape(), "a restart")
	for key, samples := range f.samples {
		ls := model.KeyLabels([]byte(key))
		continues := ls.Get("version") == "3" || ls.Get("__name__") != "m" && ls.Get("__name__") != "up"
		require.Equal(t, continues, !value.IsStaleNaN(samples[len(samples)-1].F()), ls.String())
	}
}

func TestCheckpointsFollowChanges(t *testing.T) {
	f, a := newTermFixture(t, nil), newTarget("a")
	f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
	checkpoint := func(after time.Duration) []savedTarget {
		require.NoError(t, os.RemoveAll(f.scraper.o.StateFile))
		f.term.checkpoint(f.now.Add(after))
		saved, err := readSavedTargets(f.scraper.o.StateFile)
		require.NoError(t, err)
		return saved
	}
	f.scrapeFully(a, "m 1")
	require.Len(t, checkpoint(0), 1)
	f.scrapeFully(a, "other 1")
	require.Empty(t, checkpoint(0), "only the series have changed")
	f.scrapeFully(a, `other{instance="honored"} 1`)
	require.Len(t, checkpoint(0), 1, "the footprint has changed")
	f.scrapeFully(newTarget("b"), "m 1")
	require.Len(t, checkpoint(0), 2)
	require.Len(t, checkpoint(checkpointInterval), 2)
}

func TestSavedTargetWaitsForSuccessor(t *testing.T) {
	const continued = `continued{instance="b"} 1`
	f := newTermFixture(t, nil)
	f.scrapeFully(newTarget("removed"), "ended 1", continued)
	f = f.restart(t, nil, newTarget("added"))
	f.now = f.now.Add(time.Minute)
	require.Empty(t, f.checkSaved(0), "after a long downtime, the new target has not been scraped yet")
	f.scrapeFully(newTarget("added"), continued)
	require.ElementsMatch(t, []string{"ended", "up"}, f.checkSaved(12*time.Second))
}

func TestSavedTargetThatIsDiscoveredLate(t *testing.T) {
	f := savedFixture(t).restart(t, nil)
	require.Empty(t, f.checkSaved(time.Minute), "the first result of discovery is empty")
	f.scraper.endpoints.Store(&endpointIndex{units: map[uint64]bool{unitOf(newTarget("a").Target): true}})
	require.Empty(t, f.checkSaved(2*time.Minute))
	require.Empty(t, f.scraper.saved)
}

func TestFailedSaveLeavesNoTemporaryFile(t *testing.T) {
	f := savedFixture(t)
	f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
	require.NoError(t, os.Mkdir(f.scraper.o.StateFile, 0o700)) // so that the rename fails
	f.scraper.saveTargets(f.term)
	require.NoFileExists(t, f.scraper.o.StateFile+vfs.TempSuffix)
}

func TestSavedTargetWaitsForDiscovery(t *testing.T) {
	f := savedFixture(t).restart(t, nil)
	f.scraper.pendingObjects.Store(&[]providers.Pending{{Failed: true}})
	require.Empty(t, f.awaitSaved(time.Minute), "the objects are unknown")

	f = f.restart(t, nil)
	f.scraper.endpoints.Store(&endpointIndex{withheld: true})
	require.Empty(t, f.awaitSaved(time.Minute), "the targets of built-in jobs are withheld")
	f.scraper.endpoints.Store(&endpointIndex{jobs: map[string]*jobEndpoints{"j": {}}})
	require.Empty(t, f.awaitSaved(time.Minute), "its job has not synchronized")
	f.scraper.endpoints.Store(&endpointIndex{jobs: map[string]*jobEndpoints{"j": {synchronized: true}, "other": {}}})
	require.ElementsMatch(t, []string{"m", "up"}, f.awaitSaved(time.Minute))

	f = savedFixture(t).restart(t, nil)
	require.Empty(t, f.checkSaved(maxSavedAge+time.Second), "it has expired")
	require.Empty(t, f.scraper.saved)
}

func TestSavedTargetIsRetried(t *testing.T) {
	f := savedFixture(t).restart(t, nil)
	f.failures = []error{model.ErrUnavailable}
	require.Empty(t, f.awaitSaved(time.Minute))
	require.ElementsMatch(t, []string{"m", "up"}, f.awaitSaved(time.Minute))
	require.Empty(t, f.awaitSaved(time.Minute))
}

func TestSavedTargetThatWasContinued(t *testing.T) {
	f := savedFixture(t).restart(t, &granting{})
	require.Empty(t, f.awaitSaved(time.Minute), "another node has the target")
	require.Empty(t, f.scraper.saved)

	f = savedFixture(t).restart(t, &granting{removed: true})
	require.ElementsMatch(t, []string{"m", "up"}, f.awaitSaved(time.Minute), "no node has the target")
}

func TestRestartWithOtherJobs(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "%s 1\n", r.URL.Path[1:]) })
	job := func(name string) string {
		return fmt.Sprintf("\n- {job_name: %s, metrics_path: /%[1]s, scrape_interval: 200ms, static_configs: [{targets: [%q]}]}", name, addr)
	}
	o := Options{StateFile: filepath.Join(t.TempDir(), "targets.json")}
	r := &recorder{samples: map[string][]chunks.Sample{}}
	o.Appender = r
	o.Storage = r
	run := func(jobs string, want ...string) (written []string) {
		s, _, _ := startScraper(t, o, "scrape_configs:"+jobs)
		eventually(t, func(c *assert.CollectT) {
			written = append(written, r.take()...)
			require.Subset(c, written, want)
		})
		s.Close()
		return append(written, r.take()...)
	}
	run(job("kept")+job("old"), "kept", "old")
	written := run(job("kept")+job("new"), "kept", "new", "old stale")
	require.NotContains(t, written, "kept stale")
	run(" []", "kept stale", "new stale")
}

func TestCorruptStateFile(t *testing.T) {
	o := Options{StateFile: filepath.Join(t.TempDir(), "targets.json")}
	require.NoError(t, os.WriteFile(o.StateFile, []byte(`{"job":`), 0o600))
	_, _, log := startScraper(t, o, "")
	require.Contains(t, log.String(), "failed to read the saved scrape targets")
}

func FuzzSavedTargets(f *testing.F) {
	f.Add([]byte(`{"labels":{"instance":"a"},"lastScrape":1010000,"interval":10000000000,
		"footprint":{"labels":{"instance":"a"},"overridden":["instance"],"timestamped":["m"],"detached":["m"]}}`))
	f.Add([]byte(`{"series":"AA==","footprint":{}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		targets, _ := decodeSavedTargets(bytes.NewReader(data))
		fixture := savedFixture(t)
		for _, saved := range targets {
			require.True(t, fixture.term.markSavedTarget(&saved, fixture.now.Add(time.Minute)))
		}
	})
}

func TestClockThatIsSetBackDuringRestart(t *testing.T) {
	f := savedFixture(t).restart(t, nil)
	var log bytes.Buffer
	f.scraper.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	f.scraper.loadTargets()
	require.Empty(t, log.String())

	f.now = f.now.Add(-time.Hour)
	f.scraper.loadTargets()
	require.Contains(t, log.String(), "the clock was set back")
	require.Contains(t, log.String(), "duration=1h0m0s")
}
