package figures

import (
	"fmt"
	"strings"
	"testing"
)

const sizing = "../../../cmd/strandline/manual/sizing.md"

// TestSizingMatchesResults checks the table of CPU times on the manual's sizing page.
func TestSizingMatchesResults(t *testing.T) {
	header := tableRow("Workload", "CPU seconds per million samples", "Processor", "Command")
	before, rest, found := strings.Cut(read(t, sizing), header)
	if !found {
		t.Fatalf("the sizing page must contain the line %q", header)
	}
	_, after, _ := strings.Cut(rest, "\n\n")

	table := header + "|---|--:|---|---|\n"
	add := func(r report, workload, seconds, command string) {
		processor := r.find(r.text, `(?m)^- Hardware: \d+ cores, ([^,]+),`)
		table += tableRow(workload, fmt.Sprintf("%.2f", r.number(seconds)), processor, command)
	}

	fleet := load(t, "fleet")
	add(fleet, "Remote write", fleet.row("Server", "Strandline")["CPU, settled"], "`make bench`")

	scrape := load(t, "scrape")
	for _, c := range []struct{ workload, section string }{
		{"Scraping", "Text format, constant series"},
		{"Scraping, with a tenth of the series replaced in each scrape", "Text format, a tenth of the series change per scrape"},
		{"Scraping 2,000 targets of 50 series", "2,000 targets of 50 series"},
	} {
		row := scrape.section(c.section).row("Server", "Strandline")
		add(scrape, c.workload, row["CPU seconds per million samples"], "`make bench-scrape`")
	}

	checkFile(t, sizing, before+table+"\n"+after)
}
