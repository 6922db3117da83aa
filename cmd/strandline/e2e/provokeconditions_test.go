package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// restart replaces a server by one with other flags.
func (d *drill) restart(t *testing.T, s *strandline, dir string, args ...string) *strandline {
	t.Helper()
	s.terminate(t)
	return serveAt(t, s.addr(), dir, d.flags(args...)...)
}

func shortenRetention(t *testing.T, d *drill) {
	dir := t.TempDir()
	s := d.single(t, dir)
	fill(t, s.base, newLedger(), time.Now().AddDate(0, 0, -100).UnixMilli(), 5)
	s = d.restart(t, s, dir, "--retention=6m")
	d.fires(t)
	d.restart(t, s, dir)
}

// restoreOverSizeLimit restores more data than retention-bytes allows, which suspends that limit.
func restoreOverSizeLimit(t *testing.T, d *drill) {
	backups := t.TempDir()
	s := d.single(t, t.TempDir(), "--backup-dir", backups)
	fill(t, s.base, newLedger(), time.Now().AddDate(0, 0, -100).UnixMilli(), 5)
	strand(t, "backup", "--server", s.base, "b")
	restored := filepath.Join(t.TempDir(), "restored")
	strand(t, "restore", "--from", filepath.Join(backups, "b"), "--data", restored)
	s = d.restart(t, s, restored, "--retention-bytes=100")
	d.fires(t)
	d.restart(t, s, restored, "--retention-bytes=0")
}

// restoreSnapshotOfTier starts a server on a copy of its data directory, whose objects have since been replaced and collected.
func restoreSnapshotOfTier(t *testing.T, d *drill) {
	const tier = "--object-store-tier-after=60d"
	x := newStoreDrill(t, d)
	fill(t, x.server.base, newLedger(), time.Now().AddDate(0, 0, -100).UnixMilli(), 5)
	x.restart(t, tier, x.url())
	d.sees(t, "strandline_object_tier_blocks == 2")
	x.server.terminate(t)
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(x.data)))
	lost := x.tierObjects(t)

	x.server = serveAt(t, x.server.addr(), x.data, x.flags(tier, x.url())...)
	for _, path := range []string{`delete_series?match[]=ledger{writer="0"}`, "clean_tombstones"} {
		res, err := http.Post(x.server.base+"/api/v1/admin/tsdb/"+path, "", nil)
		status, body := answered(t, res, err)
		require.Less(t, status, 300, body)
	}
	require.Greater(t, len(x.tierObjects(t)), len(lost))
	x.server.terminate(t)
	for _, file := range lost {
		require.NoError(t, os.RemoveAll(file))
	}

	x.data = snapshot
	x.server = serveAt(t, x.server.addr(), x.data, x.flags(tier, x.url())...)
	d.fires(t, "StoreIDChanged")
	x.restart(t, tier, x.url())
	d.excused = append(d.excused, "StoreIDChanged") // It resolves after a day.
}

// tierObjects returns the files of the object-store tier.
func (x *storeDrill) tierObjects(t *testing.T) (files []string) {
	require.NoError(t, filepath.WalkDir(x.store, func(file string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.Contains(file, "/tier/") {
			files = append(files, file)
		}
		return err
	}))
	return files
}

func shareKafkaGroup(t *testing.T, d *drill) {
	k := newKafka(t)
	d.single(t, t.TempDir(), k.flags()...)
	other := serve(t, t.TempDir(), k.flags()...)
	d.fires(t)
	other.terminate(t)
}

func mergeResources(t *testing.T, d *drill) {
	dir := t.TempDir()
	s := d.single(t, dir, "--otlp-identify-resources=false")
	const resource = `{"resource":{"attributes":[{"key":"host.name","value":{"stringValue":%q}}]},
		"scopeMetrics":[{"metrics":[{"name":"m","gauge":{"dataPoints":[{"timeUnixNano":"%d","asInt":1}]}}]}]}`
	now := time.Now().UnixNano()
	request := `{"resourceMetrics":[` + fmt.Sprintf(resource, "a", now) + "," + fmt.Sprintf(resource, "b", now) + "]}"
	status, body := call{"/v1/metrics", "application/json", request}.send(t, s.base)
	require.Equal(t, http.StatusOK, status, body)
	d.fires(t)
	d.restart(t, s, dir)
}

func discoverNoAlertmanager(t *testing.T, d *drill) {
	dir := t.TempDir()
	targets := filepath.Join(dir, "targets.json")
	found := fmt.Sprintf(`[{"targets": [%q]}]`, strings.TrimPrefix(newReceiver(t).URL, "http://"))
	write(t, targets, found)
	file := filepath.Join(dir, "prometheus.yml")
	write(t, file, fmt.Sprintf("alerting: {alertmanagers: [{file_sd_configs: [{files: [%q], refresh_interval: 1s}]}]}", targets))
	d.single(t, t.TempDir(), "--config.file", file, "--self-alerts=false")
	write(t, targets, "[]")
	d.fires(t)
	write(t, targets, found)
}

