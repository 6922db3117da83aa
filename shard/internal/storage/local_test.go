package storage

import (
	"context"
	"errors"
	"io/fs"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestLocal(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	l := Local{FS: vfs.NewMem(), Pool: NewPool(1)}
	must(l.FS.MkdirAll("d"))
	w, err := l.Create(ctx, "d/a")
	must(err)
	_, err = w.Write([]byte("abc"))
	must(err)
	if _, err := l.Open(ctx, "d/a"); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("opening an unfinished file: %v", err)
	}
	must(errors.Join(w.Finish(), w.Abort()))
	r, err := l.Open(ctx, "d/a")
	must(err)
	b := make([]byte, 2)
	if _, err := r.ReadAt(ctx, b, 1); err != nil || string(b) != "bc" || r.Size() != 3 {
		t.Fatalf("read %q of %d bytes: %v", b, r.Size(), err)
	}

	w, err = l.Create(ctx, "d/b")
	must(err)
	cancel(&model.CorruptionError{Path: "other", Err: fs.ErrInvalid})
	_, readErr := r.ReadAt(ctx, b, 0)
	if _, err := w.Write(b); !errors.Is(err, context.Canceled) || !errors.Is(readErr, context.Canceled) {
		t.Fatalf("after cancellation, a write returned %v and a read %v", err, readErr)
	}
	must(errors.Join(w.Abort(), r.Close(), l.Remove(t.Context(), "d/a")))
	if names, err := l.FS.List("d"); err != nil || len(names) > 0 {
		t.Fatalf("the directory contains %v: %v", names, err)
	}
}
