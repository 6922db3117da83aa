package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// backedUp is a standalone server or a cluster with continuous backup, and the ledger of its writes.
type backedUp struct {
	*trio  // only the first node is used without a cluster
	t      *testing.T
	bucket *s3test.Server
	size   int
	ledger *ledger
	first  int64    // timestamp of the first sample; all are within readWindow
	sent   sync.Map // "writer/timestamp" to the time of the first attempt to write it
}

const deletedWriter = 9

func newBackedUp(t *testing.T, service string, size int) *backedUp {
	b := &backedUp{trio: prepared(t), t: t, bucket: s3test.New(t, service), size: size, ledger: newLedger(), first: time.Now().Add(-time.Hour).UnixMilli()}
	b.more = func(string) []string {
		return []string{"--shards=2", "--flush-interval=1s", "--object-store-url", s3test.URL("p"), "--object-store-backup-keep=1d"}
	}
	for i := range size {
		b.command[i] = append([]string{"env"}, b.bucket.Env()...)
	}
	return b
}

func startBackedUp(t *testing.T, service string, size int) *backedUp {
	b := newBackedUp(t, service, size)
	b.startAll()
	return b
}

func (b *backedUp) startAll() {
	for i := range b.size {
		b.start(i)
	}
	for i := range b.size {
		b.await(b.t, i)
	}
}

// writeBlocks runs the servers without a backup until every shard has a block. Otherwise, the first backup could
// precede the first flush, and then only the log would be uploaded for 30 minutes.
func (b *backedUp) writeBlocks() {
	defer func(more func(string) []string) { b.more = more }(b.more)
	b.more = func(string) []string { return []string{"--shards=2"} }
	b.startAll()
	for w := range 4 {
		b.write(b.t.Context(), deletedWriter-1-w, b.first)
	}
	b.point() // waits until all nodes have the samples
	for _, n := range b.nodes[:b.size] {
		n.terminate(b.t)
	}
}

func (b *backedUp) start(i int) {
	if b.size > 1 {
		b.launch(b.t, i)
		return
	}
	b.nodes[0] = &strandline{child: start(b.t, "env", slices.Concat(b.bucket.Env(), []string{program}, b.serveArgs())...), base: "http://" + b.addrs[0]}
}

// serveArgs returns the arguments of the standalone server.
func (b *backedUp) serveArgs() []string {
	return serveArgs(b.addrs[0], filepath.Join(b.dir, "n1"), b.more("")...)
}

// cli runs the binary with the bucket's environment, and returns its output.
func (b *backedUp) cli(failpoint string, args ...string) (string, error) {
	c := start(b.t, "env", append(append(b.bucket.Env(), "STRANDLINE_FAILPOINT="+failpoint, program), args...)...)
	err := c.awaitExit(b.t)
	return string(c.wrote()), err
}

// write sends one request until it is acknowledged.
func (b *backedUp) write(ctx context.Context, writer int, ms int64) {
	b.sent.LoadOrStore(fmt.Sprint(writer, "/", ms), time.Now())
	body, done := b.ledger.request(writer, 4, ms)
	for ctx.Err() == nil {
		if status, _, err := post(ctx, http.DefaultClient, "http://"+b.addrs[0], v1, body); err == nil && status/100 == 2 {
			done()
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// load writes continuously until stop is called.
func (b *backedUp) load() (stop func()) {
	ctx, cancel := context.WithCancel(b.t.Context())
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for ms := b.first; ctx.Err() == nil && ms < b.first+readWindow; ms++ {
				b.write(ctx, w, ms)
				time.Sleep(2 * time.Millisecond) // spreads the readWindow requests over the faults
			}
		})
	}
	return func() { cancel(); writers.Wait() }
}

// ledgerAt is what a restore to a time must contain, and what it may contain.
type ledgerAt struct {
	at time.Time
	*ledger
}

// point returns the current time, with the samples that were acknowledged before it and sent by then.
func (b *backedUp) point() ledgerAt {
	acked := b.ledger.snapshot()
	for _, n := range b.nodes[:b.size] { // A linearizable read waits until the node has applied them.
		await(b.t, "a query", func() error {
			return query(b.t.Context(), n.base, "query", url.Values{"query": {"ledger{n='none'}"}}, new(matrix))
		})
	}
	time.Sleep(2 * time.Millisecond)
	at := time.Now().Truncate(time.Millisecond)
	time.Sleep(2 * time.Millisecond)
	return ledgerAt{at, b.ledger.only(acked)}
}

// sentBy returns the ledger of the samples that were sent up to a time, of which those in acked are required.
func (b *backedUp) sentBy(at time.Time, acked map[string][]int64) *ledger {
	l := b.ledger.only(acked)
	for series, samples := range l.mu.series {
		writer, _, _ := strings.Cut(series, "/")
		maps.DeleteFunc(samples, func(ms int64, _ entry) bool {
			sent, _ := b.sent.Load(fmt.Sprint(writer, "/", ms))
			return sent.(time.Time).UnixMilli() > at.UnixMilli()
		})
	}
	return l
}