func sendTooLateForRepair(t *testing.T, d *drill) {
	file := filepath.Join(t.TempDir(), "rules.yml")
	write(t, file, "groups: [{name: g, interval: 1s, query_offset: 0s, rules: [{record: total, expr: sum(raw)}]}]")
	s := d.single(t, t.TempDir(), "--rule-files", file, "--rule-repair-window=2s")
	began := time.Now()
	writeResults(t, s, resultsAt("raw", 1, began))
	d.outside = "" // It lacks the recorded series.
	d.sees(t, "count_over_time(total[1m]) > 5")
	writeResults(t, s, resultsAt("raw", 2, began.Add(time.Second)))
	d.fires(t)
	reloadWith(t, s, file, "groups: []")
}

// stopSender takes almost six minutes, because the times are not part of the alert's expression.
func stopSender(t *testing.T, d *drill) {
	s := d.single(t, t.TempDir())
	sendUp := func() (stop func()) {
		return repeat(t, func(ctx context.Context) {
			req, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.base+"/write", strings.NewReader("up,job=agent,cluster=eu value=1"))
			if res, err := http.DefaultClient.Do(req); err == nil {
				res.Body.Close()
			}
		})
	}

	stop := sendUp()
	time.Sleep(90 * time.Second)
	stop()
	time.Sleep(4 * time.Minute)
	d.fires(t)
	sendUp()
}

func renameFailingDestination(t *testing.T, d *drill) {
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(failing.Close)
	working := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	t.Cleanup(working.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf("remote_write: [{name: old, url: %q}]", failing.URL))
	s := d.single(t, t.TempDir(), "--config.file", file, "--remote-write")
	reloadWith(t, s, file, fmt.Sprintf("remote_write: [{name: new, url: %q}]", working.URL))
	d.fires(t)
	strand(t, "resend", "new", "--server", s.base)
}

func forwardOwnMetrics(t *testing.T, d *drill) {
	receiver := serve(t, t.TempDir())
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, "{}")
	s := d.single(t, t.TempDir(), "--config.file", file, "--remote-write")
	reloadWith(t, s, file, fmt.Sprintf("remote_write: [{url: %q}]", receiver.base+"/api/v1/write"))
	d.fires(t)
	reloadWith(t, s, file, "{}")
}

// pairDrill is a standby pair. The alerts are those of a Prometheus that scrapes only the standby.
type pairDrill struct {
	primary, standby       *strandline
	primaryDir, standbyDir string
}

func newPairDrill(t *testing.T, d *drill) *pairDrill {
	t.Helper()
	p := &pairDrill{primaryDir: t.TempDir(), standbyDir: t.TempDir()}
	standbyAddr := freeAddr(t)
	p.primary = serve(t, p.primaryDir, d.flags("--standby-at=http://"+standbyAddr)...)
	p.standby = serveAt(t, standbyAddr, p.standbyDir, d.flags("--standby-of="+p.primary.base)...)
	d.watch(t, p.standby)
	d.inside = "" // A standby does not evaluate rule-files.
	return p
}

func killPrimary(t *testing.T, d *drill) {
	p := newPairDrill(t, d)
	p.primary.kill(t)
	d.fires(t)
	serveAt(t, p.primary.addr(), p.primaryDir, d.flags("--standby-at="+p.standby.base)...)
}

func omitSettingOfStandby(t *testing.T, d *drill) {
	p := newPairDrill(t, d)
	p.standby = d.restart(t, p.standby, p.standbyDir)
	d.fires(t)
	d.restart(t, p.standby, p.standbyDir, "--standby-of="+p.primary.base)
}

func changeSettingOfStandby(t *testing.T, d *drill) {
	p := newPairDrill(t, d)
	p.standby = d.restart(t, p.standby, p.standbyDir, "--standby-of="+p.primary.base, "--tenant-label=tenant")
	d.fires(t)
	d.restart(t, p.standby, p.standbyDir, "--standby-of="+p.primary.base)
}

func rejectSamplesOnStandby(t *testing.T, d *drill) {
	p := newPairDrill(t, d)
	p.standby = d.restart(t, p.standby, p.standbyDir, "--standby-of="+p.primary.base, "--max-future=1m")
	stop := keepSending(t, p.primary, 5*time.Minute)
	d.fires(t)
	stop()
	d.restart(t, p.standby, p.standbyDir, "--standby-of="+p.primary.base)
	strand(t, "resend", "standby-peer", "--server", p.primary.base)
}
