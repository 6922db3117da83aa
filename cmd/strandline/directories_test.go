package main

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// createTieredStore makes the directories data, warm, cold and backups below dir, with blocks in
// every tier and one backup.
func createTieredStore(t *testing.T, dir string, now time.Time) {
	t.Helper()
	db, err := engine.Open(dir+"/data", &engine.Options{Shards: 2, WarmDir: dir + "/warm", ColdDir: dir + "/cold"})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 24 {
		age := []time.Duration{100, 16, 0}[i%3] * 24 * time.Hour
		var b model.Batch
		b.Add(labels.FromStrings("__name__", "m", "i", fmt.Sprint(i)), now.Add(-age), 1)
		if _, err := db.Append(t.Context(), &b); err != nil {
			t.Fatal(err)
		}
	}
	err = errors.Join(db.Flush(t.Context()), db.Maintain(t.Context()))
	_, backupErr := db.Backup(t.Context(), "one", &engine.BackupOptions{Dir: dir + "/backups"})
	blocks := db.Stats().Blocks
	if err := errors.Join(err, backupErr, db.Close()); err != nil || slices.Min(blocks[:]) == 0 {
		t.Fatal(blocks, err)
	}
}

func readFiles(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	contents := map[string]string{}
	for _, dir := range dirs {
		if err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				contents[name] = read(t, name)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	return contents
}

// tryServe starts a server and stops it once it has opened its storage. It returns the server log.
func tryServe(t *testing.T, args ...string) (log string, started bool) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, append([]string{"serve", "--listen", "127.0.0.1:0"}, args...)...)
	stderr, err := cmd.StderrPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		log += lines.Text() + "\n"
		if !started && (strings.Contains(lines.Text(), "msg=ready") || strings.Contains(lines.Text(), "not ready yet")) {
			started = cmd.Process.Signal(syscall.SIGTERM) == nil
		}
	}
	if err := cmd.Wait(); started != (err == nil) {
		t.Fatalf("%v: started: %v, exit: %v\n%s", args, started, err, log)
	}
	return log, started
}

// TestServeWithWrongDirectories starts servers with random combinations of directories.
// TestWrongDirectories in package engine tries many more, without a process for each.
//
//tier:long
func TestServeWithWrongDirectories(t *testing.T) {
	t.Chdir(t.TempDir())
	now := time.Now()
	createTieredStore(t, "a", now)
	createTieredStore(t, "b", now)
	if _, err := engine.Restore(t.Context(), vfs.OS{}, "a/backups/one", "restored"); err != nil {
		t.Fatal(err)
	}
	before := readFiles(t, "a", "b")
	dirs := []string{"a/data", "a/warm", "a/cold", "a/backups/one", "b/data", "b/warm", "b/cold"}
	rng := rand.New(rand.NewPCG(27, 1))
	for i := range 40 {
		fresh := fmt.Sprint("new", i)
		pick := func(more ...string) string {
			all := append(slices.Clone(dirs), more...)
			return all[rng.IntN(len(all))]
		}
		data, warm, cold, backups := pick("a/data", "restored", fresh), pick(""), pick(""), pick("a/backups", "b/backups", "")
		right := strings.HasSuffix(data, "/data") && warm == data[:1]+"/warm" && cold == data[:1]+"/cold"
		if right || warm+cold == "" {
			continue
		}
		args := []string{"--data", data, "--warm-dir", warm, "--cold-dir", cold, "--backup-dir", backups}
		if i%2 == 1 {
			args = append(args, "--cluster-node", "n1", "--cluster-peers", "n1=127.0.0.1:0")
		}
		log, started := tryServe(t, args...)
		if started || !strings.Contains(log, engine.ErrWrongDirectory.Error()) && !strings.Contains(log, engine.ErrTierMissing.Error()) {
			t.Errorf("%v: started: %v\n%s", args, started, log)
		}
		if !maps.Equal(before, readFiles(t, "a", "b")) {
			t.Fatalf("%v changed files", args)
		}
	}
	p := start(t, "a/data", "--warm-dir", "a/warm", "--cold-dir", "a/cold", "--backup-dir", "a/backups")
	p.expect("count(count_over_time(m[200d]))", now, "24")
	p.stop()
}

// TestSharedBackupDirectory runs two unrelated servers with the same backup-dir and schedule.
//
//tier:long
func TestSharedBackupDirectory(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	foreign := []string{elsewhere + "/file", dir + "/dump.tmp"}
	for _, name := range foreign {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(elsewhere, dir+"/scheduled-20200101T000000Z"); err != nil {
		t.Fatal(err)
	}
	var servers []*process
	for range 2 {
		servers = append(servers, start(t, t.TempDir(), "--backup-dir", dir, "--backup-schedule", "* * * * * *", "--backup-keep", "1"))
	}
	for _, p := range servers {
		p.waitFor("an old scheduled backup was removed")
		p.waitFor("an old scheduled backup was removed")
		p.stop()
		if strings.Contains(p.seen.String(), "another node has created") {
			t.Errorf("a server relied on the other's backup:\n%s", p.seen.String())
		}
	}
	stores := map[string]bool{}
	names, _ := filepath.Glob(dir + "/scheduled-*")
	for _, name := range names {
		if b, err := engine.ReadBackup(vfs.OS{}, name); err == nil {
			stores[b.Store] = true
		}
	}
	if len(stores) != 2 {
		t.Errorf("backups of %d stores: %v", len(stores), names)
	}
	readFiles(t, foreign...)
}
