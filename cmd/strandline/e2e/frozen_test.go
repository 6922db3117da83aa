package e2e

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
)

// shortIntervals makes a server run its maintenance without waiting for a minute, so that it also rewrites the frozen files.
const shortIntervals = "STRANDLINE_FAILPOINT=short-intervals:1"

// TestFrozenData opens every data directory, backup and bucket that a release has written. See testdata/frozen/README.md.
//
//tier:long
func TestFrozenData(t *testing.T) {
	t.Parallel()
	thaw := map[string]func(*frozenCopy, *testing.T){
		frozenStandalone: (*frozenCopy).thawStandalone,
		frozenBackup:     (*frozenCopy).thawBackup,
		frozenBucket:     (*frozenCopy).thawBucket,
		frozenTier:       (*frozenCopy).thawTier,
		frozenCluster:    (*frozenCopy).thawCluster,
		frozenForwarding: (*frozenCopy).thawForwarding,
		frozenPair:       (*frozenCopy).thawPair,
		frozenTeams:      (*frozenCopy).thawTeams,
		frozenOwnership:  (*frozenCopy).thawOwnership,
	}
	for _, release := range publishedReleases(t) {
		t.Run(release.version, func(t *testing.T) {
			t.Parallel()
			set := readFrozenSet(t, release.version)
			for _, name := range slices.Sorted(maps.Keys(set.Stores)) {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					f := set.extract(t, name)
					require.Contains(t, thaw, f.Kind)
					thaw[f.Kind](f, t)
				})
			}
		})
	}
}

// serve starts this version on a subdirectory, with the configuration and the bucket of the store.
func (f *frozenCopy) serve(t *testing.T, dir, addr string, flags ...string) *strandline {
	t.Helper()
	args := serveArgs(addr, f.path(dir), "--min-free-bytes=0")
	if f.Config != "" {
		write(t, f.path("config.yml"), f.Config)
		args = append(args, "--config", f.path("config.yml"))
	}
	if _, err := os.Stat(f.path("bucket")); err == nil {
		args = append(args, frozenBucketFlags(f.path("bucket"))...)
	}

	cmd := exec.Command(program, append(args, flags...)...)
	cmd.Env = append(cmd.Environ(), shortIntervals)
	s := &strandline{child: startCommand(t, cmd), base: "http://" + addr}
	awaitReady(t, s.child, s.base+"/-/ready")
	return s
}

// verify requires that a server returns exactly the ledger, and passes the checks of the store.
func (f *frozenCopy) verify(t *testing.T, s *strandline) {
	t.Helper()
	var stored *frozenLedger
	await(t, "a read", func() (err error) { // A cluster may still be electing leaders.
		stored, err = readFrozenLedger(t.Context(), s.base, f.set.Made)
		return err
	})
	require.NoError(t, f.ledger.compare(stored))
	f.awaitChecks(t, s)
}

// awaitChecks waits, because rules are loaded and evaluated in the background.
func (f *frozenCopy) awaitChecks(t *testing.T, s *strandline) {
	t.Helper()
	for name, check := range f.checks {
		await(t, name, func() error { return check.verify(t, s) })
	}
}

// verifyWrites checks that the upgrade has started no hold of the feature level, and writes samples in the newest encodings.
func (f *frozenCopy) verifyWrites(t *testing.T, s *strandline) {
	t.Helper()
	awaitNoLevelHold(t, s)

	writeJittered(t, s.base, 0, f.set.Made)
	end, total := sendDeltas(t, f.set.Made.Add(-2*time.Hour), s.base)
	f.checks["new deltas"] = frozenCheck{
		Path:     "/api/v1/query?" + form("query", "floor(sum(increase(delta_requests_total[10m])))", "time", seconds(end)),
		Contains: []string{fmt.Sprintf(`,"%d"]`, total)},
	}
	f.awaitChecks(t, s)
}

