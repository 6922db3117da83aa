package load

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	day = 24 * time.Hour
	// oldAge selects the oldest two months of the history. That is at least one whole block.
	oldAge = 670 * day

	deletedNamespace     = 1
	expiredNamespace     = 2
	downsampledNamespace = 3

	// The steps that would add work to later ones use these copies of the store.
	splitCopy   = "split"
	corruptCopy = "corrupt"

	// corruptBlockArg stands for Tour.corruptBlock in a command.
	corruptBlockArg = "BLOCK"
)

// tourStep runs either a command or servers. Only its name is required.
type tourStep struct {
	name    string
	prepare func(*Tour) error // changes files while no server runs
	command []string

	kinds     []budget.JobKind // that must complete
	nodes     []string         // several form a cluster; default: firstNode
	flags     []string
	storeFlag func(*Tour) string // a flag that depends on the store
	bucket    bool               // configure the object store
	rules     []string           // default: the recorded retention rules
	request   func(*stepRun, context.Context) error
	done      func(*stepRun, context.Context) error // returns the work that remains
	verify    bool                                  // compare the samples afterwards
}

// TourSteps returns the names of all steps, in the order in which they must run. Steps can be omitted, but some
// continue an earlier one. In particular, all steps after "replication" require it.
func TourSteps() (names []string) {
	for _, s := range tourSteps() {
		names = append(names, s.name)
	}
	return names
}

func allNodes() []string { return []string{"n1", "n2", "n3", "n4"} }

func tourSteps() []tourStep {
	type kinds = []budget.JobKind
	const (
		flushSoon = "--flush-interval=3s" // maintenance acts only on log entries that have been flushed
		scrubFast = "--scrub-rate=1GiB"
		keepAll   = `{match: '{cluster=~"prod.*"}', keep: 5y}`
	)
	expire := fmt.Sprintf("{match: '%s', keep: %dd}", namespaceSelector(expiredNamespace), oldAge/day)
	downsample := fmt.Sprintf("{match: '%s', downsample-after: %dd}", namespaceSelector(downsampledNamespace), oldAge/day)
	tier := fmt.Sprintf("--object-store-tier-after=%dd", oldAge/day)
	return []tourStep{
		{name: "rollup", kinds: kinds{budget.JobRollup}},
		{name: "flush", kinds: kinds{budget.JobFlush}, flags: []string{flushSoon}},
		{name: "metadata-expiry", kinds: kinds{budget.JobMetadataExpiry}, request: (*stepRun).describeAbsentMetric},
		{name: "retention-rule", flags: []string{flushSoon}, rules: []string{keepAll}, done: (*stepRun).rulesRecorded},
		{name: "cold-compaction", kinds: kinds{budget.JobCompaction}, flags: []string{"--cold-after=30d"}, done: (*stepRun).movedToCold},
		{name: "deduplication", kinds: kinds{budget.JobDeduplication}, flags: []string{flushSoon}, storeFlag: (*Tour).warmAfterDueWeek, done: (*stepRun).deduplicated},
		{name: "scrub", kinds: kinds{budget.JobScrub}, flags: []string{scrubFast}},
		{name: "usage", kinds: kinds{budget.JobUsage}, request: (*stepRun).requestUsage},
		{name: "retention-preview", kinds: kinds{budget.JobRetentionPreview}, request: (*stepRun).previewRetention},
		{name: "delete", kinds: kinds{budget.JobDelete, budget.JobDeleteScan}, flags: []string{flushSoon}, request: (*stepRun).deleteSeries, done: (*stepRun).deleteApplied},
		{name: "purge", kinds: kinds{budget.JobPurge}, request: postTo("admin/tsdb/clean_tombstones"), done: (*stepRun).purged},
		{name: "retention", kinds: kinds{budget.JobRetention}, flags: []string{flushSoon}, rules: []string{expire, keepAll},
			request: (*stepRun).confirmRetention},
		{name: "downsampling", kinds: kinds{budget.JobDownsampling}, flags: []string{flushSoon}, rules: []string{expire, downsample, keepAll},
			request: (*stepRun).confirmRetention, done: logged("downsampled a block")},
		{name: "backup", kinds: kinds{budget.JobBackup}, request: postTo("admin/backup?name=tour")},
		{name: "continuous-backup", bucket: true, kinds: kinds{budget.JobContinuousBackup, budget.JobBackupAudit, budget.JobBucketGC}, flags: []string{"--object-store-backup-keep=1d"}},
		{name: "tier-upload", bucket: true, kinds: kinds{budget.JobTierUpload}, flags: []string{tier}, done: (*stepRun).tiered},
		{name: "tier-download", bucket: true, kinds: kinds{budget.JobTierDownload}, done: (*stepRun).untiered},
		{name: "verify", verify: true},

		{name: "recover", prepare: (*Tour).makeCorruptCopy, command: []string{"recover", "--yes", "--data"}},
		{name: "recover-block", command: []string{"recover", "--yes", "--block", corruptBlockArg, "--data"}},
		{name: "check", command: []string{"check", "data"}},
		{name: "split", kinds: kinds{budget.JobSplit}, nodes: []string{splitCopy}, prepare: (*Tour).makeSplitCopy, request: postTo("admin/cluster/split?target=2")},
		{name: "split-rewrite", nodes: []string{splitCopy}, done: (*stepRun).purged, verify: true},

		{name: "replication", kinds: kinds{budget.JobSnapshotInstall}, nodes: allNodes(), done: replicatedOn("n1", "n2", "n3")},
		{name: "repair", kinds: kinds{budget.JobRepair}, nodes: allNodes(), flags: []string{scrubFast}, prepare: func(t *Tour) error { return t.corruptLargestBlock("n2") }},
		{name: "tier-verification", bucket: true, kinds: kinds{budget.JobTierVerification}, nodes: allNodes(), flags: []string{tier}, done: (*stepRun).tiered},
		{name: "healing", bucket: true, kinds: kinds{budget.JobHash, budget.JobReplicaComparison}, nodes: []string{"n1", "n2", "n4"},
			flags: []string{"--cluster-heal-after=5s", "--cluster-heal-rate=0", "--scrub-rate=1MiB"}, done: replicatedOn("n1", "n2", "n4"), verify: true},
	}
}

