package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestWebUILinksToManual checks that the manual pages and anchors that the web UI links to exist.
func TestWebUILinksToManual(t *testing.T) {
	const dir = "../../server/web/src"
	call := regexp.MustCompile(`manualLink\((?:'([^']*)'(?:, '([^']*)')?\))?|manual\?page=`)
	// These files build links from the manual's own contents.
	computed := map[string]bool{"manual.ts": true, "reader.tsx": true, "find.tsx": true}
	checked := 0
	err := fs.WalkDir(os.DirFS(dir), ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(path.Ext(file), ".ts") {
			return err
		}
		for _, m := range call.FindAllStringSubmatch(read(t, path.Join(dir, file)), -1) {
			page, anchor := m[1], m[2]
			if page == "" {
				if !computed[file] {
					t.Errorf("%s: call manualLink with string literals, so that the link can be checked", file)
				}
				continue
			}
			checked++
			if text, err := os.ReadFile("manual/" + page + ".md"); err != nil {
				t.Errorf("%s: %s: %v", file, m[0], err)
			} else if !anchors(string(text))[anchor] {
				t.Errorf("%s: %s: the page has no such heading", file, m[0])
			}
		}
		return nil
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d links: %v", checked, err)
	}
}