func levelHoldOf(t *testing.T, s *strandline) *engine.LevelHold {
	t.Helper()
	var status admin.FeatureLevel
	await(t, "the feature level", func() error { return getJSON(t.Context(), s.base+"/api/v1/status/feature_level", &status) })
	return status.Hold
}

func awaitNoLevelHold(t *testing.T, s *strandline) {
	t.Helper()
	await(t, "the end of the hold", func() error {
		if hold := levelHoldOf(t, s); hold != nil {
			return fmt.Errorf("level %d is held", hold.Level)
		}
		return nil
	})
}

// verifyReadOnlyCommands checks that offline commands that only read keep the feature level of a data directory.
func (f *frozenCopy) verifyReadOnlyCommands(t *testing.T, dir string) {
	t.Helper()
	before := formatVersionOf(t, f.path(dir))
	strand(t, "check", "data", f.path(dir))
	strand(t, "export", "--data", f.path(dir), "--match", "no_such_metric")
	require.Equal(t, before, formatVersionOf(t, f.path(dir)), "the format of %s", dir)
}

// verifyStopped checks all files of a data directory that a server has opened, and its feature level.
func (f *frozenCopy) verifyStopped(t *testing.T, dir string) {
	t.Helper()
	strand(t, "check", "data", f.path(dir))
	require.Equal(t, engine.LevelFloor, formatVersionOf(t, f.path(dir))-1, "the feature level of %s", dir)
}

// awaitConvertedRollups waits until the rollups in the data directories that match a pattern have the newest version.
func (f *frozenCopy) awaitConvertedRollups(t *testing.T, dirs string) {
	t.Helper()
	awaitMaintenance(t, "converted rollups", func() bool {
		return !slices.ContainsFunc(rollupVersions(t, f.path(dirs)), func(version uint32) bool { return version < sharedRollupsVersion })
	})
}

const sharedRollupsVersion uint32 = 3

// rollupVersions returns the distinct format versions of the cold rollup files in the data directories that match a pattern.
func rollupVersions(t *testing.T, dirs string) (versions []uint32) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dirs, "shards", "*", "cold", "*.rollup.tbl"))
	require.NoError(t, err)
	for _, name := range names {
		const fromEnd = 32                              // see shard/block/FORMAT.md
		if file, err := os.ReadFile(name); err == nil { // A compaction can remove it.
			versions = append(versions, binary.LittleEndian.Uint32(file[len(file)-fromEnd:]))
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions)
}

// thawStandalone upgrades a server. The results must be the same at first, after a flush, and with converted rollups.
func (f *frozenCopy) thawStandalone(t *testing.T) {
	f.verifyReadOnlyCommands(t, "data")
	s := f.serve(t, "data", freeAddr(t))
	f.verify(t, s)
	f.verifyWrites(t, s)
	s.terminate(t)
	f.verifyStopped(t, "data")

	s = f.serve(t, "data", freeAddr(t))
	f.verify(t, s)
	f.awaitConvertedRollups(t, "data")
	f.verify(t, s)
	s.terminate(t)
	strand(t, "check", "data", f.path("data"))
}

func (f *frozenCopy) thawBackup(t *testing.T) {
	strand(t, "backup", "verify", f.path("backup"))
	f.restore(t, "restore", "--from", f.path("backup"))
}

func (f *frozenCopy) thawBucket(t *testing.T) {
	strand(t, "backup", "verify", "file://"+f.path("bucket"))
	f.restore(t, "restore", "--from", "file://"+f.path("bucket"))
}

func (f *frozenCopy) thawTier(t *testing.T) {
	f.restore(t, "restore", "tier", "--from", "file://"+f.path("bucket"))
}

func (f *frozenCopy) restore(t *testing.T, command ...string) {
	t.Helper()
	strand(t, append(command, "--data", f.path("data"))...)
	s := f.serve(t, "data", freeAddr(t))
	f.verify(t, s)
	s.terminate(t)
	strand(t, "check", "data", f.path("data"))
}

