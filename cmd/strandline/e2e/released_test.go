package e2e

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

// The binaries of earlier releases. The Makefile specifies their commits. Only the latest one may share a cluster with this
// version, and only the tier headroom uses the other. TestFrozenData covers the data of all releases.
var (
	latest      = flag.String("latest", "", "binary of the latest release")
	beforeRules = flag.String("before-rules", "", "binary of a release without a memory budget for reads")
)

// needRelease skips the test unless the binary of an earlier version was specified.
func needRelease(t *testing.T, binary string) {
	t.Helper()
	if binary != "" {
		return
	}
	if tier := os.Getenv("TEST_TIER"); tier != "" {
		t.Fatalf("the tier %s has no released binaries; mark this test with //tier:released", tier)
	}
	t.Skip("make test-released runs this test")
}

// TestReleased upgrades and rolls back the nodes of a cluster in several orders, under writes. A delete must work while
// their versions differ, and the latest release must then still accept a data directory.
//
//tier:released
func TestReleased(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}}
	got := collectSpans(t)
	c.more = func(name string) []string { // the upgraded nodes propagate their traces
		if c.programs[name[1]-'1'] != program {
			return nil
		}
		return []string{"--traces-url", got.url, "--traces-ratio", "1"}
	}
	c.place(t)
	c.form(t)
	l := newLedger()
	g := &gaps{}
	first := time.Now().Add(-time.Hour).UnixMilli()
	last := first
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var writer sync.WaitGroup
	writer.Go(func() { last = c.writeToAny(ctx, l, 0, first, g) })
	change := func(i int, to string) {
		t.Helper()
		c.nodes[i].terminate(t)
		g.more(t, 50)
		c.programs[i] = to
		c.launch(t, i)
		c.await(t, i)
		g.more(t, 50)
	}
	body, _ := newLedger().request(99, 100, first) // not in the checked ledger, because it is deleted
	change(0, program)
	if status, text, err := post(t.Context(), http.DefaultClient, c.nodes[0].base, v1, body); err != nil || status != http.StatusNoContent {
		t.Fatalf("%v %d %s", err, status, text)
	}
	got.await(t, "POST write@n1 > store@n1 > node n[23]: write@n1")
	for _, step := range []struct {
		node int
		to   string
	}{{1, program}, {0, *latest}, {1, *latest}, {2, program}, {0, program}} {
		change(step.node, step.to)
	}
	if out, err := run(t, "delete", "--server", c.nodes[0].base, "--match", `ledger{writer="99"}`, "--yes"); err != nil {
		t.Errorf("a delete in a mixed cluster: %v\n%s", err, out)
	}
	change(1, program)
	g.more(t, 50)
	cancel()
	writer.Wait()
	for i := range c.nodes {
		l.check(t, c.nodes[i].base, first, last+1)
	}
	c.sameHashes(t)

	c.nodes[2].terminate(t)
	back := start(t, *latest, "check", "data", filepath.Join(c.dir, "n3"))
	if err := back.awaitExit(t); err != nil {
		t.Errorf("the latest release with an upgraded directory: %v\n%s", err, back.wrote())
	}
}

// replaceAll stops all nodes and starts them with another binary, so that two versions never run together.
func (c *trio) replaceAll(t *testing.T, binary string) {
	t.Helper()
	for i, n := range c.nodes {
		n.terminate(t)
		c.programs[i] = binary
	}
	c.form(t)
}

// holdReleased sets max-feature-level on the nodes of the latest release. The other nodes use engine.LevelFloor regardless.
// Call it after setting c.more.
func (c *trio) holdReleased(level int) {
	more := c.more
	c.more = func(name string) []string {
		i := int(name[1] - '1')
		isReleased := i < len(c.programs) && c.programs[i] == *latest
		if !isReleased {
			return more(name)
		}
		return append(more(name), fmt.Sprint("--max-feature-level=", level))
	}
}

