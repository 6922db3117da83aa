package compat_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	backups := t.TempDir()
	monday := filepath.Join(backups, "monday")
	_, err := db.Backup(t.Context(), "monday", &engine.BackupOptions{Dir: backups})
	require.NoError(t, err)

	backup, err := engine.VerifyBackup(t.Context(), nil, monday, func(file string, err error) { t.Errorf("%s: %v", file, err) })
	require.NoError(t, err)
	require.Equal(t, "monday", backup.Name)

	restored := filepath.Join(t.TempDir(), "restored")
	_, err = engine.Restore(t.Context(), nil, monday, restored)
	require.NoError(t, err)
	require.Equal(t, []string{"attic", "cellar"}, rooms(t, openEngine(t, restored, nil)))
}

func TestBackupInDefaultDirectory(t *testing.T) {
	t.Parallel()
	backups := t.TempDir()
	db := openEngine(t, t.TempDir(), &engine.Options{BackupDir: backups})
	_, err := db.Backup(t.Context(), "monday", nil)
	require.NoError(t, err)
	require.DirExists(t, filepath.Join(backups, "monday"))

	require.NoError(t, db.RemoveBackup("monday", nil))
	require.NoDirExists(t, filepath.Join(backups, "monday"))
}

// TestContinuousBackup restores the backup that a server has written to a directory.
func TestContinuousBackup(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	db := openEngine(t, data, nil)
	require.NoError(t, db.Write(t.Context(), temperature("attic"), time.Now(), 21.5))
	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Close())

	bucket := t.TempDir()
	server := startServer(t, app.Config{Settings: fromFlags(map[string]string{
		"data":                     data,
		"object-store-url":         "file://" + bucket,
		"object-store-backup-keep": "14d",
	})})

	// A restore fails until the first upload is complete.
	store := objstore.NewDir(vfs.OS{}, bucket)
	var restored string
	await(t, "a complete backup", func() bool {
		restored = t.TempDir()
		_, err := engine.RestoreFromObjects(t.Context(), store, restored, nil)
		return err == nil
	})
	require.NoError(t, server.Close())
	require.Equal(t, []string{"attic"}, rooms(t, openEngine(t, restored, nil)))

	backups, err := engine.ListObjectBackups(t.Context(), store, "")
	require.NoError(t, err)
	require.Len(t, backups, 1)

	_, err = engine.VerifyObjectBackup(t.Context(), store, t.TempDir(), nil, func(key string, err error) { t.Errorf("%s: %v", key, err) })
	require.NoError(t, err)
}
