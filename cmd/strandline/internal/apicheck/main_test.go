package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// module writes a module with one file per package.
func module(t *testing.T, packages map[string]string) string {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module m\ngo 1.26\n"), 0o600))
	for path, source := range packages {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, path), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, path, "x.go"), []byte("package "+filepath.Base(path)+";"+source), 0o600))
	}
	return dir
}

func TestIncompatibleChanges(t *testing.T) {
	const (
		user    = `import "m/a"; func Use(a.T) {}`
		aliased = `import "m/internal/x"; type T = x.Moved; type U struct{ N int }`
		moved   = `type Moved struct{ N int }; func (Moved) M() {}`
	)
	type packages = map[string]string
	defined := packages{"a": `type T struct{ N int }; func (T) M() {}; type U struct{ N int }`, "b": user}
	for _, c := range []struct {
		name          string
		before, after packages
		want          []string
	}{
		{"unchanged", defined, defined, nil},
		{"moved behind an alias", defined, packages{"a": aliased, "b": user, "internal/x": moved}, nil},
		{"moved to a public package", defined,
			packages{"a": `import "m/c"; type T = c.Moved; type U struct{ N int }`, "b": user, "c": moved}, nil},
		{"moved without its method", defined, packages{"a": aliased, "b": user, "internal/x": `type Moved struct{ N int }`},
			[]string{"./a.T.M: removed"}},
		{"moved with a changed field", defined, packages{"a": aliased, "b": user, "internal/x": `type Moved struct{ N uint }; func (Moved) M() {}`},
			[]string{"./a.T.N: changed from int to uint"}},
		{"moved without an alias", packages{"a": `type T int; type U int`}, packages{"a": `type U int`, "internal/x": `type T int`},
			[]string{"./a.T: removed"}},
		{"merged with a released type", packages{"a": `type T int`, "b": `type T int`}, packages{"a": `import "m/b"; type T = b.T`, "b": `type T int`},
			[]string{"./a.T: changed from T to m/b.T"}},
		{"changed behind a released alias", packages{"a": aliased, "internal/x": moved}, packages{"a": aliased, "internal/x": `type Moved struct{ N int }`},
			[]string{"./internal/x.m/a.T.M: removed"}},
		{"internal package removed", packages{"a": ``, "internal/x": moved}, packages{"a": ``}, nil},
		{"public package removed", packages{"a": ``, "b": ``}, packages{"a": ``}, []string{"package m/b: removed"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := incompatibleChanges(module(t, c.before), module(t, c.after))
			require.NoError(t, err)
			require.Equal(t, c.want, got)
		})
	}
}

func TestInvalidModule(t *testing.T) {
	_, err := incompatibleChanges(module(t, map[string]string{"a": ``}), module(t, map[string]string{"a": `var V Undefined`}))
	require.ErrorContains(t, err, "undefined: Undefined")
}

func TestList(t *testing.T) {
	got, err := run("-list", module(t, map[string]string{
		"a": `import "m/internal/x"; const C, c = 1, 2; var V int; func F() {}; type I interface{ M(); m() }
			type Alias = x.Moved; type T struct{ *inner; N, n int }; type inner struct{ *inner; Promoted int }; func (*inner) M() {}`,
		"internal/x": `type Moved struct{ N int }; func (Moved) M() {}`,
		"main":       `func Exported() {}; func main() {}`,
	}))
	require.NoError(t, err)
	require.Equal(t, []string{
		"a Alias type", "a Alias.M method", "a Alias.N field", "a C const", "a F func", "a I type", "a I.M method",
		"a T type", "a T.M method", "a T.N field", "a T.Promoted field", "a V var", "a package",
	}, got[1:])
}
