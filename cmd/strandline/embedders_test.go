package main

import (
	"slices"
	"strings"
	"testing"
)

// TestEmbeddersGainNoDependencies keeps the clients of Kubernetes, Kafka and cloud providers, which the binary links,
// out of the packages that other programs import.
func TestEmbeddersGainNoDependencies(t *testing.T) {
	const file = "testdata/embedder-modules.txt"
	allowed := strings.Split(read(t, file), "\n")
	for _, pkg := range []string{"engine", "query", "cluster", "server"} {
		modules := goList(t, "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}", "-deps", "./"+pkg)
		slices.Sort(modules)
		for _, name := range slices.Compact(modules) {
			if !slices.Contains(allowed, pkg+" "+name) {
				t.Errorf("%s now depends on %s; avoid the import, or add it to %s if every embedder needs it", pkg, name, file)
			}
		}
	}
}
