package main

import (
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const compatPrograms = "internal/compat/*_test.go"

// readMatching returns the concatenated contents of the files that match some patterns.
func readMatching(t *testing.T, patterns ...string) string {
	t.Helper()
	var text strings.Builder
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files, pattern)
		for _, file := range files {
			text.WriteString(read(t, file))
		}
	}
	return text.String()
}

// distinctMatches returns the sorted values of the first group of a regular expression.
func distinctMatches(pattern, text string) []string {
	values := map[string]bool{}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		values[match[1]] = true
	}
	return slices.Sorted(maps.Keys(values))
}

// supportedPackages returns the packages that the manual lists, relative to the module.
func supportedPackages(t *testing.T) []string {
	_, section, _ := strings.Cut(read(t, "manual/embedding.md"), "\n## Supported packages\n")
	section, _, _ = strings.Cut(section, "\n## ")
	firstColumn := distinctMatches(`(?m)^\|([^|]*)\|`, section)
	return distinctMatches("`([^`]+)`", strings.Join(firstColumn, ""))
}

// The programs are in this module, so the compiler would let them import an internal package.
func TestCompatProgramsImportTheSupportedPackages(t *testing.T) {
	imported := distinctMatches(`"`+regexp.QuoteMeta(module)+`([^"]+)"`, readMatching(t, compatPrograms))
	require.NotEmpty(t, imported)
	require.Equal(t, supportedPackages(t), imported)
}

// TestCompatProgramsUseTheDocumentedNames compares the text of the documents and the programs. It finds the names of
// packages, the methods of a database and the fields of options, but cannot distinguish equal names of different types.
func TestCompatProgramsUseTheDocumentedNames(t *testing.T) {
	sources := []string{"../../README.md", "manual/*.md", "example/*.go"}
	var qualifiers []string
	for _, pkg := range supportedPackages(t) {
		qualifiers = append(qualifiers, path.Base(pkg))
		examples, err := filepath.Glob(filepath.Join("../..", pkg, "example_test.go"))
		require.NoError(t, err)
		sources = append(sources, examples...)
	}
	documents := readMatching(t, sources...)
	programs := readMatching(t, compatPrograms)

	for _, kind := range []struct{ documented, used string }{
		{`\b((?:` + strings.Join(qualifiers, "|") + `)\.[A-Z]\w*)`, `\b(\w+\.[A-Z]\w*)`},
		{`\bdb\.([A-Z]\w*)`, `\.(\w+)\(`},
		{`\b(?:Options|Config)\.([A-Z]\w*)`, `(\w+):`},
	} {
		documented := distinctMatches(kind.documented, documents)
		require.NotEmpty(t, documented, kind.documented)

		used := distinctMatches(kind.used, programs)
		unused := slices.DeleteFunc(documented, func(name string) bool { return slices.Contains(used, name) })
		assert.Empty(t, unused, "use these documented names in a new file of internal/compat")
	}
}
