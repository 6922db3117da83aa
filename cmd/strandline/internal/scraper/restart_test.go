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
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/scrape"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// restart returns the fixture of the next process, whose discovery has synchronized and found the given targets.
func (f *termFixture) restart(t *testing.T, cluster Cluster, targets ...*scrape.Target) *termFixture {
	f.scraper.o.StateFile = filepath.Join(t.TempDir(), "targets.json")
	f.scraper.saveTargets(f.term)
	next := newTermFixture(t, cluster)
	next.now = f.now
	next.scraper.o.StateFile = f.scraper.o.StateFile
	next.scraper.loadTargets()
	next.scraper.pendingObjects.Store(new([]Pending))
	index := &endpointIndex{units: map[uint64]bool{}}
	for _, target := range targets {
		index.units[unitOf(target)] = true
	}
	next.scraper.endpoints.Store(index)
	return next
}

// checkSaved returns what is written for the saved targets after some time.
func (f *termFixture) checkSaved(after time.Duration) []string {
	f.term.markSavedTargets(f.now.Add(after))
	return f.take()
}

// savedFixture returns a fixture that has scraped the target a with the series m.
func savedFixture(t *testing.T) *termFixture {
	f := newTermFixture(t, nil)
	f.scrape(scrape.NewTarget(labels.FromStrings("instance", "a", "__scrape_interval__", "10s", jobLabel, "j"), &config.ScrapeConfig{}, nil, nil), "m")
	return f
}

func TestTargetThatIsRemovedDuringRestart(t *testing.T) {
	f := newTermFixture(t, nil)
	f.scrape(newTarget("kept"), "kept")
	f.scrape(newTarget("removed"), "ended", "continued")
	lastScrape := f.now

	f = f.restart(t, nil, newTarget("kept"), newTarget("added"))
	f.scrape(newTarget("added"), "continued")
	require.Empty(t, f.checkSaved(10*time.Second), "the target may still return")
	f.term.markSavedTargets(f.now.Add(12 * time.Second))
	require.Equal(t, []int64{lastScrape.Add(10 * time.Second).UnixMilli()}, f.times, "the time of the marker")
	require.Equal(t, []string{"ended stale"}, f.take())
	require.Empty(t, f.scraper.saved)
	require.Len(t, f.term.mu.table.byHash, 1, "the series in memory")
}

func TestSavedTargetWaitsForDiscovery(t *testing.T) {
	f := savedFixture(t).restart(t, nil)
	f.scraper.pendingObjects.Store(&[]Pending{{Failed: true}})
	require.Empty(t, f.checkSaved(time.Minute), "the objects are unknown")

	f = f.restart(t, nil)
	f.scraper.endpoints.Store(&endpointIndex{withheld: true})
	require.Empty(t, f.checkSaved(time.Minute), "the targets of built-in jobs are withheld")
	f.scraper.endpoints.Store(&endpointIndex{jobs: map[string]*jobEndpoints{"j": {}}})
	require.Empty(t, f.checkSaved(time.Minute), "its job has not synchronized")
	f.scraper.endpoints.Store(&endpointIndex{jobs: map[string]*jobEndpoints{"j": {synchronized: true}, "other": {}}})
	require.Equal(t, []string{"m stale"}, f.checkSaved(time.Minute))

	f = savedFixture(t).restart(t, nil)
	require.Empty(t, f.checkSaved(maxSavedAge+time.Second), "it has expired")
	require.Empty(t, f.scraper.saved)
}

func TestSavedTargetIsRetried(t *testing.T) {
	f := savedFixture(t).restart(t, nil)
	f.failures = []error{model.ErrUnavailable}
	require.Empty(t, f.checkSaved(time.Minute))
	require.Empty(t, f.term.mu.table.byHash, "the series in memory")
	require.Equal(t, []string{"m stale"}, f.checkSaved(time.Minute))
	require.Empty(t, f.checkSaved(time.Minute))
}

func TestSavedTargetThatWasContinued(t *testing.T) {
	f := savedFixture(t).restart(t, &granting{})
	require.Empty(t, f.checkSaved(time.Minute), "another node has the target")
	require.Empty(t, f.scraper.saved)

	f = savedFixture(t).restart(t, &granting{removed: true})
	require.Equal(t, []string{"m stale"}, f.checkSaved(time.Minute), "no node has the target")

	f = savedFixture(t).restart(t, nil)
	f.now = f.now.Add(2 * time.Minute)
	f.scraper.o.Storage = promqltest.LoadedStorage(t, "load 100s\n  up{instance=\"a\"} 1x11")
	require.Empty(t, f.checkSaved(0), "a process that did not replace the file has scraped it later")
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
	list := &seriesList{series: []*series{{labels: labels.FromStrings("__name__", "m"), tracked: true}}}
	line, err := json.Marshal(&savedTarget{Labels: labels.FromStrings("instance", "a"), Series: encodeSeries(list)})
	require.NoError(f, err)
	f.Add(line)
	f.Add(encodeSeries(list))
	f.Fuzz(func(t *testing.T, data []byte) {
		blocks := [][]byte{data, snappy.Encode(nil, data)}
		targets, _ := decodeSavedTargets(bytes.NewReader(data))
		for _, saved := range targets {
			blocks = append(blocks, saved.Series)
		}
		for _, block := range blocks {
			decoded, _ := decodeSeries(block)
			var list seriesList
			for _, ls := range decoded {
				list.series = append(list.series, &series{labels: ls, tracked: true})
			}
			again, err := decodeSeries(encodeSeries(&list))
			require.NoError(t, err)
			require.True(t, slices.EqualFunc(decoded, again, labels.Equal), "the series after another encoding")
		}
	})
}
