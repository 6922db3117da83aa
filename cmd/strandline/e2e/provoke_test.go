package e2e

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/strandline-db/strandline/server/ingest"
)

var provoke = flag.Bool("provoke", false, "make the faults of TestProvokedAlerts")

// TestProvokedAlerts: each alert about the servers is silent, fires when its fault is made, and
// ends when that is mended. Without -provoke it only wants a fault for each.
func TestProvokedAlerts(t *testing.T) {
	t.Parallel()
	faults := map[string]func(*testing.T, *drill){
		"NodeDown": stopNode, "NoLeader": killMajority, "PeerUnreachable": cutLink, "ReplicaBehind": blockReplication,
		"ReplicaIncomplete": loseFolder, "MoveFailing": killTargetOfMove, "LogDamaged": damageLog, "CertificateEnds": ageCertificate,
		"ReadOnly": fillMostOfDisk, "MetricsMissing": disableSelfScrape, "WritesFail": forwardWithoutID, "DiskFillsUp": fillDiskSlowly,
		"DiskSlow": delaySyncs, "BlocksDamaged": damageBlock, "SamplesRefused": sendFromFuture, "SeriesLimitNear": sendManySeries,
		"MemoryShort": outgrowMemory, "QueriesFail": askTooMuch, "RulesFail": addFailingRule, "AlertsNotSent": breakAlertmanager,
		"BackupFails": blockBackups, "SettingsNotRead": misspellSetting, "TierFull": fillColdDisk, "UnderReplicated": removeByForce,
		"UploadsFail": unmountStore, "BackupBehind": unmountStoreForLong, "ObjectTierFails": unmountTier, "StoreIDChanged": emptyStore,
		"KafkaLag": holdPartitions, "KafkaUnreachable": denyKafkaAccess, "KafkaRecordsSkipped": produceInvalidRecords,
		"SettingsDiffer": omitRuleFiles, "ObjectCleanupFails": corruptOnlyState, "ObjectDeletionPending": deleteWholeTier,
		"KubernetesAPIFails": denyKubernetesAccess, "KubernetesObjectInvalid": applyInvalidProbe, "TokenExpires": addExpiringToken,
		"ScrapeMemoryLow": scrapeLargeTargets, "NodeUnhealthy": pauseOften, "RuleEvaluationsMissed": addSlowRule,
		"RulesSuspended": removeTeam, "OIDCProviderFails": breakProvider, "DiskTooSmall": shrinkFreeSpace,
		"RemoteWriteBehind": failRemoteWrite, "RemoteWriteRejected": rejectRemoteWrite, "JobPostponed": crashTierUploads,
		"WebhookBehind": breakWebhook, "ScrapesSkipped": scrapeTooManyTargets, "DiscoveryFails": breakDiscovery,
		"RetentionReductionPending": shortenRetention, "RetentionNotApplied": restoreOverSizeLimit, "ObjectsReplaced": restoreSnapshotOfTier,
		"KafkaSamplesMissing": shareKafkaGroup, "SeriesShared": mergeResources, "StateMetricsUntrusted": runStateMetricsElsewhere,
		"NoAlertmanager": discoverNoAlertmanager, "RuleResultsOutdated": sendTooLateForRepair,
		"RemoteWriteIncomplete": renameFailingDestination, "RemoteWriteMixesMetrics": forwardOwnMetrics,
		"PrimaryUnreachable": killPrimary, "StandbyStopped": omitSettingOfStandby, "StandbyDiffers": changeSettingOfStandby,
		"StandbyIncomplete": rejectSamplesOnStandby, "SenderSilent": stopSender,
		"SenderRejected": sendTooMuchAtOnce, "SenderThrottled": exceedTenantLimit,
	}
	for alert := range selfAlerts(t) {
		alert = strings.TrimPrefix(alert, "Strandline")
		require.Contains(t, faults, alert)
		if !*provoke {
			continue
		}
		t.Run(alert, func(t *testing.T) {
			t.Parallel()
			d := newDrill(t, alert)
			faults[alert](t, d)
			d.silent(t)
		})
	}
}

// onSmallDisk starts a server on a disk of its own, of which it wants 128 MiB free.
func onSmallDisk(t *testing.T, d *drill) (s *strandline, disk string) {
	t.Helper()
	disk = newVolume(t, filepath.Join(t.TempDir(), "disk"), 384<<20).dir
	return d.single(t, filepath.Join(disk, "data"), "--min-free-bytes=128MiB"), disk
}

