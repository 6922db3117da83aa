package vfs

import (
	"errors"
	"io/fs"
	"slices"
	"testing"
)

// TestOverlay: what is done to an Overlay shows there, and the file system below stays as it is.
func TestOverlay(t *testing.T) {
	base := NewMem()
	if err := base.MkdirAll("d"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b", "c"} {
		if err := WriteFile(base, "d/"+name, []byte(name)); err != nil {
			t.Fatal(err)
		}
	}
	before := base.String()
	o := NewOverlay(base)
	f, err := o.OpenReadWrite("d/a")
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte("x"), 1)
	if err := errors.Join(err, f.Close(), o.Link("d/c", "d/f"), o.Rename("d/b", "d/e"), o.Remove("d/c"), o.MkdirAll("d/sub"), WriteFile(o, "d/sub/g", []byte("g")), WriteFile(o, "d/b", []byte("new"))); err != nil {
		t.Fatal(err)
	}
	if names, err := o.List("d"); err != nil || !slices.Equal(names, []string{"a", "b", "e", "f", "sub"}) {
		t.Fatal(names, err)
	}
	for name, want := range map[string]string{"d/a": "ax", "d/b": "new", "d/e": "b", "d/f": "c", "d/sub/g": "g"} {
		if b, err := ReadFile(o, name); err != nil || string(b) != want {
			t.Errorf("%s: %q, %v", name, b, err)
		}
	}
	if _, err := o.Open("d/c"); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
	if base.String() != before {
		t.Errorf("before:\n%s\nnow:\n%s", before, base)
	}
}
