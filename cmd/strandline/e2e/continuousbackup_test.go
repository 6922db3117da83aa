package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// TestPageShowsBackupStatus starts a server whose bucket denies access, and then a rolled-back copy of it.
//
//tier:browser
func TestPageShowsBackupStatus(t *testing.T) {
	t.Parallel()
	bucket, dir, addr := s3test.New(t, s3test.Versitygw), filepath.Join(t.TempDir(), "data"), freeAddr(t)
	launch := func() *strandline {
		args := append(bucket.Env(), program, "serve", "--data", dir, "--listen", addr, "--shards=2", "--object-store-url", s3test.URL("p"), "--object-store-backup-keep=1d")
		s := &strandline{child: start(t, "env", withAdmin(t, args...)...), base: prefixProxy(t, addr)}
		awaitReady(t, s.child, s.base+"/-/ready")
		return s
	}
	p := newTab(t)
	shows := func(s *strandline, name, value string, texts ...string) {
		t.Helper()
		await(t, name, func() error {
			if got := metric(t, s, name); got != value {
				return fmt.Errorf("it is %s, want %s", got, value)
			}
			return nil
		})
		p.open(s.base + "/cluster")
		for _, text := range texts {
			p.await(text, fmt.Sprintf(`document.querySelector('main')?.innerText.match(%q) != null`, text))
		}
	}

	bucket.Inject(func(*http.Request) s3test.Fault {
		return s3test.Fault{Status: http.StatusForbidden, Code: "AccessDenied"}
	})
	s := launch()
	shows(s, "strandline_object_store_failing", "1", "Object store: failed to upload log entries.*access denied", "there is no backup that can be restored")
	old := filepath.Join(t.TempDir(), "old")
	s.terminate(t)
	require.NoError(t, os.CopyFS(old, os.DirFS(dir)))

	bucket.Inject(nil)
	s = launch()
	shows(s, "strandline_backup_restorable", "1", "Continuous backup: (up to date|the recovery point is .*s old)")
	s.terminate(t)

	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.Rename(old, dir))
	shows(launch(), "strandline_object_store_id_changed", "1", "switched from store .* to store .*rolled back")
}

// TestReleasedClusterWithBackup backs up a cluster that has a node of the released version, and then rolls
// an uploading node back to that version.
//
//tier:released
func TestReleasedClusterWithBackup(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	url := "file://" + t.TempDir()
	c := &trio{dir: t.TempDir(), programs: [3]string{program, program, *latest}}
	c.more = func(name string) []string {
		if c.programs[name[1]-'1'] != program {
			return nil
		}
		return []string{"--object-store-url", url, "--object-store-backup-keep=1d"}
	}
	c.place(t)
	c.form(t)
	awaitMaintenance(t, "the first backup", func() bool { return metric(t, c.nodes[0], "strandline_backup_restorable") == "1" })
	l := newLedger()
	now := time.Now().UnixMilli()
	body, done := l.request(1, 100, now)
	status, text, err := post(t.Context(), http.DefaultClient, c.nodes[2].base, v1, body)
	require.NoError(t, err)
	require.Equal(t, http.StatusNoContent, status, text)
	done()
	c.sameHashes(t)

	c.nodes[0].terminate(t)
	require.False(t, strings.Contains(string(c.nodes[0].wrote()), "failed to upload"), "%s", c.nodes[0].wrote())
	restored := filepath.Join(t.TempDir(), "restored")
	out, err := run(t, "restore", "--from", url, "--data", restored)
	require.NoError(t, err, out)
	l.check(t, serve(t, restored).base, now, now+1)

	c.programs[0] = *latest
	c.launch(t, 0)
	c.await(t, 0)
	l.check(t, c.nodes[0].base, now, now+1)
}
