package e2e

import (
	"crypto/sha256"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The feature levels to which releases up to 0.8.0 raise a data directory for these features.
const (
	levelLowerCutoff = 1
	levelRules       = 3
	levelHistograms  = 4
)

// freezeScenario lets a release write one or more stores.
type freezeScenario struct {
	name  string
	since string // the first release that has its features
	only  bool   // Later releases skip it.
	run   func(*freezeRun)
}

func freezeScenarios() []freezeScenario {
	return []freezeScenario{
		{name: "standalone", since: "0.1.0", run: freezeStandalone},
		{name: "cluster", since: "0.1.0", run: freezeCluster},
		{name: "no-replica-label", since: "0.1.0", only: true, run: freezeWithoutReplicaLabel},
		{name: "future", since: "0.2.0", only: true, run: freezeRemovedFuture},
		{name: "teams", since: "0.4.0", only: true, run: freezeTeams},
		{name: "ownership", since: "0.5.0", only: true, run: freezeOwnership},
		{name: "forwarding", since: "0.5.0", run: freezeForwarding},
		{name: "pair", since: "0.6.0", run: freezePair},
	}
}

// frozenRules never remove a sample that is frozen, because none has source="short".
const frozenRules = `retention-rules:
- {match: '{source="meter"}', keep: 0, downsample-after: 1d}
- {match: '{source="short"}', keep: 30d}
`

// A compaction applies a deduplication or a downsampling only after a flush. The last changes of a scenario must stay in the WAL.
const (
	frequentFlushes = "--flush-interval=3s"
	rareFlushes     = "--flush-interval=2h"
)

// standaloneFreeze is the state of freezeStandalone.
type standaloneFreeze struct {
	*freezeRun
	flags         []string
	flushInterval string
	frozen        int // the highest version of FORMAT that this release or an earlier one has frozen
}

// freezeStandalone uses the features of a release in the order of their feature levels. It freezes the data directory at each
// level that the release has introduced, then a backup, and finally the directory of the killed server and its bucket.
func freezeStandalone(run *freezeRun) {
	r := &standaloneFreeze{freezeRun: run, flags: []string{"--backup-dir", run.path("backups"), "--webhook-allow=127.0.0.0/8"}}
	if n := len(r.releases); n > 1 {
		r.frozen = r.releases[n-2].maxLevel + 1
	}
	r.flushInterval = frequentFlushes
	r.start()

	r.writeBlocks()
	if r.since("0.4.0") {
		// That release writes version 2 of a downsampling only after this has raised the level.
		r.importDownsampled(frozenWindowStart(r.made, frozenHistoryWindow).Add(20 * frozenDay))
	}
	if r.since("0.3.0") {
		r.downsample()
	}
	r.writeHistograms("first", r.made.Add(-3*time.Hour))
	if r.since("0.3.0") {
		// The histograms are stored in columns only after the first ones have raised the level.
		awaitMaintenance(r.t, "the level of histograms", func() bool { return r.level() >= levelHistograms })
		r.writeHistograms("columns", r.made.Add(-3*time.Hour))
	}
	r.restart()
	if r.since("0.3.0") {
		r.useBucket()
		r.command("cluster", "split", "--server", r.s.base, "--yes")
	}
	if r.since("0.4.0") {
		r.send(http.MethodPost, "/api/v1/admin/drops?metric=junk", "", "")
		r.expect("drop", "/api/v1/status/drops", `"metric":"junk"`)
		r.saveRules()
	}
	if r.since("0.5.0") {
		r.writeDeltas(r.made.Add(-5 * time.Hour))
	}
	r.writeStartTimestamp(r.made.Add(-5 * time.Hour))
	r.flushInterval = rareFlushes
	r.restart()

	r.finish()
}

func (r *standaloneFreeze) level() int { return formatVersionOf(r.t, r.path("data")) - 1 }

// restart flushes the samples. It freezes the directory if that has reached a new feature level below the maximum.
func (r *standaloneFreeze) restart(whileStopped ...func()) {
	r.t.Helper()
	r.awaitLedger(r.s)
	r.s.terminate(r.t)

	version := formatVersionOf(r.t, r.path("data"))
	if level := version - 1; version > r.frozen && level < r.releases[len(r.releases)-1].maxLevel {
		r.freeze(fmt.Sprint("level-", level), frozenStandalone, "data", "bucket")
		r.frozen = version
	}
	for _, step := range whileStopped {
		step()
	}
	r.start()
}

func (r *standaloneFreeze) start() {
	r.t.Helper()
	r.serve("data", freeAddr(r.t), append(r.flags, r.flushInterval)...)
}

// writeBlocks writes samples for each tier, and the documents that need no feature level.
func (r *standaloneFreeze) writeBlocks() {
	r.writeDense("tier", frozenWindowStart(r.made, frozenTierWindow).Add(frozenDay))
	r.writeHistory()
	r.writeTarget("warm", r.made.Add(-16*frozenDay), 200)
	r.writeTarget("hot", r.made.Add(-4*time.Hour), 200)
	r.writeMetadata(40) // A bucket gets increments only if the metadata exceeds 16 KiB.
	r.subscribe()
	if r.since("0.2.0") {
		r.saveDashboard("shop", "First", "Second")
	}
	if r.since("0.3.0") {
		r.config = frozenRules
	}
	r.restart()

	if r.since("0.2.0") {
		from := r.made.Add(-16 * frozenDay)
		r.delete("frozen_requests_total", from.Add(30*time.Second), from.Add(10*time.Minute))
	}
	if !r.since("0.3.0") {
		r.awaitFiles("data/shards/*/cold/*.blk", nil)
	}
}

// downsample writes the meters once the rules are in effect, because a new rule that affects stored samples is delayed.
func (r *standaloneFreeze) downsample() {
	awaitMaintenance(r.t, "the retention rules", func() bool {
		return metric(r.t, r.s, "strandline_retention_rules_pending") == "0" && r.level() >= levelRules
	})
	from := frozenWindowStart(r.made, frozenMeterWindow).Add(frozenDay)
	r.writeMeters(from)
	r.restart()

	r.awaitFiles("data/shards/*/MANIFEST", func(name string) bool {
		m, err := shard.ReadManifest(vfs.OS{}, filepath.Dir(name))
		return err == nil && slices.ContainsFunc(m.Blocks, func(b shard.BlockRef) bool {
			isMeters := b.MinT >= from.UnixMilli() && b.MaxT < from.Add(time.Hour).UnixMilli()
			return isMeters && slices.ContainsFunc(m.Dedups, func(d shard.Dedup) bool {
				hasRules := d.Downsample != nil && len(d.Downsample.Rules) > 0
				return hasRules && b.FromIndex < d.Index && d.Index <= b.DedupedBy
			})
		})
	})
	r.restart()
}

// useBucket enables the continuous backup, and waits until the oldest window is in the object-store tier.
func (r *standaloneFreeze) useBucket() {
	require.NoError(r.t, os.Mkdir(r.path("bucket"), 0o700))
	r.flags = append(r.flags, frozenBucketFlags(r.path("bucket"))...)
	r.restart()
	awaitMaintenance(r.t, "the tier and the first backup", func() bool {
		return metric(r.t, r.s, "strandline_object_tier_blocks") == "2" && metric(r.t, r.s, "strandline_backup_restorable") == "1"
	})
	r.restart(r.freezeUnsplitBucket)
}

// freezeUnsplitBucket freezes the bucket while its objects have version 1, and each shard has a tier object.
func (r *standaloneFreeze) freezeUnsplitBucket() {
	r.freeze("unsplit-bucket", frozenBucket, "bucket")

	tier := r.snapshot()
	tier.ledger.remove("", frozenWindowStart(r.made, frozenTierWindow-1).UnixMilli(), math.MaxInt64)
	clear(tier.ledger.Metadata)
	tier.checks = slices.DeleteFunc(tier.checks, func(name string) bool { return !strings.HasSuffix(name, "-tier") })
	tier.freeze("tier", frozenTier, "bucket")
}

func frozenBucketFlags(dir string) []string {
	return []string{"--object-store-url=file://" + dir, "--object-store-tier-after=" + frozenTierAfter, "--object-store-backup-keep=14d"}
}

// finish creates the backup, and then makes changes that are only in the WAL and in the log segments of the bucket.
func (r *standaloneFreeze) finish() {
	if r.since("0.4.0") {
		// From now on, the rules must come from the recorded policy.
		r.config = ""
		r.expect("retention-policy", "/api/v1/admin/retention/dry_run", `source=\"meter\"`, `source=\"short\"`)
	}
	r.command("backup", "--server", r.s.base, "frozen")
	require.NoError(r.t, os.Rename(r.path("backups/frozen"), r.path("backup")))
	backup := r.snapshot()

	hasBucket := r.since("0.3.0")
	if r.since("0.5.0") {
		r.writeMetadata(1)
		r.awaitUpload("meta") // the base of an increment
	}
	r.writeUnflushed()
	if hasBucket {
		// A segment can have been assembled before the last change, although it is uploaded afterwards.
		for r.awaitUpload("log"); !r.bucketHasLedger(); {
			r.awaitUpload("log")
		}
	}
	uploaded := r.snapshot()

	// The next upload is a minute away, so this write is only in the WAL, and its time in BACKUP-TIMES.
	r.write(frozenFloats("frozen_last", r.made.Add(-time.Minute), time.Second, 10, frozenRamp))
	time.Sleep(3 * time.Second)
	r.awaitLedger(r.s)
	r.s.kill(r.t)

	r.freeze("standalone", frozenStandalone, "data", "bucket")
	backup.freeze("backup", frozenBackup, "backup", "bucket")
	if hasBucket {
		uploaded.freeze("bucket", frozenBucket, "bucket")
	}
}

// bucketHasLedger reports whether the release restores the ledger from the bucket.
func (r *standaloneFreeze) bucketHasLedger() bool {
	time.Sleep(2 * time.Second) // The metadata can follow the segment.
	restored := r.snapshot()
	restored.dir = r.t.TempDir()
	require.NoError(r.t, os.CopyFS(restored.path("bucket"), os.DirFS(r.path("bucket"))))
	restored.command("restore", "--from", "file://"+restored.path("bucket"), "--data", restored.path("data"))
	restored.serve("data", freeAddr(r.t), frozenBucketFlags(restored.path("bucket"))...)
	defer restored.s.kill(r.t)

	stored, err := readFrozenLedger(r.t.Context(), restored.s.base, r.made)
	require.NoError(r.t, err)
	return r.ledger.compare(stored) == nil
}

// writeUnflushed makes one change of each kind. It also replaces and deletes samples that are in blocks.
func (r *freezeRun) writeUnflushed() {
	r.t.Helper()
	r.writeTarget("wal", r.made.Add(-30*time.Minute), 100)
	r.writeHistograms("wal", r.made.Add(-30*time.Minute))
	r.writeMetadata(1)
	r.write(frozenFloats("frozen_described_0", r.made.Add(-time.Hour), 0, 1, func(int) float64 { return -1 }))
	if r.since("0.2.0") {
		r.saveDashboard("late", "Late")
		r.delete("frozen_up", r.made.Add(-210*time.Minute), r.made.Add(-20*time.Minute))
	}
}

// freezeCluster freezes three killed nodes with wide, deduplicated blocks. If the release can restore a cluster, it also freezes
// three restored directories that have never been started.
func freezeCluster(r *freezeRun) {
	t := r.t
	c := &trio{dir: r.dir, programs: [3]string{*freezeBinary, *freezeBinary, *freezeBinary}}
	flushInterval := frequentFlushes
	c.more = func(string) []string {
		// The nodes record the address that they advertise. With port 0, a thawed node cannot connect to the server of another test.
		return []string{fmt.Sprint("--shards=", churnShards), "--cluster-advertise=127.0.0.1:0", flushInterval, "--head-bytes=256MiB",
			"--min-free-bytes=0", "--backup-dir", r.path("backups"), "--webhook-allow=127.0.0.0/8"}
	}
	c.place(t)
	c.form(t)
	r.s = c.nodes[0]
	r.writeHistory()
	r.writeTarget("hot", r.made.Add(-4*time.Hour), 200)
	r.writeMetadata(1)
	r.subscribe()
	for i := range c.nodes {
		c.awaitOldestBlocks(t, i, "wide and deduplicated", isWideAndDeduplicated)
	}

	flushInterval = rareFlushes
	c.replaceAll(t, *freezeBinary)
	r.s = c.nodes[0]
	if r.since("0.4.0") {
		r.saveRules()
	}
	r.writeUnflushed()
	r.command("backup", "--server", r.s.base, "frozen")
	c.sameHashes(t)
	for _, n := range c.nodes {
		r.awaitLedger(n)
	}
	for _, n := range c.nodes {
		n.kill(t)
	}
	nodes := []string{"n1", "n2", "n3"}
	r.freeze("cluster", frozenCluster, nodes...)

	if !r.since("0.5.0") {
		return
	}
	for _, name := range nodes {
		require.NoError(t, os.RemoveAll(r.path(name)))
		r.command("restore", "--from", r.path("backups/frozen"), "--data", r.path(name), "--cluster-node", name, "--cluster-peers", c.peers)
	}
	r.freeze("restored-cluster", frozenCluster, nodes...)
}

// freezeWithoutReplicaLabel freezes a directory with version 1 of the hash function.
func freezeWithoutReplicaLabel(r *freezeRun) {
	r.serve("data", freeAddr(r.t), "--replica-label=")
	r.writeTarget("hot", r.made.Add(-time.Hour), 20)
	r.awaitLedger(r.s)
	r.s.terminate(r.t)
	r.freeze(r.name, frozenStandalone, "data")
}

// freezeRemovedFuture freezes a directory at feature level 1, from which retention-bytes has removed samples far in the future.
func freezeRemovedFuture(r *freezeRun) {
	r.serve("data", freeAddr(r.t), "--retention-bytes=20KiB", frequentFlushes)
	r.writeTarget("hot", r.made.Add(-time.Hour), 20)
	future := r.made.AddDate(50, 0, 0).Truncate(frozenDay)
	r.write(frozenFloats("frozen_future", future, time.Second, 5000, func(i int) float64 { return math.Sin(float64(i)) }, "source", "future"))

	awaitMaintenance(r.t, "the removal", func() bool { return formatVersionOf(r.t, r.path("data"))-1 == levelLowerCutoff })
	r.expectValue("removed", "absent_over_time(frozen_future[1d])", future.Add(2*time.Hour), 1)
	r.awaitLedger(r.s)
	r.s.kill(r.t)
	r.freeze("level-1", frozenStandalone, "data")
}

// freezeTeams freezes the rules, an SLO and a subscription of teams, whose records have no basis.
func freezeTeams(r *freezeRun) {
	token := func(name, more string) string {
		return fmt.Sprintf("- {name: %s, sha256: '%x', %s}\n", name, sha256.Sum256([]byte(name)), more)
	}
	r.config = "tenant-label: tenant\nrule-interval: 1s\nquery-lookback-delta: 30m\ntokens:\n" + token("admin", "role: admin") +
		token("shop", `role: editor, team: shop, scope: ['{namespace=~"shop-.*"}', '{job="node"}']`) +
		token("prod", `role: editor, team: bank, scope: ['{tenant="prod"}']`) +
		token("dev", `role: editor, team: bank, scope: ['{tenant="dev"}']`) +
		token("platform", `role: editor, team: platform, scope: ['{job="node"}']`)
	// This setting is not frozen, so a thawed server cannot send the queued webhook to the server of another test.
	r.serve("data", freeAddr(r.t), "--webhook-allow=127.0.0.0/8")

	as := func(token string) rulerClient { return rulerClient{t: r.t, s: r.s, token: token} }
	as("admin").send(204, "POST", "/api/v1/import/prometheus", frozenTeamsLoad)
	for _, team := range []string{"shop", "prod"} {
		as(team).send(202, "POST", "/config/v1/rules/ns", `{name: g, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load > 0}]}`)
	}
	as("shop").send(200, "PUT", "/api/v1/slo/s", `{"target":99,"error_ratio":"sum(last_over_time(load[$window])) / 1000000","labels":{"namespace":"shop-a"}}`)
	as("shop").send(201, "POST", "/api/v1/alerts/subscribe",
		`{"metric":"load","comparison":">","threshold":0,"interval":"1s","notification_method":"webhook","url":"http://`+freeAddr(r.t)+`"}`)

	awaitRuleResults(as("admin"), 7)
	as("shop").await("/api/v1/alerts/subscribe", `"state":"firing"`)
	r.record("series", "admin", frozenRuleSeries)
	r.s.terminate(r.t)
	r.freeze(r.name, frozenTeams, "data")
}

// freezeOwnership freezes a rule for which another team has caused the label strandline_team on one result.
func freezeOwnership(r *freezeRun) {
	r.config = frozenOwnershipConfig(`{name: shop, scope: ['{namespace=~"shop-.*"}']}, {name: pay, scope: ['{namespace="pay"}'], also-reads: ['{job="node"}']}`)
	r.serve("data", freeAddr(r.t))

	admin := rulerClient{t: r.t, s: r.s, token: secret("admin")}
	admin.send(204, "POST", "/api/v1/import/prometheus", frozenOwnershipLoad)
	admin.send(202, "POST", "/config/v1/rules/ns?team=shop", `{name: g, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load}]}`)
	awaitRuleResults(admin, 4)
	r.record("series", admin.token, frozenRuleSeries)
	r.s.terminate(r.t)
	r.freeze(r.name, frozenOwnership, "data")
}

// freezeForwarding freezes a server whose destination has accepted some samples, and has then become unavailable.
func freezeForwarding(r *freezeRun) {
	var unavailable atomic.Bool
	var accepted atomic.Int64
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if unavailable.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		accepted.Add(1)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer receiver.Close()
	flags := append(frozenForwardingFlags(r.t, receiver.URL), "--shards=1")

	r.serve("data", freeAddr(r.t), flags...)
	time.Sleep(5 * time.Second) // A destination receives only what is written after it has been added.
	r.write(frozenFloats("frozen_delivered", r.made.Add(-2*time.Minute), time.Second, 10, frozenRamp))
	awaitMaintenance(r.t, "the delivery", func() bool { return accepted.Load() > 0 })
	r.s.terminate(r.t)

	unavailable.Store(true)
	r.ledger = newFrozenLedger()
	r.serve("data", freeAddr(r.t), flags...)
	r.write(frozenFloats("frozen_undelivered", r.made.Add(-time.Minute), time.Second, 10, frozenRamp))
	r.s.terminate(r.t)
	r.freeze(r.name, frozenForwarding, "data")
}

// freezePair freezes a standby pair after a failover, so that only its records have the right roles. The standby lacks the
// last write and the last deletion.
func freezePair(r *freezeRun) {
	eastAddr, westAddr := freeAddr(r.t), freeAddr(r.t)
	r.serve("west", westAddr, "--standby-of=http://"+eastAddr)
	west := r.s
	r.serve("east", eastAddr, "--standby-at=http://"+westAddr)
	east := r.s
	r.writeTarget("east", r.made.Add(-10*time.Minute), 20)
	r.saveDashboard("shop", "Shop")
	r.awaitLedger(west)

	r.s = west
	r.expect("mirrored", "/api/v1/dashboards/shop", "Shop")
	await(r.t, "the promotion", func() error { // It fails until the standby has received the history.
		if out, err := exec.Command(*freezeBinary, "promote", "--server", west.base).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	rulerClient{t: r.t, s: east}.await("/api/v1/status/standby", `"role":"standby"`)
	east.terminate(r.t)

	r.writeTarget("west", r.made.Add(-5*time.Minute), 20)
	r.delete("frozen_celsius", r.made.Add(-10*time.Minute), r.made.Add(-8*time.Minute))
	r.awaitLedger(west)
	west.terminate(r.t)
	r.freeze(r.name, frozenPair, "east", "west")
}
