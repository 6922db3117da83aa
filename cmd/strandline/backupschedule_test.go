package main

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestScheduledBackups: backups are made in their time, are sound, and the oldest of them go, but
// none that somebody made by hand.
//
//tier:long
func TestScheduledBackups(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "backups")
	p := start(t, t.TempDir(), "--backup-dir", dir, "--backup-schedule", "* * * * * *", "--backup-keep", "2") // each second
	first := p.waitFor("an old scheduled backup was removed")
	for status := 0; status != http.StatusOK; {
		res, err := http.Post(p.url+"/api/v1/admin/backup?name=kept", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		if status = res.StatusCode; status != http.StatusOK && status != http.StatusConflict { // while another is made
			t.Fatal(res.Status)
		}
		_ = res.Body.Close()
	}
	if again := p.waitFor("an old scheduled backup was removed"); again == first {
		t.Fatal(again)
	}
	p.stop()
	names, err := filepath.Glob(filepath.Join(dir, "scheduled-*Z"))
	if err != nil || len(names) < 2 || len(names) > 3 || !slices.IsSorted(names) {
		t.Fatal(names, err)
	}
	for _, name := range append(names, filepath.Join(dir, "kept")) {
		if b, err := engine.VerifyBackup(t.Context(), vfs.OS{}, name, func(file string, err error) { t.Error(file, err) }); err != nil || time.Since(b.Made) > time.Hour {
			t.Error(b, err)
		}
	}
}

// TestScheduledBackupAmongOthers: one that is due while another is made waits for it, and no folder
// with a like name takes its place among those that are kept.
func TestScheduledBackupAmongOthers(t *testing.T) {
	dir := t.TempDir()
	others := []string{"scheduled-1", "scheduled-29990101T000000Z", "scheduled-by-hand"}
	for _, name := range others {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	lock, err := vfs.OS{}.Lock(filepath.Join(dir, ".LOCK"))
	if err != nil {
		t.Fatal(err)
	}
	p := start(t, t.TempDir(), "--backup-dir", dir, "--backup-schedule", "* * * * * *", "--backup-keep", "1")
	_, due, _ := strings.Cut(strings.TrimSpace(p.waitFor("is waiting for another backup")), "name=")
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if line := p.waitFor("an old scheduled backup was removed"); due == "" || !strings.Contains(line, due) {
		t.Errorf("%q was due first: %s", due, line)
	}
	p.stop()
	if left, err := filepath.Glob(filepath.Join(dir, "scheduled-*")); err != nil || len(left) <= len(others) {
		t.Error(left, err)
	}
}