// cluster prepares the nodes of the store, at new addresses.
func (f *frozenCopy) cluster(t *testing.T, flags ...string) *trio {
	t.Helper()
	c := &trio{dir: f.dir, more: func(string) []string {
		return append([]string{"--flush-interval=2h", "--head-bytes=256MiB", "--min-free-bytes=0"}, flags...)
	}}
	for i := range c.command {
		c.command[i] = []string{"env", shortIntervals}
	}
	c.place(t)
	return c
}

func (f *frozenCopy) verifyNodes(t *testing.T, c *trio) {
	t.Helper()
	for _, n := range c.nodes {
		f.verify(t, n)
	}
	c.sameHashes(t)
}

// thawCluster is thawStandalone for a cluster whose nodes are all upgraded while it is stopped.
func (f *frozenCopy) thawCluster(t *testing.T) {
	c := f.cluster(t)
	c.form(t)
	f.verifyNodes(t, c)
	f.verifyWrites(t, c.nodes[0])
	for i, n := range c.nodes {
		n.terminate(t)
		f.verifyStopped(t, fmt.Sprint("n", i+1))
	}

	c.form(t)
	f.awaitConvertedRollups(t, "n?")
	f.verifyNodes(t, c)
}

func frozenForwardingFlags(t *testing.T, receiver string) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf("remote_write: [{name: mirror, url: '%s/api/v1/write', queue_config: {batch_send_deadline: 100ms}}]\n", receiver))
	return []string{"--config.file", file, "--remote-write"}
}

// thawForwarding checks that a destination receives exactly the samples that the release has not delivered.
func (f *frozenCopy) thawForwarding(t *testing.T) {
	receiver := serve(t, t.TempDir())
	f.serve(t, "data", freeAddr(t), frozenForwardingFlags(t, receiver.base)...)
	awaitFrozenLedger(t, receiver, f.ledger, f.set.Made)
}

// thawPair checks that both sides keep their roles, and that the standby catches up.
func (f *frozenCopy) thawPair(t *testing.T) {
	eastAddr, westAddr := freeAddr(t), freeAddr(t)
	east := f.serve(t, "east", eastAddr, "--standby-at=http://"+westAddr)
	west := f.serve(t, "west", westAddr, "--standby-of=http://"+eastAddr)
	rulerClient{t: t, s: east}.await("/api/v1/status/standby", `"role":"standby"`)
	rulerClient{t: t, s: west}.await("/api/v1/status/standby", `"role":"primary"`)

	f.verify(t, west)
	awaitFrozenLedger(t, east, f.ledger, f.set.Made)
	f.awaitChecks(t, east)
}

// The input of the rules of teams, which a test writes again because the frozen samples are too old, and the series of their results.
const (
	frozenTeamsLoad     = "load{namespace=\"shop-a\"} 1\nload{job=\"node\"} 2\nload{tenant=\"prod\"} 4\n"
	frozenOwnershipLoad = "load{job=\"node\",namespace=\"shop-a\"} 1\nload{job=\"ksm\",namespace=\"shop-a\"} 1\n"
	frozenRuleSeries    = "/api/v1/series?match[]=copy&match[]=ALERTS&match[]=slo:objective:ratio"
)

// awaitRuleResults waits until the rules of teams have written n series again.
func awaitRuleResults(admin rulerClient, n int) {
	admin.t.Helper()
	expr := fmt.Sprintf("count(timestamp(copy) > %d or timestamp(ALERTS) > %[1]d or timestamp(slo:objective:ratio) > %[1]d)", time.Now().Unix())
	admin.await("/api/v1/query?"+form("query", expr), fmt.Sprintf(`"%d"`, n))
}