// warmAfterDueWeek makes only the store's due week old enough for deduplication. With a fixed age, the following week
// could become due during the tour, and its rewrite would remove the tombstone that the purge step needs.
func (t *Tour) warmAfterDueWeek() string {
	middleOfNextWeek := t.Aged.DueWeek().Add(7*day + 7*day/2)
	return fmt.Sprintf("--warm-after=%dh", time.Since(middleOfNextWeek)/time.Hour)
}

func postTo(path string) func(*stepRun, context.Context) error {
	return func(r *stepRun, ctx context.Context) error { return r.post(ctx, path, nil) }
}

// describeAbsentMetric stores metadata whose expiry must search the whole history.
func (r *stepRun) describeAbsentMetric(ctx context.Context) error {
	req := prompb.WriteRequest{Metadata: []prompb.MetricMetadata{{MetricFamilyName: "absent", Type: prompb.MetricMetadata_GAUGE, Help: "Has no series."}}}
	raw, err := req.Marshal()
	if err != nil {
		return err
	}
	return r.post(ctx, "write", snappy.Encode(nil, raw))
}

func (r *stepRun) requestUsage(ctx context.Context) error {
	return getData(ctx, r.api("status/metric_costs"), nil)
}

func (r *stepRun) previewRetention(ctx context.Context) error {
	return r.post(ctx, "admin/retention/dry_run?rules="+url.QueryEscape(`[{match: '{job="kube-state-metrics"}', keep: 1y}]`), nil)
}

// confirmRetention applies the retention rules of the step, if they wait for a confirmation.
func (r *stepRun) confirmRetention(ctx context.Context) error {
	const path = "admin/retention/confirm"
	body, err := call(ctx, http.MethodPost, r.api(path), nil)
	if err != nil {
		return err
	}

	var waiting struct{ Data struct{ ID string } }
	if err := json.Unmarshal(body, &waiting); err != nil {
		return err
	}
	return r.post(ctx, path+"?id="+waiting.Data.ID, nil)
}

func (t *Tour) deletedUntil() time.Time {
	start, _ := t.Aged.Range()
	return start.Add(28 * day)
}

// deleteSeries previews a delete of a quarter of all series, and then deletes the first weeks of a namespace.
func (r *stepRun) deleteSeries(ctx context.Context) error {
	const path = "admin/tsdb/delete_series?match[]="
	if err := r.post(ctx, path+url.QueryEscape(`{job="kube-state-metrics"}`)+"&dry_run=true", nil); err != nil {
		return err
	}
	return r.post(ctx, fmt.Sprint(path, url.QueryEscape(namespaceSelector(deletedNamespace)), "&end=", r.deletedUntil().Unix()), nil)
}

func logged(message string) func(*stepRun, context.Context) error {
	return func(r *stepRun, _ context.Context) error {
		log, err := os.ReadFile(filepath.Join(r.servers[0].Dir, "log"))
		if err == nil && !bytes.Contains(log, []byte(message)) {
			return fmt.Errorf("the server has not logged %q", message)
		}
		return err
	}
}