func makeRoom(t *testing.T, disk string) {
	t.Helper()
	require.NoError(t, os.Remove(filepath.Join(disk, "filler")))
}

// keepSending writes samples that are ahead of the clock by so much, whatever the answers are.
func keepSending(t *testing.T, s *strandline, ahead time.Duration) (stop func()) {
	return repeat(t, func(ctx context.Context) {
		body, _ := newLedger().request(0, 1, time.Now().Add(ahead).UnixMilli())
		_, _, _ = post(ctx, http.DefaultClient, s.base, v1, body)
	})
}

func fillMostOfDisk(t *testing.T, d *drill) {
	s, disk := onSmallDisk(t, d)
	keepSending(t, s, 0)
	fillDisk(t, disk, 100<<20)
	d.fires(t)
	makeRoom(t, disk)
}

func fillColdDisk(t *testing.T, d *drill) {
	disk := newVolume(t, filepath.Join(t.TempDir(), "disk"), 384<<20).dir
	d.single(t, t.TempDir(), "--min-free-bytes=128MiB", "--cold-dir", filepath.Join(disk, "cold"))
	fillDisk(t, disk, 100<<20)
	d.fires(t)
	makeRoom(t, disk)
}

func disableSelfScrape(t *testing.T, d *drill) {
	dir := t.TempDir()
	s := d.single(t, dir)
	s.terminate(t)
	d.outside = "" // it has the metrics
	s = serveAt(t, s.addr(), dir, d.flags("--self-scrape-interval=0s")...)
	d.fires(t)
	s.terminate(t)
	serveAt(t, s.addr(), dir, d.flags()...)
}

// forwardWithoutID sends writes as a Strandline server does whose proxy removes the receiver's ID from the responses.
func forwardWithoutID(t *testing.T, d *drill) {
	s := d.single(t, t.TempDir())
	stop := repeat(t, func(ctx context.Context) {
		body, _ := newLedger().request(0, 1, time.Now().UnixMilli())
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.base+"/api/v1/write", bytes.NewReader(body))
		req.Header.Set("Content-Type", "application/x-protobuf")
		req.Header.Set("Content-Encoding", "snappy")
		req.Header.Set(ingest.HeaderForwardedBy, "sender,")
		if res, err := http.DefaultClient.Do(req); err == nil {
			_ = res.Body.Close()
		}
	})
	defer stop()
	d.fires(t)
}

func fillDiskSlowly(t *testing.T, d *drill) {
	d.excused = nil
	_, disk := onSmallDisk(t, d)
	f, err := os.Create(filepath.Join(disk, "filler"))
	require.NoError(t, err)
	stop := repeat(t, func(context.Context) { _, _ = f.Write(make([]byte, 4<<10)) })
	d.fires(t)
	stop()
	require.NoError(t, f.Close())
	makeRoom(t, disk)
}

func delaySyncs(t *testing.T, d *drill) {
	s := d.single(t, t.TempDir())
	strace := start(t, needStrace(t), "-f", "-p", fmt.Sprint(s.cmd.Process.Pid), "-o", os.DevNull,
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_exit=600ms")
	d.fires(t)
	strace.signal(syscall.SIGTERM)
}

func damageBlock(t *testing.T, d *drill) {
	dir := t.TempDir()
	s := serve(t, dir, "--shards=2")
	fill(t, s.base, newLedger(), time.Now().UnixMilli(), 50)
	s.terminate(t)
	blocks, err := filepath.Glob(filepath.Join(dir, "shards", "*", "*.blk"))
	require.NoError(t, err)
	require.NotEmpty(t, blocks)
	s = d.single(t, dir)
	b, err := os.ReadFile(blocks[0])
	require.NoError(t, err)
	sound := string(b)
	b[len(b)/3] ^= 4
	write(t, blocks[0], string(b))
	require.Error(t, query(t.Context(), s.base, "query", url.Values{"query": {"ledger[1h]"}}, &matrix{}))
	d.fires(t)
	s.terminate(t)
	write(t, blocks[0], sound) // as from a backup
	serveAt(t, s.addr(), dir, d.flags()...)
}

func sendFromFuture(t *testing.T, d *drill) {
	s := d.single(t, t.TempDir(), "--max-future=1m")
	defer keepSending(t, s, time.Hour)()
	d.fires(t)
	require.Regexp(t, `rejected samples of a series.*err=.*series=.*ledger`, string(s.wrote()))
}

func sendTooMuchAtOnce(t *testing.T, d *drill) {
	s := d.single(t, t.TempDir(), "--max-body-bytes=1KiB")
	body, _ := newLedger().request(0, 1000, time.Now().UnixMilli())
	defer repeat(t, func(ctx context.Context) { _, _, _ = post(ctx, http.DefaultClient, s.base, v1, body) })()
	d.fires(t)
}

func exceedTenantLimit(t *testing.T, d *drill) {
	config := filepath.Join(t.TempDir(), "strandline.yml")
	write(t, config, "tenant-label: tenant\ntenant-limits: [{tenant: shop, max-samples: 1}]\n")
	s := d.single(t, t.TempDir(), "--config", config)
	defer repeat(t, func(ctx context.Context) {
		body, _ := newLedger().request(0, 100, time.Now().UnixMilli())
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.base+"/api/v1/write", bytes.NewReader(body))
		req.Header.Set("Content-Type", "application/x-protobuf")
		req.Header.Set("Content-Encoding", "snappy")
		req.Header.Set("X-Scope-OrgID", "shop")
		if res, err := http.DefaultClient.Do(req); err == nil {
			_ = res.Body.Close()
		}
	})()
	d.fires(t)
}

