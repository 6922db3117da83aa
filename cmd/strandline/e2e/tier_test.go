package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// tiered is a standalone server or a cluster with the object-store tier, and the ledger of its writes.
type tiered struct {
	*trio   // only the first node is used without a cluster
	t       *testing.T
	bucket  *s3test.Server
	ledger  *ledger
	windows []int64 // the first timestamp in each window that has samples
}

func newTiered(t *testing.T, service string) *tiered {
	x := &tiered{trio: prepared(t), t: t, bucket: s3test.New(t, service), ledger: newLedger()}
	for i := range x.command {
		x.command[i] = append([]string{"env"}, x.bucket.Env()...)
	}
	return x
}

// tierFlags enables the tier for data of an age. "" keeps only the URL.
func tierFlags(after string) []string {
	flags := []string{"--shards=1", "--object-store-url", s3test.URL("p"), "--object-store-cache-bytes=0"}
	if after != "" {
		flags = append(flags, "--object-store-tier-after", after)
	}
	return flags
}

// standalone starts a standalone server and does not wait for it.
func (x *tiered) standalone(failpoint string, flags ...string) *strandline {
	cmd := exec.Command(program, slices.Concat([]string{"serve", "--data", x.dir, "--listen", x.addrs[0], "--retention=0", "--self-scrape-interval=0"}, tinyFlush(), flags)...)
	cmd.Env = append(append(cmd.Environ(), x.bucket.Env()...), "STRANDLINE_FAILPOINT="+failpoint+":1")
	return &strandline{child: startCommand(x.t, cmd), base: "http://" + x.addrs[0]}
}

func (x *tiered) serve(flags ...string) *strandline {
	x.t.Helper()
	s := x.standalone("none", flags...)
	awaitReady(x.t, s.child, s.base+"/-/ready")
	return s
}

// addWindow writes samples to a cold window that has none yet.
func (x *tiered) addWindow(s *strandline) {
	x.t.Helper()
	first := time.Now().AddDate(0, 0, -100-28*len(x.windows)).Truncate(24 * time.Hour).UnixMilli()
	x.windows = append(x.windows, first)
	for i := range int64(5) {
		body, done := x.ledger.request(0, 200, first+i*1000)
		if status, text, err := post(x.t.Context(), http.DefaultClient, s.base, v1, body); err != nil || status != http.StatusNoContent {
			x.t.Fatalf("%v %d %s", err, status, text)
		}
		done()
	}
}

func (x *tiered) check(s *strandline) {
	x.t.Helper()
	for _, first := range x.windows {
		x.ledger.check(x.t, s.base, first, first+5000)
	}
}

func (x *tiered) awaitMetric(s *strandline, name string, want int) {
	x.t.Helper()
	await(x.t, name, func() error {
		if got := metric(x.t, s, "strandline_object_tier_"+name); got != fmt.Sprint(want) {
			return fmt.Errorf("it is %s, want %d\n%s", got, want, s.tail())
		}
		return nil
	})
}

// TestTierSIGKILL kills a server at each step of the tier, and finally turns the tier off.
func TestTierSIGKILL(t *testing.T) {
	t.Parallel()
	x := newTiered(t, s3test.Versitygw)
	for _, step := range []string{"before-build", "before-upload", "before-read-back", "before-adopt", "after-adopt", "after-download", "before-manifest", "after-manifest"} {
		s := x.serve(tierFlags("10y")...)
		x.check(s)
		x.addWindow(s)
		s.terminate(t)
		s = x.standalone("tier-"+step, tierFlags("60d")...)
		if err := s.awaitExit(t); err == nil || !strings.Contains(err.Error(), "killed") {
			t.Fatalf("%s: the server exited with %v\n%s", step, err, s.tail())
		}
	}
	s := x.serve(tierFlags("60d")...)
	x.awaitMetric(s, "blocks", len(x.windows))
	x.check(s)
	if text, err := get(t.Context(), s.base+"/api/v1/status/tsdb/blocks"); err != nil || strings.Count(text, `"object":{"key":`) != len(x.windows) {
		t.Errorf("the list of blocks: %s, %v", text, err)
	}
	s.terminate(t)
	if out, err := run(t, "check", "data", x.dir); err != nil || !strings.Contains(out, "8 blocks are in the object store") {
		t.Errorf("check data: %v\n%s", err, out)
	}

	s = x.serve()
	x.awaitMetric(s, "failing", 1)
	if s.terminate(t); !strings.Contains(string(s.wrote()), "object-store.url is not set") {
		t.Errorf("a server without the URL logged:\n%s", s.tail())
	}

	s = x.serve(tierFlags("")...)
	x.awaitMetric(s, "windows", 0)
	s.terminate(t)
	x.check(x.serve())
}

