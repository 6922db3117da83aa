// Package alerttemplate expands the labels and annotations of alerting rules as Prometheus does, but with limited CPU time
// and memory, because the authors of stored rules and Kubernetes objects are not trusted.
//
// text/template has no limits and cannot be canceled. The package therefore adds calls that count steps to the syntax
// tree (instrument.go), and wraps the functions so that they are charged before they allocate (funcs.go). Each value
// is charged with its printed size when it is created, which also bounds the operations that cannot be wrapped.
//
// An Expander serves one evaluation of one rule, and is not safe for concurrent use.
package alerttemplate
