package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

const migrationScrapes = `
scrape_configs: [{job_name: ledger, scrape_interval: 1s, scrape_timeout: 1s, static_configs: [{targets: [%q]}]}]
`

const migrationAlerting = `
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}
`

// migrationRules has the label that vmalert adds to alerts. The range makes the rules tolerate a failed scrape.
const migrationRules = `
groups:
- name: ledger
  interval: 1s
  %s
  rules:
  - {record: "ledger:twice", expr: "2 * last_over_time(ledger_total[10m])"}
  - {alert: Ledger, expr: "last_over_time(ledger_total[10m]) >= 0", for: 2s, labels: {alertgroup: ledger}}
`

// oldSystem is the monitoring system that a team migrates from, and later returns to.
type oldSystem struct {
	base   string
	config string                      // a prometheus.yml with its scrape jobs, rules and Alertmanager
	start  func(t *testing.T) []*child // on the same data each time; in the order in which they must be stopped
	promQL bool                        // its query results equal those of Strandline
	// copyFlags are the flags that the manual specifies for copying back to it.
	copyFlags []string
}

// TestMigrationFromPrometheus performs the procedures of the manual's pages on migrating and leaving.
//
//tier:peers
func TestMigrationFromPrometheus(t *testing.T) {
	t.Parallel()
	prometheus := needPrometheus(t)
	ledger := newMigrationLedger(t)
	dir := t.TempDir()
	addr := freeAddr(t)
	old := &oldSystem{base: "http://" + addr, config: filepath.Join(dir, "prometheus.yml"), promQL: true, copyFlags: []string{"--external-labels=drop"}}
	const global = "global: {external_labels: {site: here}}\nstorage: {tsdb: {out_of_order_time_window: 1d}}\n"
	write(t, old.config, fmt.Sprintf(global+migrationScrapes+migrationAlerting, ledger.target, ledger.alertmanager))
	write(t, filepath.Join(dir, "rules.yml"), fmt.Sprintf(migrationRules, ""))
	old.start = func(t *testing.T) []*child {
		c := start(t, prometheus, "--config.file="+old.config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr,
			"--web.enable-remote-write-receiver")
		awaitReady(t, c, old.base+"/-/ready")
		return []*child{c}
	}
	migrateAndLeave(t, old, ledger)
}

// TestMigrationFromVictoriaMetrics is TestMigrationFromPrometheus for VictoriaMetrics and vmalert.
//
//tier:peers
func TestMigrationFromVictoriaMetrics(t *testing.T) {
	t.Parallel()
	victoria := needVictoria(t, "victoria-metrics")
	vmalert := needVictoria(t, "vmalert")
	ledger := newMigrationLedger(t)
	dir := t.TempDir()
	addr := freeAddr(t)
	old := &oldSystem{base: "http://" + addr, config: filepath.Join(dir, "prometheus.yml")}
	old.copyFlags = []string{"--accept-existing"} // Two scrapes or rule evaluations can have the same timestamp by chance.
	scrapes := filepath.Join(dir, "scrape.yml")
	rules := filepath.Join(dir, "rules.yml")
	write(t, scrapes, fmt.Sprintf(migrationScrapes, ledger.target))
	write(t, rules, fmt.Sprintf(migrationRules, "concurrency: 2"))
	write(t, old.config, fmt.Sprintf(migrationScrapes+migrationAlerting, ledger.target, ledger.alertmanager))
	old.start = func(t *testing.T) []*child {
		database := start(t, victoria, "-httpListenAddr="+addr, "-storageDataPath="+filepath.Join(dir, "data"), "-promscrape.config="+scrapes,
			"-search.latencyOffset=1s", "-search.disableCache")
		awaitReady(t, database, old.base+"/health")
		evaluator := start(t, vmalert, "-rule="+rules, "-datasource.url="+old.base, "-remoteWrite.url="+old.base, "-remoteWrite.flushInterval=200ms",
			"-notifier.url=http://"+ledger.alertmanager, "-httpListenAddr="+freeAddr(t))
		return []*child{evaluator, database}
	}
	migrateAndLeave(t, old, ledger)
}