// sendSeries writes one sample to so many series of a writer.
func sendSeries(t *testing.T, s *strandline, writer, n int) {
	t.Helper()
	body, _ := newLedger().request(writer, n, time.Now().UnixMilli())
	status, text, err := post(t.Context(), http.DefaultClient, s.base, v1, body)
	require.NoError(t, err)
	require.Equal(t, http.StatusNoContent, status, text)
}

func sendManySeries(t *testing.T, d *drill) {
	dir := t.TempDir()
	s := d.single(t, dir, "--max-series=10000")
	sendSeries(t, s, 0, 8200)
	d.fires(t)
	s.terminate(t)
	serveAt(t, s.addr(), dir, d.flags("--max-series=20000")...)
}

func scrapeLargeTargets(t *testing.T, d *drill) {
	dir, targets := t.TempDir(), make([]string, 4) // the labels of one target are limited too
	for i := range targets {
		exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			for n := range 10_500 {
				fmt.Fprintf(w, "m{n=\"%d\"} 1\n", n)
			}
		}))
		t.Cleanup(exporter.Close)
		targets[i] = exporter.Listener.Addr().String()
	}
	s := d.single(t, dir)
	s.terminate(t)
	s = serveAt(t, s.addr(), dir, d.flags("--scrape-memory-bytes=10MiB", "--scrape", strings.Join(targets, ","))...)
	d.fires(t)
	s.terminate(t)
	serveAt(t, s.addr(), dir, d.flags()...)
}

func scrapeTooManyTargets(t *testing.T, d *drill) {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for n := range 6000 {
			fmt.Fprintf(w, "m{n=\"%d\"} 1\n", n)
		}
	}))
	t.Cleanup(exporter.Close)
	jobs := "global: {scrape_interval: 1s}\nscrape_configs:\n"
	for i := range 12 {
		jobs += fmt.Sprintf("- {job_name: j%d, static_configs: [{targets: [%q]}]}\n", i, exporter.Listener.Addr())
	}
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, "scrape_configs: []")
	s := d.single(t, t.TempDir(), "--scrape-config", file, "--scrape-memory-bytes=10MiB")
	reloadWith(t, s, file, jobs)
	d.fires(t, "ScrapeMemoryLow") // the early warning
	reloadWith(t, s, file, "scrape_configs: []")
}

// outgrowMemory lowers the memory limit below what the process needs, because a flood of series is
// rejected before memory runs out.
func outgrowMemory(t *testing.T, d *drill) {
	dir := t.TempDir()
	s := d.single(t, dir)
	addr := s.addr()
	s.terminate(t)
	args := append([]string{"GOMEMLIMIT=32MiB", program, "serve", "--data", dir, "--listen", addr}, d.flags()...)
	s = &strandline{child: start(t, "env", args...), base: s.base}
	d.fires(t)
	s.terminate(t)
	serveAt(t, addr, dir, d.flags()...)
}

