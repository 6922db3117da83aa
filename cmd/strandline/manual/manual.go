// Package manual embeds the user manual, one Markdown file per page. The binary contains it so that
// it is available on a host without network access.
//
// This package is not meant for embedders.
package manual

import (
	"embed"
	"strings"
)

// The pattern omits README.md, which is the table of contents for readers of the repository.
//
//go:embed [a-z]*.md
var pages embed.FS

// Names returns the names of all pages, sorted.
func Names() []string {
	entries, _ := pages.ReadDir(".") // the root of an embedded file system always exists
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = strings.TrimSuffix(e.Name(), ".md")
	}
	return names
}

// Page returns the Markdown text of a page. It fails for an unknown name.
func Page(name string) ([]byte, error) { return pages.ReadFile(name + ".md") }
