package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestEmbeddersGainNoDependencies keeps the clients of Kubernetes, Kafka and cloud providers, which the binary links,
// out of the packages that other programs import.
//
//tier:long
func TestEmbeddersGainNoDependencies(t *testing.T) {
	const file = "testdata/embedder-modules.txt"
	allowed := strings.Split(read(t, file), "\n")
	for _, pkg := range []string{"engine", "query", "cluster", "server", "cmd/strandline/embedded"} {
		modules := goList(t, "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}", "-deps", "./"+pkg)
		slices.Sort(modules)
		for _, name := range slices.Compact(modules) {
			if !slices.Contains(allowed, pkg+" "+name) {
				t.Errorf("%s now depends on %s; avoid the import, or add it to %s if every embedder needs it", pkg, name, file)
			}
		}
	}
}

func TestDocumentationQuotesTheExample(t *testing.T) {
	unindented := func(code string) string { return strings.ReplaceAll(code, "\t", "") }
	for _, c := range []struct{ page, heading, source string }{
		{"../../README.md", "## Embedding", "example/main.go"},
		{"manual/embedding.md", "# Embedding in a Go program", "example/main.go"},
		{"manual/embedding.md", "## Unit tests", "example/query_test.go"},
		{"manual/embedding.md", "## Writing and querying", "embedded/example_test.go"},
	} {
		_, section, _ := strings.Cut(read(t, c.page), c.heading+"\n")
		_, code, _ := strings.Cut(section, "```go\n")
		code, _, found := strings.Cut(code, "```")
		require.True(t, found, "%s has no code below %q", c.page, c.heading)
		require.Contains(t, unindented(read(t, c.source)), unindented(code), "%s differs from %s", c.page, c.source)
	}
}

// TestExampleImportsNoInternalPackage keeps the example usable in another module.
//
//tier:long
func TestExampleImportsNoInternalPackage(t *testing.T) {
	for _, pkg := range goList(t, `{{join .Imports "\n"}}`, "./cmd/strandline/example") {
		require.NotContains(t, pkg, "/internal/")
	}
}
