package main

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestFindPackages(t *testing.T) {
	root := fstest.MapFS{}
	for path, source := range map[string]string{
		"plain/a_test.go":              "func TestA() {}",
		"plain/mixed/a_test.go":        "func TestA() {}\n//tier:long\nfunc TestB() {}",
		"slow/a_test.go":               "//tier:long\nfunc TestMain() {}\nfunc TestA() {}",
		"benchmarks/a_test.go":         "func TestMain() {}\nfunc BenchmarkA() {}",
		"plain/testdata/a_test.go":     "func TestA() {}",
		"web/node_modules/x/a_test.go": "func TestA() {}",
		".cache/source/a_test.go":      "func TestA() {}",
	} {
		root[path] = &fstest.MapFile{Data: []byte("package p\n\n" + source)}
	}

	for _, c := range []struct {
		query     packageQuery
		want, err string
	}{
		{query: packageQuery{tier: "basic"}, want: "plain plain/mixed"},
		{query: packageQuery{tier: "long"}, want: "plain/mixed slow"},
		{query: packageQuery{tier: "long", run: "B$/subtest"}, want: "plain/mixed"},
		{query: packageQuery{tier: "basic", dirs: []string{"./plain", "plain/mixed/"}}, want: "plain plain/mixed"},
		{query: packageQuery{tier: "basic", run: "TestB"}, err: `no test in the tier basic matches "TestB"`},
		{query: packageQuery{tier: "basic", dirs: []string{"plain", "slow"}}, err: "slow has no test in the tier basic"},
		{query: packageQuery{tier: "basic", dirs: []string{"plain/..."}}, err: "plain/... has no test"},
		{query: packageQuery{tier: "race"}, err: "no test in the tier race"},
		{query: packageQuery{tier: "lnog", dirs: []string{"plain"}}, err: "unknown tier"},
	} {
		packages, err := findPackages(root, c.query)
		if c.err != "" {
			require.ErrorContains(t, err, c.err, "%+v", c.query)
			continue
		}
		require.NoError(t, err, "%+v", c.query)
		require.Equal(t, c.want, strings.Join(packages, " "), "%+v", c.query)
	}
}