func migrateAndLeave(t *testing.T, old *oldSystem, ledger *migrationLedger) {
	processes := old.start(t)
	ledger.awaitNotification(t, false, 0)
	awaitValue(t, old.base, `count(last_over_time(ALERTS{alertstate="firing"}[10m]))`, "1")
	activeSince := alertStateIn(t, old.base)
	history := ledger.awaitScrapes(t, old.base, false, 5, time.Time{})

	ledger.awaitScrapes(t, old.base, false, 3, history)
	requireUnchanged := watchResults(t, old.base, history)

	// Run alongside, import and compare.
	addr := freeAddr(t)
	data := t.TempDir()
	s := serveAt(t, addr, data, "--scrape-config="+old.config)
	compare := []string{"compare", "--server", s.base, "--with", old.base, "--samples", "--end", seconds(history)}
	out, err := run(t, compare...)
	require.Error(t, err, "the comparison before the import:\n%s", out)
	importHistory := func(args ...string) {
		t.Helper()
		// The end keeps a scrape that is delayed on a busy machine from looking like a gap, which the import would fill.
		end := ledger.awaitScrapes(t, s.base, true, 3, time.Now())
		ledger.awaitScrapes(t, old.base, false, 1, end)
		mustSucceed(t, append([]string{"import", "--server", s.base, "--from", old.base, "--end", seconds(end)}, args...)...)
		requireUnchanged()
	}
	mustSucceed(t, "import", "--server", s.base, "--from", old.base, "--dry-run")
	importHistory()
	require.Contains(t, mustSucceed(t, compare...), " 0 are missing, 0 are extra")
	if old.promQL {
		require.Contains(t, mustSucceed(t, "compare", "--server", s.base, "--with", old.base, "--time", seconds(history), "--range=5s", "--step=1s"), "2 match")
	}

	// Switch.
	importHistory("--start", seconds(history))
	s.terminate(t)
	s = serveAt(t, addr, data, "--config.file="+old.config, "--remote-write=false")
	awaitRestoredAlert(t, s.base, activeSince)
	ledger.awaitNotification(t, true, 0)
	importHistory("--start", seconds(history))
	before := ledger.snapshot(t, old.base)
	for _, p := range processes {
		p.signal(syscall.SIGTERM)
		require.NoError(t, p.awaitExit(t), p.name)
	}
	stopped := time.Now()
	ledger.awaitScrapes(t, s.base, true, 7, stopped)
	checkMigrated(t, ledger.snapshot(t, s.base), before, true, time.Time{})
	requireOneRecordedSeries(t, s.base)

	// Leave.
	notifications := ledger.notifications(false)
	old.start(t)
	end := ledger.awaitScrapes(t, old.base, false, 4, stopped)
	ledger.awaitScrapes(t, old.base, false, 2, end)
	own := ledger.snapshot(t, old.base)
	migrated := ledger.snapshot(t, s.base)
	mustSucceed(t, append([]string{"copy", "--server", s.base, "--to", old.base + "/api/v1/write", "--end", seconds(end)}, old.copyFlags...)...)
	ledger.awaitNotification(t, false, notifications)
	s.terminate(t)
	ledger.awaitScrapes(t, old.base, false, 1, time.Now())
	checkMigrated(t, ledger.snapshot(t, old.base), migrated, false, stopped)
	requireOneRecordedSeries(t, old.base)
	requireUnchanged()
	for i, samples := range ledger.snapshot(t, old.base) {
		require.Subset(t, samples, own[i], "the old system's own samples of %s", ledgerSelectors[i])
	}
	tryWithForwarding(t, old)
	ledger.checkAlert(t)
}

// watchResults returns a function that fails the test if a server's results for the ledger's metrics at a time have changed.
func watchResults(t *testing.T, base string, at time.Time) (requireUnchanged func()) {
	results := func() map[string]string {
		all := map[string]string{}
		for _, metric := range []string{"ledger_total", "ledger_seconds_bucket"} {
			for _, format := range []string{"sum(count_over_time(%s[1h]))", "sum(sum_over_time(%s[1h]))", "sum(last_over_time(%s[1h]))", "sum(resets(%s[1h]))"} {
				expr := fmt.Sprintf(format, metric)
				var result []struct{ Value [2]any }
				require.NoError(t, query(t.Context(), base, "query", url.Values{"query": {expr}, "time": {seconds(at)}}, &result))
				for _, r := range result {
					all[expr] = fmt.Sprint(r.Value[1])
				}
			}
		}
		return all
	}
	before := results()
	require.NotEmpty(t, before)
	return func() {
		t.Helper()
		require.Equal(t, before, results(), "the old system's results at %v", at)
	}
}