// TestTierCluster kills the uploader of a cluster, and checks that the bucket has one copy of the data.
func TestTierCluster(t *testing.T) {
	t.Parallel()
	x := newTiered(t, s3test.Rclone)
	x.more = func(string) []string { return tierFlags("60d") }
	uploading, resume := make(chan struct{}, 1), make(chan struct{})
	x.bucket.Inject(func(r *http.Request) s3test.Fault {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/tier/") {
			select {
			case uploading <- struct{}{}:
			default:
			}
			select {
			case <-resume:
			case <-t.Context().Done():
			}
		}
		return s3test.Fault{}
	})
	x.form(t)
	x.addWindow(x.nodes[0])
	select {
	case <-uploading:
	case <-time.After(patience):
		t.Fatalf("no upload has started\n%s", x.nodes[0].tail())
	}
	x.addWindow(x.nodes[1])
	for i, n := range x.nodes { // one of them is the uploader
		n.kill(t)
		x.launch(t, i)
		x.await(t, i)
	}
	close(resume)
	for _, n := range x.nodes {
		x.awaitMetric(n, "blocks", 2)
		x.check(n)
	}
	x.sameHashes(t)
	var keys []string
	for _, n := range x.nodes {
		var blocks struct {
			Blocks []struct{ Object struct{ Key string } }
		}
		if err := getJSON(t.Context(), n.base+"/api/v1/status/tsdb/blocks", &blocks); err != nil {
			t.Fatal(err)
		}
		for _, b := range blocks.Blocks {
			keys = append(keys, b.Object.Key)
		}
	}
	if slices.Sort(keys); len(slices.Compact(keys)) != 2 || keys[0] == "" {
		t.Errorf("the nodes use the objects %q", keys)
	}
}

// TestReleasedClusterWithTier checks that a node that is held below the feature level of the tier reads its objects.
//
//tier:released
func TestReleasedClusterWithTier(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	x := newTiered(t, s3test.Versitygw)
	x.programs = [3]string{program, program, *latest}
	x.more = func(string) []string { return append(tierFlags("60d"), "--shards=6") }
	x.holdReleased(4)
	x.form(t)
	x.addWindow(x.nodes[0])
	awaitMaintenance(t, "the tier", func() bool { return metric(t, x.nodes[2], "strandline_object_tier_blocks") != "0" })
	x.check(x.nodes[2])
	x.nodes[2].terminate(t)
	x.programs[2] = program
	x.launch(t, 2)
	x.await(t, 2)
	for _, n := range x.nodes {
		awaitMaintenance(t, "the tier", func() bool { return metric(t, n, "strandline_object_tier_blocks") == "6" })
		x.check(n)
	}
}

// TestTierAfterDiskLoss recovers the samples after losing cold-dir, and then after losing all directories.
func TestTierAfterDiskLoss(t *testing.T) {
	t.Parallel()
	x, cold := newTiered(t, s3test.Versitygw), t.TempDir()
	flags := append(tierFlags("60d"), "--cold-dir", cold)
	s := x.serve(flags...)
	x.addWindow(s)
	x.addWindow(s)
	s.terminate(t) // flushes all samples
	s = x.serve(flags...)
	x.awaitMetric(s, "blocks", 2)
	s.terminate(t)

	if err := os.RemoveAll(cold); err != nil {
		t.Fatal(err)
	}
	if out, err := run(t, "recover", "--data", x.dir, "--cold-dir", cold, "--yes"); err != nil || !strings.Contains(out, "the server rebuilds it") {
		t.Fatalf("recover: %v\n%s", err, out)
	}
	s = x.serve(flags...)
	await(t, "the indexes", func() error {
		if indexes, err := filepath.Glob(filepath.Join(cold, "*", "*.blk")); len(indexes) < 2 {
			return fmt.Errorf("found %v: %v", indexes, err)
		}
		return nil
	})
	s.terminate(t)

	x.dir = t.TempDir()
	restore := exec.Command(program, "restore", "tier", "--from", s3test.URL("p"), "--data", x.dir)
	restore.Env = append(restore.Environ(), x.bucket.Env()...)
	if out, err := restore.CombinedOutput(); err != nil || !strings.Contains(string(out), "in 2 windows") {
		t.Fatalf("restore tier: %v\n%s", err, out)
	}
	x.check(x.serve())

	var corrupt atomic.Pointer[string] // the first object that is read
	x.bucket.Inject(func(r *http.Request) s3test.Fault {
		if !strings.Contains(r.URL.Path, "/tier/") {
			return s3test.Fault{}
		}
		corrupt.CompareAndSwap(nil, &r.URL.Path)
		return s3test.Fault{Corrupt: r.URL.Path == *corrupt.Load()}
	})
	dir := t.TempDir()
	restore = exec.Command(program, "restore", "tier", "--from", s3test.URL("p"), "--data", dir, "--skip-unreadable")
	restore.Env = append(restore.Environ(), x.bucket.Env()...)
	if out, _ := restore.CombinedOutput(); restore.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "in 1 windows") {
		t.Fatalf("restore tier --skip-unreadable: %v\n%s", restore.ProcessState, out)
	}
	strand(t, "check", "data", dir)
}
