package condition

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"text/template"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the built-in alerts and their page of the manual")

const ruleFileHeader = `# Alerts for Strandline itself, based on its /metrics endpoint. The server evaluates them if the
# self-alerts setting is enabled. Prometheus and vmalert can also load this file, provided that the
# scrape job is named strandline.
#
# This file is generated from the declarations in cmd/strandline/internal/condition.
groups:
`

func TestRuleFileIsCurrent(t *testing.T) {
	text := []byte(ruleFileHeader)
	for _, g := range []Group{NodesGroup, StoredGroup, LocalGroup} {
		text = append(text, g.header()...)
		for _, c := range all() {
			if c.spec.Severity != Notice && c.spec.Group == g {
				text = c.appendRule(text, c.alertExpr())
			}
		}
	}
	checkFile(t, "../../../../server/rules/own/alerts.yaml", string(text))
}

// TestManualIsCurrent checks the lists of the page. The text before them is not generated.
func TestManualIsCurrent(t *testing.T) {
	const file = "../../manual/self-alerts.md"
	sections := []struct {
		severity Severity
		heading  string
	}{
		{Critical, "\n## Critical alerts\n"},
		{Warning, "\n## Warnings\n"},
		{Notice, "\n## Notices\n\nThese conditions can be intended, so they have a notification and a metric, but no alert.\n"},
	}
	old, err := os.ReadFile(file)
	require.NoError(t, err)
	page, _, _ := strings.Cut(string(old), sections[0].heading)
	for _, section := range sections {
		page += section.heading
		for _, c := range all() {
			if c.spec.Severity == section.severity {
				page += manualEntry(t, c)
			}
		}
	}
	checkFile(t, file, page)
}

func manualEntry(t *testing.T, c *Condition) string {
	entry := fmt.Sprintf("\n### %s\n%s", c.spec.Name, plainSummary(t, c))
	if c.spec.Wait > 0 {
		entry += fmt.Sprintf(" Fires after %s.", model.Duration(c.spec.Wait))
	}
	if c.spec.PrimaryOnly {
		entry += " A standby does not send it."
	}
	manualCommand := regexp.MustCompile("`strandline manual ([a-z-]+)`")
	return entry + "\n\n" + manualCommand.ReplaceAllString(c.spec.Remedy, "[$1]($1.md)") + "\n"
}

// plainSummary returns the summary with placeholders in capitals.
func plainSummary(t *testing.T, c *Condition) string {
	labels := map[string]string{}
	for _, m := range regexp.MustCompile(`\$labels\.(\w+)`).FindAllStringSubmatch(c.spec.Summary, -1) {
		labels[m[1]] = strings.ToUpper(m[1])
	}
	functions := template.FuncMap{
		"humanizeDuration":   func(string) string { return "DURATION" },
		"humanizeTimestamp":  func(string) string { return "TIME" },
		"humanizePercentage": func(string) string { return "N%" },
	}
	parsed, err := template.New(c.spec.Name).Funcs(functions).Parse(`{{ $labels := . }}{{ $value := "N" }}` + c.spec.Summary)
	require.NoError(t, err)
	var b strings.Builder
	require.NoError(t, parsed.Execute(&b, labels))
	return b.String()
}

func checkFile(t *testing.T, file, want string) {
	if *rewrite {
		require.NoError(t, os.WriteFile(file, []byte(want), 0o644))
		return
	}
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	if string(got) != want {
		t.Errorf("%s is outdated; run: go test ./cmd/strandline/internal/condition -rewrite", file)
	}
}
