// Command testtier runs the tests of one tier. The Makefile passes it to go test, which starts it in the directory of
// each package:
//
//	go test -exec 'testtier long' ./engine ./query
//
// A test lists its tiers in a directive at the end of its doc comment:
//
//	//tier:basic,race
//	func TestGroupCommit(t *testing.T) {
//
// A test without a directive is in the tiers of its package's TestMain, or otherwise in the tier basic. `make test`
// runs the tier basic, `make soak` the tier soak, and `make test-NAME` each other tier.
//
// The command reads the directives from the source files, and runs the test binary with a -test.skip flag that matches
// all tests outside the tier. All tiers therefore share one binary, and go test without this command can run any test.
// The name of the tier is passed to the tests in the environment variable TEST_TIER.
//
// Without a test binary, the command prints the pattern for the flag -skip of go test. `make test` uses that form,
// because -exec disables the test cache.
//
// With -packages, it lists the packages below the working directory that have a test in the tier. The Makefile compiles
// and links only those. A selection without any test is an error.
//
// `make test` sets the build tag basic. A test file whose imports are slow to compile has the constraint
// "//go:build !basic", and its tests must select other tiers.
package main
