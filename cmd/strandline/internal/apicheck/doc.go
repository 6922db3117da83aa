// Command apicheck reports incompatible changes in the exported Go API between two copies of a
// module. `make api-check` runs it.
//
//	apicheck OLD_DIR NEW_DIR
//	apicheck -list DIR
//
// It prints one line per change, and exits with a nonzero status only if it cannot compare the
// modules. It applies the rules of golang.org/x/exp/apidiff to all packages that are not internal,
// with one addition: a type may move to another package if an alias keeps its old
// name. The fields and methods of such a type are still compared.
//
// With -list, it prints the exported names of one module instead. The file api.txt is that list for this module, so that
// an addition to the API is visible in a diff. `make api-list` regenerates it.
//
// The declarations are type-checked from source, so neither module is compiled.
package main