// thawTeams checks that the rules, the SLO and the subscription of teams are evaluated, and write the same series until a rule changes.
func (f *frozenCopy) thawTeams(t *testing.T) {
	s := f.serve(t, "data", freeAddr(t))
	as := func(token string) rulerClient { return rulerClient{t: t, s: s, token: token} }
	as("admin").send(204, "POST", "/api/v1/import/prometheus", frozenTeamsLoad)
	awaitRuleResults(as("admin"), 7)
	as("shop").await("/api/v1/alerts/subscribe", `"state":"firing"`)
	f.awaitChecks(t, s)
	require.Contains(t, as("prod").send(200, "GET", "/config/v1/rules", ""), "Loaded")
	require.Equal(t, "{}\n", as("dev").send(200, "GET", "/config/v1/rules", ""))

	// Saving the groups again keeps the labels of the unchanged rules.
	as("prod").send(202, "POST", "/config/v1/rules/ns", `{name: g, rules: [{record: copy, expr: 2 * load}, {alert: Loaded, expr: load > 0}]}`)
	as("shop").send(202, "POST", "/config/v1/rules/ns", `{name: g, limit: 9, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load > 0}]}`)
	as("shop").await("/api/v1/rules", `"limit":9`)
	as("prod").await("/api/v1/query?query=copy", `"8"`)
	awaitRuleResults(as("admin"), 7)
	f.awaitChecks(t, s)
	as("shop").await("/api/v1/rules?rule_name[]=copy", "stored by an earlier release")

	// A new or changed rule gets the label of its team.
	as("admin").send(202, "POST", "/config/v1/rules/ns?team=shop",
		`{name: g, rules: [{record: copy, expr: load}, {alert: Loaded, expr: load > 0}, {record: added, expr: load}]}`)
	as("shop").await("/api/v1/query?query=added", `"job":"node","strandline_team":"shop"`)
	as("shop").send(202, "POST", "/config/v1/rules/ns", `{name: g, rules: [{record: copy, expr: 50 * load}]}`)
	as("shop").await("/api/v1/query?query=copy", `"job":"node","strandline_team":"shop"`)
	require.NotContains(t, as("platform").send(200, "GET", "/api/v1/query?query=copy", ""), `"100"`, "a changed rule must not write shared series")
}

func frozenOwnershipConfig(teams string) string {
	return adminConfig() + "rule-interval: 1s\nquery-lookback-delta: 30m\nteams: [" + teams + "]\n"
}

// thawOwnership checks that the results of a rule keep their labels after the upgrade, and after a change of the teams.
func (f *frozenCopy) thawOwnership(t *testing.T) {
	renamed := frozenOwnershipConfig(`{name: store, id: shop, scope: ['{namespace=~"shop-.*"}']}, {name: ksm, scope: ['{job="ksm"}']}`)
	for _, config := range []string{f.Config, renamed} {
		f.Config = config
		s := f.serve(t, "data", freeAddr(t))
		f.verifyOwnership(t, s)
		s.terminate(t)
	}
}

func (f *frozenCopy) verifyOwnership(t *testing.T, s *strandline) {
	t.Helper()
	admin := rulerClient{t: t, s: s, token: secret("admin")}
	admin.send(204, "POST", "/api/v1/import/prometheus", frozenOwnershipLoad)
	awaitRuleResults(admin, 4)
	f.awaitChecks(t, s)
}

// TestFrozenWideBlocks lets the retention cutoff reach the wide blocks of a 0.5.0 cluster. Each node must divide them, and keep
// the later samples. The width of a block depends on the retention, so the nodes run at the time at which the data was frozen.
//
//tier:long
func TestFrozenWideBlocks(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the clock of a server can be set only on linux/amd64")
	}
	f := readFrozenSet(t, "0.5.0").extract(t, "cluster")
	now := f.set.Made.Add(time.Hour)
	offsets := binary.LittleEndian.AppendUint64(nil, uint64(now.Unix()-time.Now().Unix()))
	write(t, f.path("clock"), string(binary.LittleEndian.AppendUint64(offsets, 0)))

	cutoff := frozenWindowStart(f.set.Made, frozenHistoryWindow).Add(2 * frozenDay) // too small a change for a confirmation
	c := f.cluster(t, fmt.Sprintf("--retention=%dh", int(now.Sub(cutoff).Hours())))
	for i := range c.nodes {
		c.awaitOldestBlocks(t, i, "wide and deduplicated", isWideAndDeduplicated)
		c.command[i] = append(c.command[i], "STRANDLINE_CLOCK_OFFSET_FILE="+f.path("clock"))
	}
	c.form(t)
	for i := range c.nodes {
		c.awaitOldestBlocks(t, i, "narrow", isNarrow)
	}

	// The cutoff is rounded, so the comparison starts a day later.
	comparedFrom := cutoff.Add(frozenDay).UnixMilli()
	f.ledger.remove("", math.MinInt64, comparedFrom)
	for _, n := range c.nodes {
		stored, err := readFrozenLedger(t.Context(), n.base, f.set.Made)
		require.NoError(t, err)
		stored.remove("", math.MinInt64, comparedFrom)
		require.NoError(t, f.ledger.compare(stored))
		f.awaitChecks(t, n)
	}
	c.sameHashes(t)
}

