package main

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func packageOf(sources ...string) fstest.MapFS {
	dir := fstest.MapFS{"product.go": {Data: []byte("package p\nfunc TestLike() {}")}}
	for i, source := range sources {
		dir[strings.Repeat("x", i+1)+"_test.go"] = &fstest.MapFile{Data: []byte("package p\n\n" + source)}
	}
	return dir
}

func TestSelection(t *testing.T) {
	tests := strings.Join([]string{
		"func TestPlain() {}",
		"func FuzzPlain() {}",
		"func Example() {}",
		"// TestLong is slow.\n//\n//tier:long\nfunc TestLong() {}",
		"//tier:basic,race\nfunc TestBoth() {}",
		"func helper() {}",
		"func (suite) TestMethod() {}",
	}, "\n")
	const plainMain = "func TestMain() {}"
	const faultsMain = "//tier:faults\nfunc TestMain() {}"
	for _, c := range []struct{ main, tier, skipped string }{
		{"", "basic", "TestLong"},
		{plainMain, "basic", "TestLong"},
		{plainMain, "long", "Example FuzzPlain TestBoth TestPlain"},
		{plainMain, "race", "Example FuzzPlain TestLong TestPlain"},
		{faultsMain, "basic", "Example FuzzPlain TestLong TestPlain"},
		{faultsMain, "faults", "TestBoth TestLong"},
	} {
		s, err := selectTests(packageOf(tests, c.main), c.tier)
		require.NoError(t, err)
		require.Equal(t, c.skipped, strings.Join(s.skipped, " "), "tests outside the tier %s with %q", c.tier, c.main)
	}
}

// A mistake must not silently remove a test from all tiers, or leave it in the wrong one.
func TestInvalidDirectives(t *testing.T) {
	for source, want := range map[string]string{
		"//tier:lnog\nfunc TestA() {}":       `x_test.go:3:1: unknown tier "lnog"`,
		"//tier:\nfunc TestA() {}":           `unknown tier ""`,
		"//tier:long\n\nfunc TestA() {}":     "must be in the doc comment of a test",
		"//tier:long\nfunc helper() {}":      "must be in the doc comment of a test",
		"func TestA() {\n\t//tier:long\n}\n": "must be in the doc comment of a test",
	} {
		_, err := selectTests(packageOf(source), "basic")
		require.ErrorContains(t, err, want, "error for %q", source)
	}
	_, err := selectTests(packageOf(), "lnog")
	require.ErrorContains(t, err, "unknown tier", "error for the selected tier")
}

// A test must not be in the tier basic if `make test` does not compile its file, because no tier would run it.
func TestFileThatBasicOmits(t *testing.T) {
	withDirective := func(directive string) fstest.MapFS {
		source := "//go:build linux && !basic\n\npackage p\n\n" + directive + "\nfunc TestA() {}"
		return fstest.MapFS{"a_test.go": {Data: []byte(source)}}
	}
	for _, directive := range []string{"", "//tier:basic,race"} {
		_, err := selectTests(withDirective(directive), "long")
		require.ErrorContains(t, err, "TestA is in the tier basic", "error for %q", directive)
	}

	s, err := selectTests(withDirective("//tier:long"), "long")
	require.NoError(t, err)
	require.Equal(t, []string{"TestA"}, s.selected)
}
