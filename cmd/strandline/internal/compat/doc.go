// Package compat checks the promise that a Go program which follows the user documents keeps working. Its tests are such
// programs. They use each name that the README, the manual and the examples show, as another module would. They share one
// package, so that `make test` links only one binary for them.
//
// A program must compile and pass unchanged. If one fails, change the product. `make compat-check` fails if a file differs
// from its copy in the latest release, so the programs for newly documented names belong in a new file. They may use only
// the packages that cmd/strandline/manual/embedding.md lists as supported.
//
// A break is permitted only if users gain from it. Add its upgrade step to cmd/strandline/manual/upgrading.md, apply it to
// the programs, and list their files in CHANGED_PROGRAMS in the Makefile.
package compat
