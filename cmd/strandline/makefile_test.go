package main

import (
	"regexp"
	"strings"
	"testing"
)

// The Makefile selects tests by name, so a renamed test would silently leave its group.
func TestMakefileNamesExistingTests(t *testing.T) {
	var declared strings.Builder
	for _, file := range files(t, "_test.go") {
		for line := range strings.Lines(read(t, file)) {
			if strings.HasPrefix(line, "func Test") {
				declared.WriteString(line)
			}
		}
	}
	for line := range strings.Lines(read(t, repository+"/Makefile")) {
		if strings.HasPrefix(line, "#") || strings.Contains(line, "go list") {
			continue
		}
		end := `\(`
		if strings.Contains(line, "go test") { // these patterns are not anchored
			end = ""
		}
		for _, name := range regexp.MustCompile(`\bTest[A-Z][\w.*]*`).FindAllString(line, -1) {
			if !regexp.MustCompile("func " + name + end).MatchString(declared.String()) {
				t.Errorf("the Makefile selects %s, but there is no such test", name)
			}
		}
	}
}