// rulesFile writes a configuration file with a retention rule that keeps the ledger of writer 99 for a year.
func rulesFile(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "strandline.yml")
	if err := os.WriteFile(file, []byte("retention-rules:\n- {match: 'ledger{writer=\"99\"}', keep: 1y}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// requireFloor checks that releases without engine.LevelFloor reject the data directory of a node.
func (c *trio) requireFloor(t *testing.T, i int) {
	t.Helper()
	name := fmt.Sprint("n", i+1)
	require.Equal(t, engine.LevelFloor, formatVersionOf(t, filepath.Join(c.dir, name))-1, "the feature level of %s", name)
}

// TestReleasedClusterWithRules sets retention rules while a node is held below their feature level. They wait for that node only
// if it is a leader, and the other nodes can still be rolled back.
//
//tier:released
func TestReleasedClusterWithRules(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	file := filepath.Join(t.TempDir(), "strandline.yml")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c := &trio{dir: t.TempDir(), programs: [3]string{program, program, *latest}}
	c.more = func(string) []string {
		return []string{"--config", file}
	}
	c.holdReleased(2)
	c.place(t)
	c.form(t)
	change := func(i int, to string) {
		t.Helper()
		c.nodes[i].terminate(t)
		c.programs[i] = to
		c.launch(t, i)
		c.await(t, i)
	}
	l := newLedger()
	now := time.Now().UnixMilli()
	body, done := l.request(99, 100, now)
	if status, text, err := post(t.Context(), http.DefaultClient, c.nodes[0].base, v1, body); err != nil || status != http.StatusNoContent {
		t.Fatalf("%v %d %s", err, status, text)
	}
	done()
	if err := os.Rename(rulesFile(t), file); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.nodes {
		n.signal(syscall.SIGHUP)
	}
	awaitMaintenance(t, "the rules, or the warning of n3", func() bool {
		postponed := strings.Contains(string(c.nodes[2].wrote()), "holds node n3 at level 2")
		return postponed || metric(t, c.nodes[0], "strandline_retention_rules_pending") == "0"
	})
	change(0, *latest)
	l.check(t, c.nodes[0].base, now, now+1)
	change(0, program)
	change(2, program)
	for _, n := range c.nodes {
		awaitMaintenance(t, "the rules", func() bool { return metric(t, n, "strandline_retention_rules_pending") == "0" })
		l.check(t, n.base, now, now+1)
	}
	c.sameHashes(t)
	c.nodes[2].terminate(t)
	c.requireFloor(t, 2)
}

// TestReleasedClusterWithLongerRetention lowers the cutoff while one replica runs the released version. That
// replica must accept the older samples too, and must not return the expired ones.
//
//tier:released
func TestReleasedClusterWithLongerRetention(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	retention := "31d"
	c := &trio{dir: t.TempDir(), programs: [3]string{program, program, program}}
	c.more = func(string) []string { return []string{"--retention", retention, "--shards", "4"} }
	c.place(t)
	c.form(t)
	old := time.Now().Add(-(30*24 + 2) * time.Hour).UnixMilli()
	write := func(writer int) {
		body, _ := newLedger().request(writer, 100, old)
		if _, _, err := post(t.Context(), http.DefaultClient, c.nodes[0].base, v1, body); err != nil {
			t.Fatal(err)
		}
	}
	stored := func(n *strandline, writer string) int {
		series := map[string]map[int64]uint64{}
		if err := readBack(t.Context(), n.base, writer, old, old+1, series); err != nil {
			t.Fatal(err)
		}
		return len(series)
	}
	write(1)
	if stored(c.nodes[2], "1") == 0 {
		t.Fatal("no sample was stored")
	}
	restart := func(with, third string) {
		retention = with
		c.programs[2] = third
		for i := range c.nodes {
			c.nodes[i].terminate(t)
			c.launch(t, i)
			c.await(t, i)
		}
	}
	restart("30d", program)
	strand(t, "retention", "confirm", "--server", c.nodes[0].base, "--yes")
	awaitMaintenance(t, "the expiry", func() bool { return stored(c.nodes[2], "1") == 0 })
	restart("90d", *latest)
	awaitMaintenance(t, "an accepted sample", func() bool { write(2); return stored(c.nodes[2], "2") > 0 })
	for i, n := range c.nodes {
		if got := stored(n, "1"); got != 0 {
			t.Errorf("n%d returns %d expired samples", i+1, got)
		}
	}
	c.sameHashes(t)
}

// awaitMaintenance waits for a result of background maintenance, which runs once per minute.
func awaitMaintenance(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
