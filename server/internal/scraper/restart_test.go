package scraper

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/providers"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// restart returns the fixture of the next process, whose discovery has synchronized and found the given targets.
func (f *termFixture) restart(t *testing.T, cluster Cluster, targets ...*scrapeloop.Target) *termFixture {
	f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
	f.scraper.saveTargets(f.term, false)
	return f.crash(t, cluster, targets...)
}

// crash is like restart, but the process does not shut down.
func (f *termFixture) crash(t *testing.T, cluster Cluster, targets ...*scrapeloop.Target) *termFixture {
	next := newTermFixture(t, cluster)
	next.now = f.now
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

// checkSaved returns what is written for the saved targets after some time.
func (f *termFixture) checkSaved(after time.Duration) []string {
	f.term.markSavedTargets(f.now.Add(after))
	return f.take()
}

// awaitSaved is checkSaved for targets that discovery has lacked since the start.
func (f *termFixture) awaitSaved(after time.Duration) []string {
	return append(f.checkSaved(0), f.checkSaved(after)...)
}

// savedFixture returns a fixture that has scraped the target a with the series m.
func savedFixture(t *testing.T) *termFixture {
	f := newTermFixture(t, nil)
	f.scrape(newTarget("a"), "m")
	return f
}

func TestTargetThatIsRemovedDuringRestart(t *testing.T) {
	f := newTermFixture(t, nil)
	f.scrape(newTarget("kept"), "kept")
	f.scrape(newTarget("removed"), "ended", "continued")
	lastScrape := f.now

	f = f.restart(t, nil, newTarget("kept"), newTarget("added"))
	f.scrape(newTarget("added"), "continued")
	require.Empty(t, f.awaitSaved(21*time.Second), "the target may still return")
	f.term.markSavedTargets(f.now.Add(22 * time.Second))
	require.Equal(t, []int64{lastScrape.Add(10 * time.Second).UnixMilli()}, f.times, "the time of the marker")
	require.Equal(t, []string{"ended stale"}, f.take())
	require.Empty(t, f.scraper.saved)
	require.Equal(t, 1, f.term.mu.table.Len(), "the series in memory")
}

// The checkpoint is from 1010 s, and the process continues to scrape until 1100 s.
func TestTargetThatIsRemovedDuringCrash(t *testing.T) {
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
			other{instance="b",namespace="system"} 1x11`, []string{"honored stale", "later stale", "up stale"}},
		"down":           {up + "1x10 0", []string{"up stale"}},
		"already marked": {up + "1x10 stale", nil},
		"other data":     {"other 1x11", nil},
		"another node":   {up + "1x12", nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTermFixture(t, nil)
			f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
			f.scrape(newTarget("a", "namespace", "system"), `honored{instance="a",namespace="shop"}`)
			f.term.checkpoint(f.now)
			f = f.crash(t, nil)
			f.now = time.Unix(1150, 0)
			f.scraper.o.Storage = promqltest.LoadedStorage(t, "load 100s\n"+test.stored)
			require.Empty(t, f.checkSaved(0))
			f.now = time.Unix(1205, 0)
			f.term.markSavedTargets(f.now)
			for _, at := range f.times {
				require.EqualValues(t, 1110_000, at, "the first missed scrape")
			}
			require.ElementsMatch(t, test.want, f.take())
			require.Empty(t, f.scraper.saved)
		})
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
	f.scrape(a, "m")
	require.Len(t, checkpoint(0), 1)
	f.scrape(a, "other")
	require.Empty(t, checkpoint(0), "only the series have changed")
	f.scrape(newTarget("b"), "m")
	require.Len(t, checkpoint(0), 2)
	require.Len(t, checkpoint(checkpointInterval), 2)
}

func TestSavedTargetWaitsForSuccessor(t *testing.T) {
	f := newTermFixture(t, nil)
	f.scrape(newTarget("removed"), "ended", "continued")
	f = f.restart(t, nil, newTarget("added"))
	f.now = f.now.Add(time.Minute)
	require.Empty(t, f.checkSaved(0), "after a long downtime, the new target has not been scraped yet")
	f.scrape(newTarget("added"), "continued")
	require.Equal(t, []string{"ended stale"}, f.checkSaved(12*time.Second))
}

func TestSavedTargetThatIsDiscoveredLate(t *testing.T) {
	f := newTermFixture(t, nil)
	f.scrape(newTarget("a"), "m")
	f = f.restart(t, nil)
	require.Empty(t, f.checkSaved(time.Minute), "the first result of discovery is empty")
	f.scraper.endpoints.Store(&endpointIndex{units: map[uint64]bool{unitOf(newTarget("a").Target): true}})
	require.Empty(t, f.checkSaved(2*time.Minute))
	require.Empty(t, f.scraper.saved)
}

// The saved target was last scraped at 1010 s, so its markers are due at 1020 s.
func TestSavedTargetIsComparedWithStorage(t *testing.T) {
	dropHash := func(key []byte) []byte {
		return model.AppendKey(nil, labels.NewBuilder(model.KeyLabels(key)).Del("hash").Labels())
	}
	dropUp := func(key []byte) []byte {
		if string(model.KeyValue(key, "__name__")) == "up" {
			return nil
		}
		return key
	}
	const up = `up{instance="a",hash="1"} 1x202` + "\n"
	for _, test := range []struct {
		name, stored string
		storedKey    func([]byte) []byte
		want         []string
	}{
		{"ended", up + `m{instance="a",hash="1"} 1x202`, nil, []string{"m stale"}},
		{"timestamp after the start of the scrape", up + `m{instance="a",hash="1"} 1x203`, nil, []string{"m stale"}},
		{"continued with the same instance", up + `m{instance="a",hash="1"} 1x206`, nil, nil},
		{"file of another server", `other 1x206`, nil, nil},
		{"up is dropped", `m{instance="a",hash="1"} 1x202`, dropUp, []string{"m stale"}},
		{"ended after relabeling", `up{instance="a"} 1x202`, dropHash, []string{"m stale"}},
		{"target continued after relabeling", `up{instance="a"} 1x206`, dropHash, nil},
		{"series continued after relabeling", `up{instance="a"} 1x202` + "\n" + `m{instance="a"} 1x206`, dropHash, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			series := labels.FromStrings("__name__", "m", "instance", "a", "hash", "1")
			f := newTermFixture(t, nil).restart(t, nil)
			f.scraper.saved = []savedTarget{{
				Labels:     labels.FromStrings("instance", "a", "hash", "1"),
				LastScrape: 1010_000,
				Interval:   10 * time.Second,
				Series:     encodeOne(series),
			}}
			f.now = time.Unix(1040, 0)
			f.scraper.o.Storage = promqltest.LoadedStorage(t, "load 5s\n"+test.stored)
			if test.storedKey != nil {
				f.scraper.o.StoredKey = test.storedKey
			}
			require.Equal(t, test.want, f.awaitSaved(time.Minute))
			require.Empty(t, f.scraper.saved)
		})
	}
}

func encodeOne(ls labels.Labels) []byte {
	return encodeSeries(slices.Values([][]byte{model.AppendKey(nil, ls)}))
}

func TestFailedSaveLeavesNoTemporaryFile(t *testing.T) {
	f := savedFixture(t)
	f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
	require.NoError(t, os.Mkdir(f.scraper.o.StateFile, 0o700)) // so that the rename fails
	f.scraper.saveTargets(f.term, false)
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
	require.Equal(t, []string{"m stale"}, f.awaitSaved(time.Minute))

	f = savedFixture(t).restart(t, nil)
	require.Empty(t, f.checkSaved(maxSavedAge+time.Second), "it has expired")
	require.Empty(t, f.scraper.saved)
}

func TestSavedTargetIsRetried(t *testing.T) {
	f := savedFixture(t).restart(t, nil)
	f.failures = []error{model.ErrUnavailable}
	require.Empty(t, f.awaitSaved(time.Minute))
	require.Zero(t, f.term.mu.table.Len(), "the series in memory")
	require.Equal(t, []string{"m stale"}, f.awaitSaved(time.Minute))
	require.Empty(t, f.awaitSaved(time.Minute))
}

func TestSavedTargetThatWasContinued(t *testing.T) {
	f := savedFixture(t).restart(t, &granting{})
	require.Empty(t, f.awaitSaved(time.Minute), "another node has the target")
	require.Empty(t, f.scraper.saved)

	f = savedFixture(t).restart(t, &granting{removed: true})
	require.Equal(t, []string{"m stale"}, f.awaitSaved(time.Minute), "no node has the target")

	f = savedFixture(t).restart(t, nil)
	f.now = f.now.Add(2 * time.Minute)
	f.scraper.o.Storage = promqltest.LoadedStorage(t, "load 100s\n  up{instance=\"a\"} 1x11")
	require.Empty(t, f.awaitSaved(time.Minute), "a process that did not replace the file has scraped it later")
	require.Empty(t, f.scraper.saved)
}

func TestRestartWithOtherJobs(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "%s 1\n", r.URL.Path[1:]) })
	job := func(name string) string {
		return fmt.Sprintf("\n- {job_name: %s, metrics_path: /%[1]s, scrape_interval: 200ms, static_configs: [{targets: [%q]}]}", name, addr)
	}
	o := Options{StateFile: filepath.Join(t.TempDir(), "targets.json")}
	run := func(jobs string, want ...string) (written []string) {
		s, r, _ := startScraper(t, o, "scrape_configs:"+jobs)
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
	series := encodeOne(labels.FromStrings("__name__", "m"))
	line, err := json.Marshal(&savedTarget{Labels: labels.FromStrings("instance", "a"), Series: series})
	require.NoError(f, err)
	f.Add(line)
	f.Add(series)
	f.Fuzz(func(t *testing.T, data []byte) {
		blocks := [][]byte{data, snappy.Encode(nil, data)}
		targets, _ := decodeSavedTargets(bytes.NewReader(data))
		for _, saved := range targets {
			blocks = append(blocks, saved.Series)
		}
		for _, block := range blocks {
			decoded, _ := decodeSeries(block)
			again, err := decodeSeries(encodeSeries(slices.Values(decoded)))
			require.NoError(t, err)
			require.Equal(t, decoded, again, "the series after another encoding")
		}
	})
}
