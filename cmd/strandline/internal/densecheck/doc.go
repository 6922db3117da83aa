// Command densecheck rejects statements that do several things at once, in every function that was added or modified since
// a commit. `make check` runs it in the root of the repository.
//
//	densecheck COMMIT
//
// It reports two forms:
//
//	j.groups, j.seen, j.bytes = nil, nil, 0 // several fields in one statement
//	if r.expanded += n; err != nil {        // a change of state in the header of an if
//
// The results of one call can be assigned together, also in an if header, and so can values that are swapped.
//
// Uncommitted and untracked files are included, and generated files are skipped. A function is not modified by moving it,
// also to another package, or by changing only its comments, its line breaks, package qualifiers or the case of names.
package main
