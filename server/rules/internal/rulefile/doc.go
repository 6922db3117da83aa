// Package rulefile reads and validates rule files, and reports each error with its file and line.
//
// The input is a Prometheus rule file, a Kubernetes PrometheusRule manifest, or a List of such manifests. Prometheus' rulefmt
// decides what is valid, except that the keys of vmalert are ignored or explained (vmalert.go). The output is a list of [Part]
// values with rulefmt's groups. Rules whose author is not the operator also have limits on the cost of parsing them (limits.go).
//
// Only [Load] accesses the file system. The package has no state, so all functions are safe for concurrent use. They neither
// modify nor retain their arguments.
package rulefile
