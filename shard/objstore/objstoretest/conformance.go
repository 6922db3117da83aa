package objstoretest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/shard/objstore"
)

// Conformance tests that an empty store behaves as objstore.Store requires.
func Conformance(t *testing.T, s objstore.Store) {
	objects := map[string]string{"a/files/1": "0123456789", "a/files/2": "", "a/filesystem": "x", "a/log/n 1+ü/3": "yz", "b": "b"}
	for key, data := range objects {
		if err := s.Put(t.Context(), key, strings.NewReader(data+"not stored"), int64(len(data))); err != nil {
			t.Fatal(err)
		}
	}
	t.Run("Get", func(t *testing.T) { testGet(t, s, objects) })
	t.Run("List", func(t *testing.T) { testList(t, s, objects) })
	t.Run("FailedPut", func(t *testing.T) { testFailedPut(t, s) })
	t.Run("Delete", func(t *testing.T) { testDelete(t, s, objects) })
}

func testGet(t *testing.T, s objstore.Store, objects map[string]string) {
	for key, want := range objects {
		if got, err := objstore.ReadAll(t.Context(), s, key, 10); err != nil || string(got) != want {
			t.Errorf("%s contains %q, %v; want %q", key, got, err, want)
		}
		if info, err := s.Stat(t.Context(), key); err != nil || info.Key != key || info.Size != int64(len(want)) {
			t.Errorf("Stat(%s) = %+v, %v", key, info, err)
		}
	}
	read := func(off, length int64) (string, error) {
		r, err := s.Get(t.Context(), "a/files/1", off, length)
		if err != nil {
			return "", err
		}
		defer r.Close()
		b, err := io.ReadAll(r)
		return string(b), err
	}
	for r, want := range map[[2]int64]string{{0, 1}: "0", {0, 10}: "0123456789", {3, 4}: "3456", {9, 1}: "9", {4, 0}: "", {7, objstore.ToEnd}: "789"} {
		if got, err := read(r[0], r[1]); err != nil || got != want {
			t.Errorf("range %v is %q, %v; want %q", r, got, err, want)
		}
	}
	for _, r := range [][2]int64{{0, 11}, {8, 3}, {10, 1}, {20, 1}, {-1, 1}} {
		if got, err := read(r[0], r[1]); err == nil {
			t.Errorf("range %v is %q; want an error", r, got)
		}
	}
}

func testList(t *testing.T, s objstore.Store, objects map[string]string) {
	for _, prefix := range []string{"", "a/", "a/files", "a/files/", "a/log/n", "c", "c/d/"} {
		got, want := map[string]int64{}, map[string]int64{}
		for key, data := range objects {
			if strings.HasPrefix(key, prefix) {
				want[key] = int64(len(data))
			}
		}
		err := s.List(t.Context(), prefix, func(info objstore.Info) error { got[info.Key] = info.Size; return nil })
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("List(%q) = %v, %v; want %v", prefix, got, err, want)
		}
	}
	stop := errors.New("stop")
	if err := s.List(t.Context(), "", func(objstore.Info) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("List returned %v; want the callback's error", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.List(ctx, "", func(objstore.Info) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled List returned %v", err)
	}
}

func testFailedPut(t *testing.T, s objstore.Store) {
	for key, size := range map[string]int64{"short": 4, "../outside": 3, "/root": 3, "": 3} {
		if err := s.Put(t.Context(), key, bytes.NewReader([]byte("abc")), size); err == nil {
			t.Errorf("Put(%q) of %d bytes from a reader of 3 succeeded", key, size)
		}
	}
	if _, err := s.Stat(t.Context(), "short"); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("Stat after a failed Put returned %v", err)
	}
}

func testDelete(t *testing.T, s objstore.Store, objects map[string]string) {
	for key := range objects {
		if err := errors.Join(s.Delete(t.Context(), key), s.Delete(t.Context(), key)); err != nil {
			t.Error(err)
		}
		if _, err := objstore.ReadAll(t.Context(), s, key, 10); !errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("Get of the deleted %s returned %v", key, err)
		}
	}
	if err := s.List(t.Context(), "", func(info objstore.Info) error { return errors.New(info.Key + " is still listed") }); err != nil {
		t.Error(err)
	}
}
