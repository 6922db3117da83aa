package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestDelete deletes as an operator does: looks first, is asked, and finds what is deleted gone after
// a crash too, and from a snapshot.
func TestDelete(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, data := filepath.Join(dir, "in.jsonl"), filepath.Join(dir, "data")
	var lines strings.Builder
	for i := range 3 {
		fmt.Fprintf(&lines, `{"metric":{"__name__":"m","s":"%d"},"values":[1,2,3],"timestamps":[1000000,1015000,1030000]}`+"\n", i)
	}
	if err := os.WriteFile(file, []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	s := serve(t, data)
	strand(t, "import", "--server", s.base, file)
	remove := func(args ...string) (string, error) {
		return run(t, append([]string{"delete", "--server", s.base, "--match", `m{s="1"}`, "--match", `m{s="2"}`, "--start", "1010"}, args...)...)
	}
	left := func(want string) {
		t.Helper()
		got, err := instant(t.Context(), s.base, "sum by (s) (count_over_time(m[5m]))", 1_100_000)
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%v, %v; want %s", got, err, want)
		}
	}
	if out, err := remove("--dry-run"); err != nil || !strings.Contains(out, "2 series have 4 samples") {
		t.Errorf("%s, %v", out, err)
	}
	if out, err := remove(); err == nil || !strings.Contains(out, "not confirmed") {
		t.Errorf("%s, %v", out, err)
	}
	left("map[map[s:0]:3 map[s:1]:3 map[s:2]:3]")
	if out, err := remove("--yes"); err != nil || !strings.Contains(out, "deleted") {
		t.Errorf("%s, %v", out, err)
	}
	const want = "map[map[s:0]:3 map[s:1]:1 map[s:2]:1]"
	left(want)
	s.kill(t)
	s = serve(t, data)
	left(want)
	name := snapshotOf(t, s.base)
	s.terminate(t)
	restored := filepath.Join(dir, "restored")
	strand(t, "restore", "--from", filepath.Join(data, "snapshots", name), "--data", restored)
	s = serve(t, restored)
	left(want)
	(&adminCase{http.MethodPut, "admin/tsdb/clean_tombstones", "", http.StatusNoContent, ""}).check(t, s.base, "")
	left(want)
}

// snapshotOf makes a snapshot and returns its name.
func snapshotOf(t *testing.T, base string) string {
	t.Helper()
	res, err := http.Post(base+"/api/v1/admin/tsdb/snapshot", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var a struct{ Data struct{ Name string } }
	if err := json.NewDecoder(res.Body).Decode(&a); err != nil || a.Data.Name == "" {
		t.Fatalf("%s: %+v, %v", res.Status, a, err)
	}
	return a.Data.Name
}