func isWideAndDeduplicated(b shard.BlockRef) bool {
	return b.MaxT-b.MinT > (27*frozenDay).Milliseconds() && b.DedupedBy > 0
}

func isNarrow(b shard.BlockRef) bool { return b.MaxT-b.MinT < (7 * frozenDay).Milliseconds() }

// TestFrozenDownsamplingRule upgrades a server on which 0.4.0 has applied a downsampling rule. New samples must be downsampled,
// except those of irregular series.
//
//tier:long
func TestFrozenDownsamplingRule(t *testing.T) {
	t.Parallel()
	f := readFrozenSet(t, "0.4.0").extract(t, "standalone")
	s := f.serve(t, "data", freeAddr(t), "--flush-interval=1s") // Only flushed samples make a downsampling due.
	from := frozenWindowStart(f.set.Made, 2).Add(frozenDay)     // That window has no other samples.
	write(t, f.path("meters.jsonl"), string(meterHistory(t, from)))
	strand(t, "import", f.path("meters.jsonl"), "--server", s.base)
	awaitMaintenance(t, "downsampling", func() bool { return rawMeterSeries(t, s, "regular", from) == 0 })
	require.Equal(t, meterSeries, rawMeterSeries(t, s, "irregular", from), "irregular series that stay raw")
	checkMeterTotals(t, s, from, "after the downsampling")
	f.verify(t, s)
}

// TestReleasedInheritedHold upgrades a cluster of 0.6.0, whose owner files record no release, to the latest release and then to
// this version. The first upgrade starts a hold of the feature level, which the second ends.
//
//tier:released
func TestReleasedInheritedHold(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	f := readFrozenSet(t, "0.6.0").extract(t, "cluster")
	c := f.cluster(t)
	c.programs = [3]string{*latest, *latest, *latest}
	c.form(t)
	require.NotNil(t, levelHoldOf(t, c.nodes[0]))

	c.programs[0] = program
	c.restart(t, 0)
	f.verifyWrites(t, c.nodes[0])
	f.verifyNodes(t, c)

	for _, binary := range []string{*latest, program} { // a rollback, and then the upgrade
		for i := range c.nodes {
			if c.programs[i] != binary {
				c.programs[i] = binary
				c.restart(t, i)
			}
		}
		f.verifyNodes(t, c)
	}
	for i, n := range c.nodes {
		n.terminate(t)
		f.verifyStopped(t, fmt.Sprint("n", i+1))
	}
}

// TestReleasedOwnership checks that the latest release still reads the decisions about the results of a rule, after this version
// has added them to the records of 0.5.0 and the teams have changed.
//
//tier:released
func TestReleasedOwnership(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	f := readFrozenSet(t, "0.5.0").extract(t, "ownership")
	f.thawOwnership(t)

	addr := freeAddr(t)
	s := &strandline{child: start(t, *latest, serveArgs(addr, f.path("data"), "--config", f.path("config.yml"))...), base: "http://" + addr}
	awaitReady(t, s.child, s.base+"/-/ready")
	f.verifyOwnership(t, s)
}
