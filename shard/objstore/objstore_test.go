package objstore_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestDir(t *testing.T) { objstoretest.Conformance(t, objstore.NewDir(vfs.OS{}, t.TempDir())) }

func TestMem(t *testing.T) { objstoretest.Conformance(t, objstoretest.NewMem(time.Now)) }

func TestMissingDirIsNotAnEmptyStore(t *testing.T) {
	d := objstore.NewDir(vfs.OS{}, filepath.Join(t.TempDir(), "unmounted"))
	_, statErr := d.Stat(t.Context(), "a")
	for _, err := range []error{statErr, d.Put(t.Context(), "a", strings.NewReader("x"), 1), d.List(t.Context(), "", nil), d.Delete(t.Context(), "a")} {
		if err == nil || errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("got %v; want an error about the directory", err)
		}
	}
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
