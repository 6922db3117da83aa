package objstore_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestDir(t *testing.T) { objstoretest.Conformance(t, objstore.NewDir(vfs.OS{}, t.TempDir())) }

func TestMem(t *testing.T) { objstoretest.Conformance(t, objstoretest.NewMem(time.Now)) }

func wantDirectoryErrors(t *testing.T, d *objstore.Dir) {
	t.Helper()
	_, statErr := d.Stat(t.Context(), "s/a")
	_, getErr := d.Get(t.Context(), "s/a", 0, 1)
	for _, err := range []error{statErr, getErr, d.Put(t.Context(), "s/b", strings.NewReader("x"), 1), d.List(t.Context(), "", nil),
		d.Delete(t.Context(), "s/a"), d.AbortUploads(t.Context(), "", time.Now())} {
		require.ErrorContains(t, err, "object store directory")
		require.NotErrorIs(t, err, objstore.ErrNotFound)
	}
}

func TestMissingDirIsNotAnEmptyStore(t *testing.T) {
	root := filepath.Join(t.TempDir(), "unmounted")
	wantDirectoryErrors(t, objstore.NewDir(vfs.OS{}, root))
	require.NoDirExists(t, root)
}

func TestDirAtMountPoint(t *testing.T) {
	mem := vfs.NewMem()
	require.NoError(t, mem.MkdirAll("volume/lost+found"))
	unprivileged := vfs.NewFault(mem, func(op vfs.Op) error {
		if op.Kind == vfs.OpList && op.Path == "volume/lost+found" {
			return os.ErrPermission
		}
		return nil
	})
	d := objstore.NewDir(unprivileged, "volume")
	require.NoError(t, d.Put(t.Context(), "s/a", strings.NewReader("x"), 1))

	var keys []string
	require.NoError(t, d.List(t.Context(), "", func(info objstore.Info) error {
		keys = append(keys, info.Key)
		return nil
	}))
	require.Equal(t, []string{"s/a"}, keys)
	require.NoError(t, d.AbortUploads(t.Context(), "", time.Now()))
}

// unmount leaves an empty directory in place of root, and returns the new path of its contents.
func unmount(t *testing.T, root string) string {
	volume := filepath.Join(t.TempDir(), "volume")
	require.NoError(t, errors.Join(os.Rename(root, volume), os.Mkdir(root, 0o700)))
	return volume
}

func TestUnmountedDirIsNotAnEmptyStore(t *testing.T) {
	root := t.TempDir()
	d := objstore.NewDir(vfs.OS{}, root)
	require.NoError(t, d.Put(t.Context(), "s/a", strings.NewReader("x"), 1))
	volume := unmount(t, root)
	wantDirectoryErrors(t, d)
	require.NoDirExists(t, filepath.Join(root, "s"))

	// The volume returns with the same contents and another identity.
	require.NoError(t, os.CopyFS(root, os.DirFS(volume)))
	require.NoError(t, d.Delete(t.Context(), "s/a"))
	_, err := d.Stat(t.Context(), "s/a")
	require.ErrorIs(t, err, objstore.ErrNotFound)
}

// hookFS calls a function before each listing.
type hookFS struct {
	vfs.OS
	beforeList func()
}

func (f hookFS) List(dir string) ([]string, error) {
	f.beforeList()
	return f.OS.List(dir)
}

func TestUnmountDuringListing(t *testing.T) {
	root := t.TempDir()
	d := objstore.NewDir(hookFS{beforeList: func() { unmount(t, root) }}, root)
	require.NoError(t, d.Put(t.Context(), "a", strings.NewReader("x"), 1))
	require.ErrorContains(t, d.List(t.Context(), "", nil), "unmounted or replaced")
}

func TestDirInMemory(t *testing.T) {
	fsys := vfs.NewMem()
	require.NoError(t, fsys.MkdirAll("/store"))
	objstoretest.Conformance(t, objstore.NewDir(fsys, "/store"))
}

func TestDirAbortsOnlyOldUploads(t *testing.T) {
	root := t.TempDir()
	now := time.Now()
	for name, age := range map[string]time.Duration{"a.strandline-upload": time.Hour, "ab.strandline-upload": 0, "ac": time.Hour, "b.strandline-upload": time.Hour} {
		name = filepath.Join(root, name)
		if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Chtimes(name, now, now.Add(-age))); err != nil {
			t.Fatal(err)
		}
	}
	if err := objstore.NewDir(vfs.OS{}, root).AbortUploads(t.Context(), "a", now.Add(-time.Minute)); err != nil {
		t.Fatal(err)
	}
	if got, err := (vfs.OS{}).List(root); err != nil || !slices.Equal(got, []string{"ab.strandline-upload", "ac", "b.strandline-upload"}) {
		t.Errorf("remaining files: %v, %v", got, err)
	}
}
