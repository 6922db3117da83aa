package e2e

import (
	"context"
	"flag"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

var released = flag.String("released", "", "the program of an earlier version, for TestReleased")

// TestReleased: nodes of an earlier version and of this one make a cluster, under writes and in
// every order of upgrades, and back. What the earlier one does not understand is refused while it is
// there, and afterwards it refuses the folder. One that understands all takes the folder back.
func TestReleased(t *testing.T) {
	if *released == "" {
		t.Skip("make released runs it")
	}
	c := &trio{dir: t.TempDir(), programs: [3]string{*released, *released, *released}}
	got := collectSpans(t)
	c.more = func(name string) []string { // the new nodes tell the others of their traces
		if c.programs[name[1]-'1'] != program {
			return nil
		}
		return []string{"--traces-url", got.url, "--traces-ratio", "1"}
	}
	c.place(t)
	c.form(t)
	l, g := newLedger(), &gaps{}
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
	body, _ := newLedger().request(99, 100, first) // not in the ledger that is checked: it goes
	change(0, program)
	if status, text, err := post(t.Context(), http.DefaultClient, c.nodes[0].base, v1, body); err != nil || status != http.StatusNoContent {
		t.Fatalf("%v %d %s", err, status, text)
	}
	got.await(t, "POST write@n1 > store@n1 > node n[23]: write@n1")
	remove := func() (string, error) {
		return run(t, "delete", "--server", c.nodes[0].base, "--match", `ledger{writer="99"}`, "--yes")
	}
	for _, step := range []struct {
		node int
		to   string
	}{{1, program}, {0, *released}, {1, *released}, {2, program}, {0, program}} {
		change(step.node, step.to)
	}
	deletes := start(t, *released, "delete", "--help").awaitExit(t) == nil // the first release does not
	if out, err := remove(); deletes != (err == nil) || !deletes && !(strings.Contains(out, "n2") && strings.Contains(out, "upgrade it")) {
		t.Errorf("a delete beside an older version, which knows deletes (%t): %v\n%s", deletes, err, out)
	}
	change(1, program)
	if out, err := remove(); err != nil {
		t.Errorf("a delete once all are new: %v\n%s", err, out)
	}
	g.more(t, 50)
	cancel()
	writer.Wait()
	for i := range c.nodes {
		l.check(t, c.nodes[i].base, first, last+1)
	}
	c.sameHashes(t)

	c.nodes[2].terminate(t)
	back := start(t, *released, "check", "data", filepath.Join(c.dir, "n3"))
	if err := back.awaitExit(t); deletes != (err == nil) || !deletes && !strings.Contains(string(back.wrote()), "version") {
		t.Errorf("the earlier version with a newer folder: %v\n%s", err, back.wrote())
	}
}