// tryWithForwarding imports the old system's history into a server that forwards to it with another external label.
func tryWithForwarding(t *testing.T, old *oldSystem) {
	at := time.Now().Add(-2 * time.Hour).Truncate(time.Second)
	send := func(base, metric string, at time.Time) {
		var b model.Batch
		b.Add(labels.FromStrings("__name__", metric, "job", "trial"), at, 1)
		res, err := remotewrite.NewSender(remotewrite.Options{URL: base + "/api/v1/write", Protocol: remotewrite.V1}).Send(t.Context(), &b)
		require.NoError(t, err)
		require.Empty(t, res.Reason)
	}
	send(old.base, "ledger_total", at.Add(-time.Minute))
	awaitValue(t, old.base, `count(count_over_time(ledger_total{job="trial"}[3h]))`, "1")
	requireUnchanged := watchResults(t, old.base, at)

	config := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, config, fmt.Sprintf("global: {external_labels: {trial: a}}\nremote_write: [{url: %q, queue_config: {batch_send_deadline: 100ms}}]\n", old.base+"/api/v1/write"))
	s := serveAt(t, freeAddr(t), t.TempDir(), "--config.file="+config, "--remote-write", "--shards=1")
	awaitForwarded := func(metric string) {
		await(t, "the forwarded metric "+metric, func() error {
			send(s.base, metric, time.Now())
			var result []json.RawMessage
			err := query(t.Context(), old.base, "query", url.Values{"query": {metric + "[1h]"}}, &result)
			if err == nil && len(result) == 0 {
				return errors.New("it has not arrived")
			}
			return err
		})
	}
	awaitForwarded("before_import")
	require.Contains(t, mustSucceed(t, "import", "--server", s.base, "--from", old.base, "--end", seconds(at)), "1 sample stored")
	awaitForwarded("after_import") // A shard forwards its writes in order.
	requireUnchanged()
}

func mustSucceed(t *testing.T, args ...string) string {
	t.Helper()
	out, err := run(t, args...)
	require.NoError(t, err, "%v\n%s", args, out)
	return out
}

// alertStateIn returns the time since which a server has recorded the alert as active, in Unix seconds.
func alertStateIn(t *testing.T, base string) (since int64) {
	t.Helper()
	await(t, "ALERTS_FOR_STATE", func() error {
		var result []struct{ Value [2]any }
		err := query(t.Context(), base, "query", url.Values{"query": {"last_over_time(ALERTS_FOR_STATE[10m])"}}, &result)
		if err != nil || len(result) != 1 {
			return fmt.Errorf("%d series, error: %v", len(result), err)
		}
		value, err := strconv.ParseFloat(fmt.Sprint(result[0].Value[1]), 64)
		since = int64(value)
		return err
	})
	return since
}

// awaitRestoredAlert waits until the alert is firing with its original start, instead of having started again.
func awaitRestoredAlert(t *testing.T, base string, since int64) {
	t.Helper()
	await(t, "the restored alert", func() error {
		text, err := get(t.Context(), base+"/api/v1/alerts")
		if err != nil {
			return err
		}
		var response struct {
			Data struct {
				Alerts []struct {
					State    string
					ActiveAt time.Time
				}
			}
		}
		if err := json.Unmarshal([]byte(text), &response); err != nil {
			return err
		}
		if a := response.Data.Alerts; len(a) != 1 || a[0].State != "firing" || a[0].ActiveAt.Unix() != since {
			return fmt.Errorf("want one alert that is firing since %d, got %s", since, text)
		}
		return nil
	})
}

func requireOneRecordedSeries(t *testing.T, base string) {
	t.Helper()
	awaitValue(t, base, "count(count_over_time(ledger:twice[1h]))", "1")
}