func askTooMuch(t *testing.T, d *drill) {
	s := d.single(t, t.TempDir())
	keepAsking := func(params url.Values) (stop func()) {
		return repeat(t, func(ctx context.Context) { _ = query(ctx, s.base, "query", params, &matrix{}) })
	}
	keepAsking(url.Values{"query": {"sum("}}) // no fault of the server
	d.silent(t)
	defer keepAsking(url.Values{"query": {"max_over_time(stddev_over_time(vector(time())[10m:1s])[10m:1s])"}, "timeout": {"1ms"}})()
	d.fires(t)
}

// reloadWith changes a file and has the server read it.
func addExpiringToken(t *testing.T, d *drill) {
	file := filepath.Join(t.TempDir(), "strandline.yml")
	write(t, file, "log-level: info")
	s := d.single(t, t.TempDir(), "--config", file)
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	require.NoError(t, err)
	users := fmt.Sprintf("users: [{name: ann, password-hash: %q, role: read}]\n", hash)
	d.inside, d.outside = "http://ann:pw@"+s.addr(), "" // Prometheus has no credentials.
	reloadWith(t, s, file, users+fmt.Sprintf(`tokens: [{name: ci, sha256: "%064d", role: write, expires: %s}]`, 0, time.Now().AddDate(0, 0, 13).Format(time.DateOnly)))
	d.fires(t)
	reloadWith(t, s, file, users)
}

func reloadWith(t *testing.T, s *strandline, file, text string) {
	t.Helper()
	write(t, file, text)
	s.signal(syscall.SIGHUP)
}

func removeTeam(t *testing.T, d *drill) {
	file := filepath.Join(t.TempDir(), "strandline.yml")
	write(t, file, "log-level: info")
	s := d.single(t, t.TempDir(), "--config", file)
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	require.NoError(t, err)
	users := func(team string) string {
		return fmt.Sprintf("users: [{name: ann, password-hash: %q, role: editor, team: %s, scope: everything}]\n", hash, team)
	}
	d.inside = "http://ann:pw@" + s.addr()
	d.outside = "" // Prometheus has no credentials.
	reloadWith(t, s, file, users("shop"))
	await(t, "the reload", func() error {
		if _, body := (call{path: "/api/v1/session"}).send(t, d.inside); !strings.Contains(body, `"team":"shop"`) {
			return errors.New(body)
		}
		return nil
	})
	status, body := call{"/config/v1/rules/ns", "application/yaml", "{name: g, rules: [{record: r, expr: up}]}"}.send(t, d.inside)
	require.Equal(t, http.StatusAccepted, status, body)
	reloadWith(t, s, file, users("other")+"teams: [{name: shop, removed: true}]\n")
	d.fires(t)
	reloadWith(t, s, file, users("shop"))
}