// awaitRecoverable waits until the end of a recoverable range has passed the current time.
func (b *backedUp) awaitRecoverable() {
	now := time.Now()
	await(b.t, "the backup", func() error {
		time.Sleep(200 * time.Millisecond)
		var backups []engine.ObjectBackup
		out, err := b.cli("", "backup", "list", "--format=json", s3test.URL("p"))
		if err == nil && json.Unmarshal([]byte(out), &backups) == nil && len(backups) == 1 {
			if r := backups[0].Ranges; len(r) > 0 && r[len(r)-1].To.After(now) {
				return nil
			}
		}
		return fmt.Errorf("%s: %w", out, err)
	})
}

// compare serves a restored directory without the bucket, and compares it with a ledger.
func (b *backedUp) compare(dir string, want *ledger) {
	b.t.Helper()
	s := serve(b.t, dir)
	want.check(b.t, s.base, b.first, b.first+readWindow-1)
	s.kill(b.t)
}

// TestRestoreFromBucket kills a server under load, deletes series, loses all disks, and restores from the bucket.
//
//tier:faults,soak
func TestRestoreFromBucket(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		service      string
		size, points int
	}{{s3test.Versitygw, 1, 20}, {s3test.Rclone, 3, rounds(5, 20)}, {s3test.Rclone, 1, rounds(0, 20)}, {s3test.Versitygw, 3, rounds(0, 20)}} {
		if c.points == 0 {
			continue
		}
		t.Run(fmt.Sprintf("%s/%d nodes", c.service, c.size), func(t *testing.T) {
			t.Parallel()
			b := newBackedUp(t, c.service, c.size)
			b.writeBlocks()
			b.startAll()
			points, last := b.runAndLoseDisks(c.points)
			for i, p := range points {
				dir, at := filepath.Join(b.dir, fmt.Sprint("point", i)), p.at.UTC().Format(time.RFC3339Nano)
				out, err := b.cli("", "restore", "--from", s3test.URL("p"), "--data", dir, "--time", at)
				if err != nil || !strings.Contains(out, "as of "+at) {
					t.Fatalf("point %d: %v: %s", i, err, out)
				}
				bound := p.at
				if m := regexp.MustCompile(`can include writes up to (\S+)\)`).FindStringSubmatch(out); m != nil {
					if bound, err = time.Parse(time.RFC3339Nano, m[1]); err != nil {
						t.Fatal(err)
					}
				}
				b.compare(dir, b.sentBy(bound, p.snapshot()))
			}
			b.restoreWithInterruptions(last)
			b.reportsProblems()
		})
	}
}

// runAndLoseDisks returns n random points, which precede a delete, and what the latest point must contain.
func (b *backedUp) runAndLoseDisks(n int) (points []ledgerAt, last *ledger) {
	t, rng := b.t, rand.New(rand.NewPCG(32, uint64(n)))
	b.write(t.Context(), deletedWriter, b.first)
	defer b.load()()
	b.awaitRecoverable()
	b.nodes[b.size-1].kill(t)
	b.start(b.size - 1)
	b.await(t, b.size-1)
	b.awaitRecoverable()
	for range n + 1 {
		time.Sleep(time.Duration(rng.IntN(1500/n)) * time.Millisecond)
		points = append(points, b.point())
	}
	b.awaitRecoverable() // The backup now proves that the delete follows all points.
	strand(t, "delete", "--server", b.nodes[0].base, "--yes", "--match", fmt.Sprintf(`ledger{writer="%d"}`, deletedWriter))
	acked := b.point().snapshot()
	b.awaitRecoverable()
	for i, node := range b.nodes[:b.size] {
		node.kill(t)
		if err := os.RemoveAll(filepath.Join(b.dir, fmt.Sprint("n", i+1))); err != nil {
			t.Fatal(err)
		}
	}
	last = b.ledger.only(acked)
	for series, samples := range last.mu.series {
		if strings.HasPrefix(series, fmt.Sprint(deletedWriter, "/")) {
			clear(samples)
		}
	}
	return points, last
}

