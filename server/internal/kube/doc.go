// Package kube watches the objects of the Prometheus operator, and translates them into Prometheus' scrape
// configurations and into rule files. The caller applies the defaults of the server to the result.
//
//   - watcher.go and store.go list and watch the objects.
//   - validspecs.go keeps the last valid version of each object, for use after a bad edit.
//   - types.go declares the supported fields. An object with any other field is rejected.
//   - translate.go, monitors.go and probe.go translate the objects, so that targets get the operator's labels.
//   - scrapeconfigobject.go and discovery.go declare and translate ScrapeConfig objects.
//   - scrapeconfig.go converts a translated job to Prometheus' type, with the checks of its YAML decoder.
//   - access.go limits an object to the Secrets and ConfigMaps of its own namespace, which references.go
//     reads, and to the cluster's CA and a token for metrics if that namespace is trusted.
//   - confine.go confines the jobs of an object to its namespace.
//   - explain.go describes why a job has no targets.
//   - builtin.go has the jobs for the kubelet, cAdvisor and the API server, and statemetrics.go that for kube-state-metrics.
//   - clientlog.go reports the errors that the client library does not return.
//
// The package only reads from the API server. Prometheus' Kubernetes discovery finds the targets of the
// jobs. An Object is immutable, and the methods of Watcher are safe for concurrent use.
package kube
