package grafana

import (
	"regexp"
	"slices"
	"testing"
)

// TestImportedRegexKeepsGroups compares the groups of an imported regex with those of the leftmost match, which Grafana uses.
func TestImportedRegexKeepsGroups(t *testing.T) {
	for _, c := range []struct{ pattern, input string }{
		{`(.+):.+`, "10.0.0.1:9100"},
		{`(\d+)`, "node-123-45"},
		{`(\w+):(\d+)$`, "http://web:9100"},
		{`(web|db)-(\d+)`, "web-12.db-3"},
		{`^(.+?)-`, "a-b-c"},
		{`.*-(\d)`, "a-1-2"},
	} {
		want := regexp.MustCompile(c.pattern).FindStringSubmatch(c.input)[1:]
		imported := whole("/" + c.pattern + "/")
		got := regexp.MustCompile("^(?:" + imported + ")$").FindStringSubmatch(c.input)
		if got == nil || !slices.Equal(got[1:], want) {
			t.Errorf("/%s/ was imported as %s, which matches %q as %q, want the groups %q", c.pattern, imported, c.input, got, want)
		}
	}
}