// restoreWithInterruptions restores the latest point through a faulty bucket and a SIGKILL at each step.
func (b *backedUp) restoreWithInterruptions(want *ledger) {
	dir := filepath.Join(b.dir, "latest")
	args := []string{"restore", "--from", s3test.URL("p"), "--data", dir}
	b.bucket.Inject(func(r *http.Request) s3test.Fault {
		return s3test.Fault{Corrupt: strings.Contains(r.URL.Path, "/files/")}
	})
	if out, err := b.cli("", args...); err == nil || !strings.Contains(out, "run it again") {
		b.t.Fatalf("%v: %s", err, out)
	}
	b.bucket.Inject(func(r *http.Request) s3test.Fault { // downloads resume
		return s3test.Fault{Truncate: strings.Contains(r.URL.Path, "/files/")}
	})
	defer b.bucket.Inject(nil)
	for _, step := range []string{"restore-after-download:2", "restore-after-shard:1", "restore-after-shard:2", "restore-before-cleanup:1"} {
		if out, err := b.cli(step, args...); err == nil || !strings.Contains(err.Error(), "killed") {
			b.t.Fatalf("%s: %v: %s", step, err, out)
		}
	}
	if out, err := run(b.t, "serve", "--data", dir, "--listen", freeAddr(b.t)); err == nil || !strings.Contains(out, "was interrupted") {
		b.t.Fatalf("%v: %s", err, out)
	}
	out, err := b.cli("", args...)
	if err != nil || !strings.Contains(out, " 0 bytes downloaded") {
		b.t.Fatalf("%v: %s", err, out)
	}
	b.t.Log(out)
	strand(b.t, "check", "data", dir)
	b.compare(dir, want)
}

// reportsProblems checks the exit status and the message of commands that must fail.
func (b *backedUp) reportsProblems() {
	fails := func(text string, args ...string) {
		b.t.Helper()
		if out, err := b.cli("", args...); err == nil || !strings.Contains(out, text) {
			b.t.Errorf("%v: want an error with %q, got %v: %s", args, text, err, out)
		}
	}
	from, dir := s3test.URL("p"), filepath.Join(b.dir, "unused")
	fails("recoverable from", "restore", "--from", from, "--data", dir, "--time", "2001-01-01T00:00:00Z")
	fails("invalid --time", "restore", "--from", from, "--data", dir, "--time", "")
	fails("applies only to a continuous backup", "restore", "--from", b.dir, "--data", dir, "--time", "1")
	fails("no backup found", "backup", "list", s3test.URL("other"))

	// The SIGKILL may have left a gap, which is the only problem so far.
	out, err := b.cli("", "backup", "verify", from)
	if gaps := strings.Count(out, "are missing, because"); err != nil && !strings.HasSuffix(out, fmt.Sprintf("errors found: %d\n", gaps)) {
		b.t.Fatalf("%v: %s", err, out)
	}
	b.t.Log(out)
	b.bucket.Inject(func(r *http.Request) s3test.Fault {
		return s3test.Fault{Corrupt: strings.Contains(r.URL.Path, "/files/")}
	})
	fails("SHA-256 mismatch", "backup", "verify", from)
	fails("use --allow-missing", "restore", "--from", from, "--data", dir)
	fails("missing: shard 1: samples with timestamps from", "restore", "--from", from, "--data", dir, "--allow-missing")
	strand(b.t, "check", "data", dir)

	b.bucket.Inject(nil)
	host, _ := os.Hostname()
	if out, err := b.cli("", "backup", "list", from); err != nil || !strings.Contains(out, " "+host+" ") {
		b.t.Errorf("the list lacks the host %s: %v: %s", host, err, out)
	}
}

// TestKillDuringGarbageCollection kills a server at each step of the deletion of expired backups.
func TestKillDuringGarbageCollection(t *testing.T) {
	t.Parallel()
	b := startBackedUp(t, s3test.Versitygw, 1)
	stop := b.load()
	b.awaitRecoverable()
	expired := b.point()
	b.nodes[0].terminate(t)
	b.start(0) // uploads new states
	b.await(t, 0)
	b.awaitRecoverable()
	b.awaitRecoverable()
	stop()
	b.nodes[0].terminate(t)
	from := s3test.URL("p")
	for i, step := range []string{"gc-before-marks:1", "gc-after-delete:1", "gc-before-delete:1", "gc-after-delete:3", "gc-before-marks:2"} {
		if out, err := b.cli(step, append(b.serveArgs(), "--object-store-backup-keep=1s")...); err == nil || !strings.Contains(err.Error(), "killed") {
			t.Fatalf("%s: %v: %s", step, err, out)
		}
		// Otherwise, the server would postpone the garbage collection after the second kill.
		require.NoError(t, os.Remove(filepath.Join(b.dir, "n1", "jobs.active")))
		dir := filepath.Join(b.dir, fmt.Sprint("restored", i))
		for _, args := range [][]string{{"backup", "verify", from}, {"restore", "--from", from, "--data", dir}} {
			if out, err := b.cli("", args...); err != nil {
				t.Fatalf("%s: %v: %s", step, err, out)
			}
		}
		b.compare(dir, b.ledger)
	}
	out, err := b.cli("", "restore", "--from", from, "--data", t.TempDir(), "--time", expired.at.Format(time.RFC3339Nano))
	if err == nil || !strings.Contains(out, "outside the recoverable ranges") {
		t.Fatalf("the expired backup was not deleted: %v: %s", err, out)
	}
}