// expectManifests returns the problem as an error unless ok is true for every shard of the first server.
func (r *stepRun) expectManifests(problem string, ok func(*shard.Manifest) bool) error {
	root := filepath.Join(r.dataDir(r.servers[0].Name), "shards")
	shards, err := os.ReadDir(root)
	for _, dir := range shards {
		m, err := shard.ReadManifest(vfs.OS{}, filepath.Join(root, dir.Name()))
		if err != nil || !ok(m) {
			return cmp.Or(err, errors.New(problem))
		}
	}
	return err
}

func (r *stepRun) rulesRecorded(context.Context) error {
	return r.expectManifests("the retention rules are not in effect", func(m *shard.Manifest) bool { return m.Retention != nil })
}

func (r *stepRun) movedToCold(context.Context) error {
	end := r.Aged.DueCold().Add(28 * day).UnixMilli()
	return r.expectManifests("a block is still due for the cold tier", func(m *shard.Manifest) bool {
		return !slices.ContainsFunc(m.Blocks, func(b shard.BlockRef) bool { return b.MinT < end && b.Tier != shard.Cold })
	})
}

func (r *stepRun) deduplicated(context.Context) error {
	end := r.Aged.DueWeek().Add(7 * day).UnixMilli()
	return r.expectManifests("a block is still due for deduplication", func(m *shard.Manifest) bool {
		return !slices.ContainsFunc(m.Blocks, func(b shard.BlockRef) bool { return b.MinT < end && b.DedupedTo <= b.MaxT })
	})
}

// deleteApplied waits for the rewrite that follows a delete of deduplicated samples. The store's own tombstone remains.
func (r *stepRun) deleteApplied(context.Context) error {
	return r.expectManifests("the new tombstone has not been applied", func(m *shard.Manifest) bool {
		return !slices.ContainsFunc(m.Deletes, func(d *shard.Delete) bool { return d.Index == m.LastDelete })
	})
}

func (r *stepRun) purged(context.Context) error {
	return r.expectManifests("a tombstone remains", func(m *shard.Manifest) bool { return len(m.Deletes) == 0 })
}

func (r *stepRun) tiered(context.Context) error {
	due := time.Now().Add(-oldAge - 28*day).UnixMilli()
	return r.expectManifests("a block is still due for the object store", func(m *shard.Manifest) bool {
		return !slices.ContainsFunc(m.Blocks, func(b shard.BlockRef) bool { return b.MinT < due && b.Object == nil })
	})
}

func (r *stepRun) untiered(context.Context) error {
	return r.expectManifests("a window is still in the object store", func(m *shard.Manifest) bool { return len(m.Seals) == 0 })
}

func replicatedOn(nodes ...string) func(*stepRun, context.Context) error {
	return func(r *stepRun, ctx context.Context) error {
		var status cluster.Status
		if err := getData(ctx, r.api("cluster/status"), &status); err != nil {
			return err
		}
		var voters []string
		for _, g := range status.Groups {
			for _, m := range g.Members {
				if g.Group != "metadata" && m.Voter && m.Answers {
					voters = append(voters, m.Address)
				}
			}
		}
		slices.Sort(voters)
		if !slices.Equal(voters, nodes) || status.Plan.Open() {
			return fmt.Errorf("the shard is on %v, want %v; plan: %+v", voters, nodes, status.Plan)
		}
		return nil
	}
}

func (t *Tour) makeSplitCopy() error { return workload.CloneStore(t.DataDir(), t.dataDir(splitCopy)) }

func (t *Tour) makeCorruptCopy() error {
	if err := workload.CloneStore(t.DataDir(), t.dataDir(corruptCopy)); err != nil {
		return err
	}
	if err := t.corruptLargestBlock(corruptCopy); err != nil {
		return err
	}
	return corruptFile(filepath.Join(t.shardDir(corruptCopy), "MANIFEST"))
}

func (t *Tour) shardDir(node string) string { return filepath.Join(t.dataDir(node), "shards", "000") }

// corruptLargestBlock corrupts the first page of the largest cold block of a node.
func (t *Tour) corruptLargestBlock(node string) error {
	m, err := shard.ReadManifest(vfs.OS{}, t.shardDir(node))
	if err != nil {
		return err
	}
	largest := slices.MaxFunc(m.Blocks, func(a, b shard.BlockRef) int {
		return cmp.Or(cmp.Compare(a.Tier, b.Tier), cmp.Compare(a.Bytes, b.Bytes))
	})
	t.corruptBlock = "0/" + largest.Name
	return corruptFile(filepath.Join(t.shardDir(node), "cold", largest.Name))
}

// corruptFile changes a byte after the header. It replaces the file, which can have other hard links.
func corruptFile(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	data[32]++
	return vfs.WriteFile(vfs.OS{}, path, data)
}