// breakProvider sends JWTs with an unknown key, for which the server keeps requesting the keys of the provider.
func breakProvider(t *testing.T, d *drill) {
	encode := base64.RawURLEncoding.EncodeToString
	key, _, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	var broken atomic.Bool
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		// One document serves as both the discovery document and the key set.
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%[1]q,"keys":[{"kty":"OKP","crv":"Ed25519","kid":"known","x":%q}]}`, "http://"+r.Host, encode(key))
	}))
	t.Cleanup(provider.Close)
	file := filepath.Join(t.TempDir(), "strandline.yml")
	write(t, file, "log-level: info")
	s := d.single(t, t.TempDir(), "--config", file)
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	require.NoError(t, err)
	d.inside = "http://ann:pw@" + s.addr()
	d.outside = "" // Prometheus has no credentials.
	reloadWith(t, s, file, fmt.Sprintf("users: [{name: ann, password-hash: %q, role: read}]\n"+
		"oidc-providers: [{issuer: %q, audiences: [strandline], mappings: [{subject: ci, role: read}]}]\n", hash, provider.URL))
	jwt := encode([]byte(`{"alg":"EdDSA","kid":"unknown"}`)) + "." + encode(fmt.Appendf(nil, `{"iss":%q,"aud":"strandline"}`, provider.URL)) + "." + encode(key)
	repeat(t, func(ctx context.Context) {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, s.base+"/api/v1/session", nil)
		req.Header.Set("Authorization", "Bearer "+jwt)
		if res, err := http.DefaultClient.Do(req); err == nil {
			_ = res.Body.Close()
		}
	})
	d.sees(t, "strandline_oidc_requests_total > 0")
	d.silent(t)
	broken.Store(true)
	d.fires(t)
	broken.Store(false)
}

func addFailingRule(t *testing.T, d *drill) {
	const rules = "groups: [{name: g, interval: 1s, rules: [{record: r, expr: %q}]}]"
	file := filepath.Join(t.TempDir(), "rules.yml")
	write(t, file, fmt.Sprintf(rules, "up"))
	s := d.single(t, t.TempDir(), "--rule-files", file)
	reloadWith(t, s, file, fmt.Sprintf(rules, "up * on () strandline_blocks")) // one to many
	d.fires(t)
	reloadWith(t, s, file, fmt.Sprintf(rules, "up"))
}

func addSlowRule(t *testing.T, d *drill) {
	const rules = "groups: [{name: g, interval: %s, rules: [{record: r, expr: 'sum_over_time(vector(1)[1d:1s])'}]}]"
	file := filepath.Join(t.TempDir(), "rules.yml")
	write(t, file, fmt.Sprintf(rules, "1m"))
	s := d.single(t, t.TempDir(), "--rule-files", file)
	reloadWith(t, s, file, fmt.Sprintf(rules, "1ms"))
	d.fires(t)
	reloadWith(t, s, file, fmt.Sprintf(rules, "1m"))
}

func pauseOften(t *testing.T, d *drill) {
	c, _ := d.cluster(t)
	d.outside = "" // its scrapes of the node time out
	stop := repeat(t, func(context.Context) {
		c.nodes[2].pause()
		time.Sleep(2 * time.Second)
		c.nodes[2].signal(syscall.SIGCONT)
		time.Sleep(2 * time.Second)
	})
	d.fires(t)
	stop()
	time.Sleep(2 * time.Minute) // The other nodes remember the interruptions for longer than one wait.
}

func breakAlertmanager(t *testing.T, d *drill) {
	var broken atomic.Bool
	manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(manager.Close)
	file := filepath.Join(t.TempDir(), "rules.yml")
	write(t, file, "groups: [{name: g, interval: 1s, rules: [{alert: Always, expr: up}]}]")
	d.single(t, t.TempDir(), "--rule-files", file, "--alertmanagers", manager.URL, "--self-alerts=false", "--alert-resend-delay=1s")
	broken.Store(true)
	d.fires(t)
	broken.Store(false)
}

func breakDiscovery(t *testing.T, d *drill) {
	var status atomic.Int64
	status.Store(http.StatusOK)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(int(status.Load()))
		fmt.Fprint(w, "[]")
	}))
	t.Cleanup(service.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf("scrape_configs: [{job_name: web, http_sd_configs: [{url: %q, refresh_interval: 1s}]}]", service.URL))
	d.single(t, t.TempDir(), "--scrape-config", file)
	status.Store(http.StatusBadGateway)
	d.fires(t)
	status.Store(http.StatusOK)
}

func breakWebhook(t *testing.T, d *drill) {
	var status atomic.Int64
	status.Store(http.StatusBadGateway)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) }))
	t.Cleanup(receiver.Close)
	dir := t.TempDir()
	s := d.single(t, dir, "--webhook-allow", "127.0.0.1")
	group := fmt.Sprintf("{name: g, interval: 1s, rules: [{alert: Always, expr: up, webhook: {url: %q}}]}", receiver.URL)
	code, body := call{"/config/v1/rules/ns", "application/yaml", group}.send(t, s.base)
	require.Equal(t, http.StatusAccepted, code, body)
	d.sees(t, "strandline_webhook_lag_seconds > 30") // The threshold of the alert takes longer than one wait.
	d.fires(t)
	status.Store(http.StatusOK)
	s.terminate(t) // A restart retries the message without waiting for the backoff.
	serveAt(t, s.addr(), dir, d.flags("--webhook-allow", "127.0.0.1")...)
}

func blockBackups(t *testing.T, d *drill) {
	disk := newVolume(t, filepath.Join(t.TempDir(), "disk"), 32<<20).dir
	d.single(t, t.TempDir(), "--backup-dir", disk, "--backup-schedule", "*/2 * * * * *", "--min-free-bytes=8MiB")
	d.sees(t, "strandline_backup_last_bytes > 0")
	fillDisk(t, disk, 0)
	d.fires(t)
	makeRoom(t, disk)
}

func misspellSetting(t *testing.T, d *drill) {
	file := filepath.Join(t.TempDir(), "strandline.yml")
	write(t, file, "log-level: info")
	s := d.single(t, t.TempDir(), "--config", file)
	reloadWith(t, s, file, "log-levle: warn")
	d.fires(t)
	reloadWith(t, s, file, "log-level: warn")
}
