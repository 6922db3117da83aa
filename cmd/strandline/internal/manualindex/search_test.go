package manualindex

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

//tier:long
func TestSearch(t *testing.T) {
	x := NewIndex()
	for _, tc := range []struct {
		text    string
		within  int // results
		section string
		excerpt string
	}{
		{"rename metric", 1, "corrections#renaming-a-metric", ""},
		{"Renaming metrics?", 1, "corrections#renaming-a-metric", ""},
		{"storage cost", 1, "cardinality#finding-what-costs-the-most-storage", "disk space"},
		{"websocket", 3, "web-ui#behind-a-reverse-proxy", "WebSockets"},
		{"websock", 3, "web-ui#behind-a-reverse-proxy", "WebSockets"},
		{"why is my query slow", 1, "queries#investigating-slow-queries", "trace"},
		{"restore a backup", 1, "backup#restoring-a-backup", "estor"},
		{"migrate from Prometheus", 2, "migration#from-prometheus", "Prometheus"},
		{"enable https", 1, "security#tls", ""},
		{"how long is data kept", 2, "retention#", "ong"},
		{"max-body-bytes", 1, "configuration#server-settings", "max-body-bytes"},
	} {
		t.Run(tc.text, func(t *testing.T) {
			hits := x.Search(tc.text)
			require.GreaterOrEqual(t, len(hits), tc.within)
			for _, h := range hits[:tc.within] {
				if strings.HasPrefix(h.Page+"#"+h.Anchor, tc.section) {
					require.Contains(t, h.Excerpt, tc.excerpt)
					return
				}
			}
			t.Errorf("%s is not among the first %d results", tc.section, tc.within)
		})
	}

	for _, text := range []string{"", "why is it", "xyzzy", "xyzzy plugh backup", "\xff\x00 ("} {
		require.Empty(t, x.Search(text), "%q", text)
	}
	require.Len(t, x.Search(strings.Repeat("backup ", 10_000)), maxHits)
}

func TestWordFormsHaveOneStem(t *testing.T) {
	stems := map[string]bool{}
	for _, forms := range []string{
		"query queries queried querying", "rename renames renamed renaming", "migrate migrating migration migrations",
		"drop drops dropped dropping", "restore restored restoration", "store stored", "recover recovery recovered",
		"address addresses", "configure configuration", "delete deletion", "http", "https",
	} {
		terms := termsOf(forms)
		for _, term := range terms {
			require.Equal(t, terms[0], term, forms)
		}
		require.NotContains(t, stems, terms[0], forms)
		stems[terms[0]] = true
	}
}

func TestSections(t *testing.T) {
	page := "# Title\n\nSee [the *guide*](a.md), and\n`a_*`.\n\n## Restore `--force`\n\n- One\n  item\n- Two\n\n" +
		"| A | B |\n|---|---|\n\n```sh\n# every night\nls *.a *.b\n```\n"
	require.Equal(t, []Section{
		{Page: "p", Title: "Title", passages: []passage{{text: "See the guide, and a_*."}}},
		{Page: "p", Title: "Title", Heading: "Restore --force", Anchor: "restore---force", passages: []passage{
			{text: "One item"}, {text: "Two"}, {text: "A · B"}, {text: "# every night ls *.a *.b", isCode: true},
		}},
	}, sectionsOf("p", page))
}

func TestExcerptSurroundsTheMatch(t *testing.T) {
	keywords := []keyword{{weight: 1, variants: map[string]float64{"pin": 1}}}
	hay := strings.Repeat("hay ", 100)
	require.Equal(t, "…"+hay[:4*excerptLeadIn]+"pins "+strings.TrimSpace(hay[:4*(excerptWords-excerptLeadIn-1)])+"…", excerpt(hay+"pins "+hay, keywords))
	require.Equal(t, "a pin", excerpt("a pin", keywords))
}
